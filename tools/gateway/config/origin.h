/* Origins of web pages, as browsers write them into the header Origin (RFC 6454, 6.2):
 * "https://app.example", "http://localhost:3000". */
#ifndef HOLDFAST_TOOLS_GATEWAY_CONFIG_ORIGIN_H
#define HOLDFAST_TOOLS_GATEWAY_CONFIG_ORIGIN_H

#include <stdbool.h>

#define ORIGIN_BYTES_MAX 280u /* Scheme, name of 253 bytes, port. */
#define ORIGINS_MAX      32u

struct origins {
    char *list[ORIGINS_MAX]; /* As browsers write them; owned. */
    unsigned n;
    bool any; /* "*": all there are. */
};

/* Write `text` as browsers do: in lower case, without the scheme's own port and a slash at the end.
 *
 * @ret: ORIGIN_BYTES_MAX bytes; terminated.
 * Return: NULL, or what is wrong, in a sentence that lives for ever. */
const char *origin_parse(const char *text, char *ret);

/* Add one, or "*".  Return: likewise. */
const char *origins_add(struct origins *origins, const char *text);

/* Is there any? */
static inline bool origins_some(const struct origins *origins)
{
    return origins->any || origins->n > 0;
}

/* Is this one, as it came from a browser, in the list?  "*" does not count. */
bool origins_name(const struct origins *origins, const char *origin);

#endif
