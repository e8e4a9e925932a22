/* Parses and formats socket addresses: "host:port", "127.0.0.1:7000", "[::1]:7000", "unix:/path".
 *
 * Host names are not resolved here. */
#ifndef HOLDFAST_BASE_ADDRESS_H
#define HOLDFAST_BASE_ADDRESS_H

#include <stdint.h>

#define ADDRESS_HOST_BYTES_MAX 255

struct address {
    bool is_unix;                          /* A Unix socket; `host` is its path. */
    char host[ADDRESS_HOST_BYTES_MAX + 1]; /* Name, IPv4 or IPv6 (without brackets), or path. */
    uint16_t port;                         /* 0 for a Unix socket, or to listen on any free port. */
};

/* Parse one address. Return: 0; -EINVAL unless it is HOST:PORT, [IPV6]:PORT or unix:PATH. */
int address_parse(const char *text, struct address *ret_address);

/* Format an address in the syntax of address_parse(). 300 bytes always suffice. Return: `out`. */
char *address_format(const struct address *a, char *out, unsigned size);

/* Return true for a Unix socket, "localhost", 127.0.0.0/8 or ::1. */
bool address_is_loopback(const struct address *a);

/* Return true if a URL's host is a loopback name or address. IPv6 brackets are optional. */
bool address_host_is_loopback(const char *host);

#endif
