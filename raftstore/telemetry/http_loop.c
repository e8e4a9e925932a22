#include "raftstore/telemetry/http_loop.h"

#include "raftstore/base/buf.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define BACKLOG 1024
/* Maximum MHD_run() calls per loop iteration, so that other work is not starved. */
#define RUNS_MAX 3u
/* Loop iterations without progress after which libmicrohttpd is paused for REST_MS. Reading a
 * request with long headers takes about half this many iterations. */
#define SPINS_MAX 64u
#define REST_MS   50
#define HANDLES   4u

/* ---- Listening ------------------------------------------------------------------------- */

static bool is_loopback(const struct sockaddr *sa)
{
    if (sa->sa_family == AF_INET)
        return ntohl(((const struct sockaddr_in *)sa)->sin_addr.s_addr) >> 24 == 127;
    return sa->sa_family == AF_INET6 &&
           IN6_IS_ADDR_LOOPBACK(&((const struct sockaddr_in6 *)sa)->sin6_addr);
}

static int listen_at(const struct addrinfo *ai)
{
    int on = 1;
    int fd = socket(ai->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -errno;
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(fd, ai->ai_addr, ai->ai_addrlen) < 0 || listen(fd, BACKLOG) < 0) {
        int rv = -errno;
        (void)close(fd); /* No data was written to the socket. */
        return rv;
    }
    return fd;
}

/* Listen on the first usable address in `list`. Unless `insecure`, all addresses must be loopback.
 */
static int listen_list(const struct addrinfo *list, bool insecure)
{
    int rv = -EADDRNOTAVAIL;
    for (const struct addrinfo *ai = list; ai != NULL && !insecure; ai = ai->ai_next)
        if (!is_loopback(ai->ai_addr))
            return -EPERM;
    for (const struct addrinfo *ai = list; ai != NULL && rv < 0; ai = ai->ai_next)
        rv = listen_at(ai);
    return rv;
}

static void address_bound(int fd, const struct address *asked, char *ret_address)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } name = {.v6 = {0}};
    struct address bound = *asked;
    socklen_t size = sizeof name;
    if (getsockname(fd, &name.any, &size) == 0)
        bound.port = ntohs(name.any.sa_family == AF_INET6 ? name.v6.sin6_port : name.v4.sin_port);
    (void)address_format(&bound, ret_address, 300);
}

int http_listen(const struct address *address,
                bool insecure,
                const char *remedy,
                char *ret_address,
                char **ret_message)
{
    char port[8];
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE | AI_NUMERICSERV};
    struct addrinfo *list = NULL;
    (void)snprintf(port, sizeof port, "%u", address->port);
    (void)address_format(address, ret_address, 300);
    int rv = getaddrinfo(address->host, port, &hints, &list);
    if (rv != 0) {
        *ret_message = xasprintf("%s: %s", ret_address, gai_strerror(rv));
        return -EADDRNOTAVAIL;
    }
    int fd = listen_list(list, insecure);
    freeaddrinfo(list);
    if (fd >= 0)
        address_bound(fd, address, ret_address);
    else if (fd == -EPERM && !insecure)
        *ret_message = xasprintf("%s is reachable from other machines, and its traffic is not "
                                 "encrypted: use a loopback address, or allow it with %s",
                                 ret_address, remedy);
    else
        *ret_message = xasprintf("cannot listen at %s: %s", ret_address, strerror(-fd));
    return fd;
}

/* ---- Requests -------------------------------------------------------------------------- */

void http_drop_query(const char *uri)
{
    /* `uri` points into the connection's writable buffer, which libmicrohttpd parses next. */
    char *mark = strchr((char *)(uintptr_t)uri, '?');
    if (mark != NULL)
        mark[1] = '\0';
}

/* ---- Event loop integration ------------------------------------------------------------ */

static void on_idle(uv_idle_t *idle)
{
    (void)idle; /* An active idle handle keeps the poll from blocking. */
}

static void on_rest(uv_timer_t *rest)
{
    struct http_loop *hl = rest->data;
    hl->due = true; /* on_check() runs MHD. */
}

/* Run MHD up to RUNS_MAX times. A response takes several runs: to build the headers, to send, and
 * to look for the next request. */
static void run_some(struct http_loop *hl)
{
    MHD_UNSIGNED_LONG_LONG ms;
    for (unsigned i = 0; i < RUNS_MAX; i++) {
        hl->due = false;
        (void)MHD_run(hl->mhd);
        if (hl->on_ran != NULL)
            hl->on_ran(hl->ran_arg);
        if (MHD_get_timeout(hl->mhd, &ms) == MHD_YES && ms == 0)
            hl->due = true;
        if (!hl->due || hl->yields)
            return;
    }
}

void http_loop_run(struct http_loop *hl)
{
    run_some(hl);
    if (hl->due && hl->n_busy != NULL && *hl->n_busy == 0 &&
        /* libmicrohttpd reports work but makes no progress: pause it. New input still wakes it. */
        ++hl->n_spins > SPINS_MAX) {
        hl->due = false;
        (void)uv_timer_start(&hl->rest, on_rest, REST_MS, 0);
    }
    if (hl->due)
        (void)uv_idle_start(&hl->idle, on_idle);
    else
        (void)uv_idle_stop(&hl->idle);
}

static void on_check(uv_check_t *check)
{
    struct http_loop *hl = check->data;
    if (hl->due)
        http_loop_run(hl);
}

static void on_poll(uv_poll_t *poll, int status, int events)
{
    struct http_loop *hl = poll->data;
    (void)status;
    (void)events;
    hl->n_spins = 0;
    hl->due = true; /* on_check() runs MHD. */
}

void http_loop_due(struct http_loop *hl)
{
    if (hl->closed)
        return;
    hl->n_spins = 0;
    hl->due = true;
    (void)uv_idle_start(&hl->idle, on_idle); /* Fails only without a callback. */
}

int http_loop_start(struct http_loop *hl, uv_loop_t *loop, struct MHD_Daemon *mhd)
{
    const union MHD_DaemonInfo *info = MHD_get_daemon_info(mhd, MHD_DAEMON_INFO_EPOLL_FD);
    int rv = info != NULL ? uv_poll_init(loop, &hl->poll, info->epoll_fd) : -ENOTSUP;
    if (rv < 0)
        return rv;
    hl->mhd = mhd;
    (void)uv_check_init(loop, &hl->check); /* These calls cannot fail. */
    (void)uv_idle_init(loop, &hl->idle);
    (void)uv_timer_init(loop, &hl->rest);
    hl->poll.data = hl->check.data = hl->idle.data = hl->rest.data = hl;
    hl->n_handles = HANDLES;
    (void)uv_poll_start(&hl->poll, UV_READABLE, on_poll);
    (void)uv_check_start(&hl->check, on_check);
    return 0;
}

static void on_handle_closed(uv_handle_t *handle)
{
    struct http_loop *hl = handle->data;
    if (--hl->n_handles == 0)
        hl->on_closed(hl->arg);
}

void http_loop_close(struct http_loop *hl, void (*cb)(void *arg), void *arg)
{
    hl->closed = true;
    hl->on_closed = cb;
    hl->arg = arg;
    uv_close((uv_handle_t *)&hl->poll, on_handle_closed);
    uv_close((uv_handle_t *)&hl->check, on_handle_closed);
    uv_close((uv_handle_t *)&hl->idle, on_handle_closed);
    uv_close((uv_handle_t *)&hl->rest, on_handle_closed);
}
