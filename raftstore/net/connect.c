#include "raftstore/net/connect.h"

#include "raftstore/base/buf.h"
#include "raftstore/net/resolver.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#define ATTEMPT_DELAY_MS 250u /* Delay before the next address is tried in parallel. */

enum candidate_state { CANDIDATE_UNTRIED, CANDIDATE_TRYING, CANDIDATE_TAKEN, CANDIDATE_FAILED };

struct connect_attempt {
    uv_poll_t poll;
    struct connector *reach;
    unsigned at; /* Index in the address list. */
    int fd;
    uint64_t until_ms; /* Deadline, in event loop time. */
};

struct connector {
    uv_loop_t *loop;
    uv_timer_t timer;              /* For the next attempt, a timeout, or a deferred error. */
    struct resolver_query *query;  /* NULL once the host name is resolved. */
    struct resolver_result result; /* The addresses, with the port filled in. */
    enum candidate_state states[RESOLVER_ADDRESSES_MAX];
    struct connect_attempt *tries[RESOLVER_ADDRESSES_MAX]; /* Non-NULL in state CANDIDATE_TRYING. */
    uint16_t port;
    unsigned timeout_ms;
    void (*prepare)(int fd);
    uint64_t next_attempt_ms; /* When the next parallel attempt may start. */
    int status;               /* Error of the last failed attempt. */
    void (*cb)(void *arg, int status, int fd);
    void *arg;
};

static void on_timer(uv_timer_t *timer);

/* Return the index of the first address in this state, or the number of addresses if there is none.
 */
static unsigned candidate(const struct connector *r, enum candidate_state state)
{
    unsigned i = 0;
    while (i < r->result.n && r->states[i] != state)
        i++;
    return i;
}

bool connector_has_next(const struct connector *r)
{
    return candidate(r, CANDIDATE_UNTRIED) < r->result.n;
}

bool connector_is_resolving(const struct connector *r)
{
    return r->query != NULL;
}

static void on_try_closed(uv_handle_t *handle)
{
    free(handle->data);
}

/* Stop polling an attempt.  Return: its socket, which the caller now owns. */
static int try_end(struct connect_attempt *t, enum candidate_state state)
{
    t->reach->states[t->at] = state;
    t->reach->tries[t->at] = NULL;
    uv_close((uv_handle_t *)&t->poll, on_try_closed); /* Stops polling immediately. */
    return t->fd;
}

/* Abort all attempts in flight.  Their addresses are tried again after connector_next(). */
static void end_others(struct connector *r)
{
    for (unsigned i = 0; i < r->result.n; i++)
        if (r->tries[i] != NULL)
            (void)close(try_end(r->tries[i], CANDIDATE_UNTRIED));
}

static void try_fail(struct connect_attempt *t, int status)
{
    t->reach->status = status;
    (void)close(try_end(t, CANDIDATE_FAILED));
}

static void on_writable(uv_poll_t *poll, int status, int events)
{
    struct connect_attempt *t = poll->data;
    struct connector *r = t->reach;
    int error = 0;
    socklen_t size = sizeof error;
    (void)events;
    if (getsockopt(t->fd, SOL_SOCKET, SO_ERROR, &error, &size) < 0)
        error = errno;
    if (error != 0 || status < 0) {
        try_fail(t, error != 0 ? -error : status);
        on_timer(&r->timer);
        return;
    }
    int fd = try_end(t, CANDIDATE_TAKEN);
    end_others(r);
    (void)uv_timer_stop(&r->timer);
    r->cb(r->arg, 0, fd);
}

/* Start connecting to one address.  Return: 0, or a libuv error. */
static int try_start(struct connector *r, unsigned at)
{
    const union resolver_address *to = &r->result.list[at];
    socklen_t size = to->any.sa_family == AF_INET ? sizeof to->v4 : sizeof to->v6;
    int fd = socket(to->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -errno;
    if (r->prepare != NULL)
        r->prepare(fd);
    if (connect(fd, &to->any, size) < 0 && errno != EINPROGRESS) {
        int error = errno;
        (void)close(fd);
        return -error;
    }
    struct connect_attempt *t = xcalloc(1, sizeof *t);
    int rv = uv_poll_init(r->loop, &t->poll, fd);
    if (rv < 0) { /* A kernel limit can cause this. */
        (void)close(fd);
        free(t);
        return rv;
    }
    t->reach = r;
    t->at = at;
    t->fd = fd;
    t->until_ms = uv_now(r->loop) + r->timeout_ms;
    t->poll.data = t;
    (void)uv_poll_start(&t->poll, UV_WRITABLE, on_writable);
    r->tries[at] = t;
    r->states[at] = CANDIDATE_TRYING;
    return 0;
}

static void start_next(struct connector *r)
{
    uint64_t now = uv_now(r->loop);
    unsigned at;
    while ((at = candidate(r, CANDIDATE_UNTRIED)) < r->result.n &&
           (now >= r->next_attempt_ms || candidate(r, CANDIDATE_TRYING) == r->result.n)) {
        int rv = try_start(r, at);
        if (rv == 0) {
            r->next_attempt_ms = now + ATTEMPT_DELAY_MS;
        } else {
            r->states[at] = CANDIDATE_FAILED;
            r->status = rv;
        }
    }
}

/* Arm the timer for the next attempt or the earliest timeout. */
static void set_timer(struct connector *r)
{
    uint64_t now = uv_now(r->loop), due = connector_has_next(r) ? r->next_attempt_ms : UINT64_MAX;
    bool trying = false;
    for (unsigned i = 0; i < r->result.n; i++) {
        if (r->tries[i] == NULL)
            continue;
        trying = true;
        due = r->tries[i]->until_ms < due ? r->tries[i]->until_ms : due;
    }
    (void)uv_timer_start(&r->timer, on_timer, trying && due > now ? due - now : 0, 0);
}

static void on_timer(uv_timer_t *timer)
{
    struct connector *r = timer->data;
    uint64_t now = uv_now(r->loop);
    for (unsigned i = 0; i < r->result.n; i++)
        if (r->tries[i] != NULL && r->tries[i]->until_ms <= now)
            try_fail(r->tries[i], UV_ETIMEDOUT);
    start_next(r);
    if (candidate(r, CANDIDATE_TRYING) < r->result.n) {
        set_timer(r);
        return;
    }
    (void)uv_timer_stop(&r->timer);
    r->cb(r->arg, r->status, -1);
}

static void take_result(struct connector *r, const struct resolver_result *result)
{
    r->result = *result;
    for (unsigned i = 0; i < r->result.n; i++) {
        if (r->result.list[i].any.sa_family == AF_INET)
            r->result.list[i].v4.sin_port = htons(r->port);
        else
            r->result.list[i].v6.sin6_port = htons(r->port);
    }
}

static void on_resolved(void *arg, int status, const struct resolver_result *result)
{
    struct connector *r = arg;
    r->query = NULL;
    r->status = status;
    if (status == 0)
        take_result(r, result);
    on_timer(&r->timer);
}

struct connector *connector_start(uv_loop_t *loop,
                                  const struct address *address,
                                  unsigned timeout_ms,
                                  void (*prepare)(int fd),
                                  void (*cb)(void *arg, int status, int fd),
                                  void *arg)
{
    struct connector *r = xcalloc(1, sizeof *r);
    struct resolver_result literal;
    r->loop = loop;
    r->port = address->port;
    r->timeout_ms = timeout_ms;
    r->prepare = prepare;
    r->cb = cb;
    r->arg = arg;
    (void)uv_timer_init(loop, &r->timer); /* Cannot fail. */
    r->timer.data = r;
    uv_update_time(loop);
    if (resolver_parse_literal(address->host, &literal)) {
        take_result(r, &literal);
        start_next(r);
        set_timer(r); /* Reports an immediate failure from the loop. */
    } else {
        r->query = resolver_lookup(loop, address->host, on_resolved, r);
    }
    return r;
}

void connector_next(struct connector *r, int status)
{
    unsigned taken = candidate(r, CANDIDATE_TAKEN);
    if (taken < r->result.n)
        r->states[taken] = CANDIDATE_FAILED;
    r->status = status;
    r->next_attempt_ms = 0;
    (void)uv_timer_start(&r->timer, on_timer, 0, 0);
}

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

void connector_close(struct connector *r)
{
    if (r == NULL)
        return;
    resolver_cancel(r->query);
    end_others(r);
    uv_close((uv_handle_t *)&r->timer, on_closed);
}
