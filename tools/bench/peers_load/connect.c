/* Opens blocking TCP connections for the load generator's clients. */
#include "tools/bench/peers_load/load.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

int load_connect(const char *address, unsigned timeout_ms)
{
    struct sockaddr_in to = {.sin_family = AF_INET};
    struct timeval timeout = {.tv_sec = timeout_ms / 1000, .tv_usec = timeout_ms % 1000 * 1000};
    const char *colon = strrchr(address, ':');
    char host[INET_ADDRSTRLEN];
    int on = 1;

    if (colon == NULL || (size_t)(colon - address) >= sizeof host)
        return -EINVAL;
    (void)snprintf(host, sizeof host, "%.*s", (int)(colon - address), address);
    to.sin_port = htons((uint16_t)strtoul(colon + 1, NULL, 10));
    if (inet_pton(AF_INET, host, &to.sin_addr) != 1)
        return -EINVAL;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -errno;
    if (setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) != 0 ||
        connect(fd, (struct sockaddr *)&to, sizeof to) != 0) {
        int r = errno == EINPROGRESS ? -ETIMEDOUT : -errno;
        (void)close(fd);
        return r;
    }
    return fd;
}
