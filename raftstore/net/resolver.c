#include "raftstore/net/resolver.h"

#include "raftstore/base/address.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"

#include <bsd/sys/queue.h>
#include <errno.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NAMES_MAX   128u /* Cache size; the least recently used name is evicted. */
#define FALLBACK_MS 100u /* How long a query waits for DNS before it uses cached addresses. */
#define FRESH_MS    30000u

struct name {
    TAILQ_ENTRY(name) link;                /* In LRU order, most recent last. */
    TAILQ_HEAD(, resolver_query) queries;  /* Queries that wait for the lookup. */
    char host[ADDRESS_HOST_BYTES_MAX + 1]; /* Immutable. */
    struct resolver_result good;           /* Last successful result; n = 0 if none. */
    uint64_t started_mono_ns;              /* Start of the lookup in flight; 0 = none. */
    uint64_t finished_mono_ns;             /* When the last lookup finished. */
};

/* A pending query.  The event loop owns its handles; the mutex protects the other fields. */
struct resolver_query {
    TAILQ_ENTRY(resolver_query) link; /* In name.queries. */
    struct name *name;                /* NULL once the result is available. */
    int status;
    struct resolver_result result;
    uv_async_t done;
    uv_timer_t fallback_timer;
    unsigned n_open; /* Handles not yet closed. */
    void (*cb)(void *arg, int status, const struct resolver_result *result);
    void *arg;
};

static struct {
    pthread_mutex_t mutex;
    TAILQ_HEAD(name_list, name) list;
    unsigned n;
    resolver_backend resolver;
} names = {.mutex = PTHREAD_MUTEX_INITIALIZER, .list = TAILQ_HEAD_INITIALIZER(names.list)};

/* ---- System resolver ---- */

static int error_of(int gai)
{
    switch (gai) {
    case 0:
        return 0;
    case EAI_AGAIN:
        return UV_EAI_AGAIN;
    case EAI_NONAME:
    case EAI_NODATA:
    case EAI_ADDRFAMILY:
        return UV_EAI_NONAME;
    case EAI_MEMORY:
        return UV_EAI_MEMORY;
    case EAI_SYSTEM:
        return errno != 0 ? -errno : UV_EAI_FAIL;
    default:
        return UV_EAI_FAIL;
    }
}

const char *resolver_error_text(int status)
{
    switch (status) {
    case UV_EAI_AGAIN:
        return "cannot resolve the host name: no response from the DNS server";
    case UV_EAI_NONAME:
        return "cannot resolve the host name: no such host (check the spelling)";
    case UV_EAI_FAIL:
    case UV_EAI_MEMORY:
        return "cannot resolve the host name";
    case UV_ECONNREFUSED:
        return "connection refused (is the node running on that port?)";
    case UV_ETIMEDOUT:
        return "connection timed out";
    default:
        return uv_strerror(status);
    }
}

static int system_lookup(const char *host, struct resolver_result *ret)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_ADDRCONFIG};
    struct addrinfo *list = NULL;
    int rv = getaddrinfo(host, NULL, &hints, &list);
    if (error_of(rv) == UV_EAI_NONAME) {
        /* Retry without AI_ADDRCONFIG, which ignores loopback addresses and so fails on a host that
         * has no others. */
        hints.ai_flags = 0;
        rv = getaddrinfo(host, NULL, &hints, &list);
    }
    if (rv != 0)
        return error_of(rv);
    for (const struct addrinfo *i = list; i != NULL && ret->n < RESOLVER_ADDRESSES_MAX;
         i = i->ai_next)
        if ((i->ai_family == AF_INET || i->ai_family == AF_INET6) &&
            i->ai_addrlen <= sizeof ret->list[0])
            memcpy(&ret->list[ret->n++], i->ai_addr, i->ai_addrlen);
    freeaddrinfo(list);
    return ret->n > 0 ? 0 : UV_EAI_NONAME;
}

void resolver_set_backend(resolver_backend resolver)
{
    (void)pthread_mutex_lock(&names.mutex);
    names.resolver = resolver;
    (void)pthread_mutex_unlock(&names.mutex);
}

/* ---- Cache (requires the mutex) ---- */

static void name_evict_one(void)
{
    struct name *n;
    TAILQ_FOREACH(n, &names.list, link) {
        if (n->started_mono_ns != 0) /* A lookup thread is using the entry. */
            continue;
        TAILQ_REMOVE(&names.list, n, link);
        names.n--;
        free(n);
        return;
    }
}

static struct name *name_of(const char *host)
{
    struct name *n;
    TAILQ_FOREACH(n, &names.list, link) {
        if (strcasecmp(n->host, host) != 0)
            continue;
        TAILQ_REMOVE(&names.list, n, link);
        TAILQ_INSERT_TAIL(&names.list, n, link);
        return n;
    }
    if (names.n >= NAMES_MAX)
        name_evict_one();
    n = xcalloc(1, sizeof *n);
    (void)snprintf(n->host, sizeof n->host, "%s", host);
    TAILQ_INIT(&n->queries);
    TAILQ_INSERT_TAIL(&names.list, n, link);
    names.n++;
    return n;
}

/* Record the outcome of a lookup and wake its queries.  On failure they get the cached addresses,
 * if any. */
static void name_finish_lookup(struct name *n, int status, const struct resolver_result *result)
{
    struct resolver_query *q;
    n->started_mono_ns = 0;
    n->finished_mono_ns = clock_mono_ns(clock_system());
    if (status == 0)
        n->good = *result;
    while ((q = TAILQ_FIRST(&n->queries)) != NULL) {
        TAILQ_REMOVE(&n->queries, q, link);
        q->name = NULL;
        q->status = n->good.n > 0 ? 0 : status;
        q->result = n->good;
        (void)uv_async_send(&q->done); /* Cannot fail: closing detaches the query first. */
    }
}

static void *run(void *arg)
{
    struct name *n = arg;
    struct resolver_result result = {.n = 0};
    (void)pthread_mutex_lock(&names.mutex);
    resolver_backend resolver = names.resolver != NULL ? names.resolver : system_lookup;
    (void)pthread_mutex_unlock(&names.mutex);
    int status = resolver(n->host, &result);
    (void)pthread_mutex_lock(&names.mutex);
    name_finish_lookup(n, status, &result);
    (void)pthread_mutex_unlock(&names.mutex);
    return NULL;
}

static void name_start_lookup(struct name *n)
{
    pthread_attr_t attributes;
    pthread_t thread;
    sigset_t all, old;
    if (n->started_mono_ns != 0)
        return;
    n->started_mono_ns = clock_mono_ns(clock_system());
    (void)pthread_attr_init(&attributes); /* The pthread_attr_*() calls never fail here. */
    (void)pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    /* Block all signals in the new thread: only the event loop's thread handles them. */
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &old);
    int rv = -pthread_create(&thread, &attributes, run, n);
    (void)pthread_sigmask(SIG_SETMASK, &old, NULL);
    (void)pthread_attr_destroy(&attributes);
    if (rv < 0)
        name_finish_lookup(n, rv, NULL);
}

void resolver_prefetch(const char *host)
{
    struct resolver_result literal;
    if (resolver_parse_literal(host, &literal))
        return;
    (void)pthread_mutex_lock(&names.mutex);
    struct name *n = name_of(host);
    uint64_t now = clock_mono_ns(clock_system());
    if (n->finished_mono_ns == 0 || now - n->finished_mono_ns > FRESH_MS * NS_PER_MS)
        name_start_lookup(n);
    (void)pthread_mutex_unlock(&names.mutex);
}

/* ---- Queries ---- */

bool resolver_parse_literal(const char *host, struct resolver_result *ret)
{
    struct resolver_result found = {.n = 1};
    if (uv_ip4_addr(host, 0, &found.list[0].v4) != 0 &&
        uv_ip6_addr(host, 0, &found.list[0].v6) != 0)
        return false;
    *ret = found;
    return true;
}

static void on_closed(uv_handle_t *handle)
{
    struct resolver_query *q = handle->data;
    if (--q->n_open == 0)
        free(q);
}

static void query_close(struct resolver_query *q)
{
    uv_close((uv_handle_t *)&q->done, on_closed);
    uv_close((uv_handle_t *)&q->fallback_timer, on_closed);
}

/* Detach a query so that no lookup thread can access it.  Requires the mutex. */
static void query_detach(struct resolver_query *q)
{
    if (q->name != NULL)
        TAILQ_REMOVE(&q->name->queries, q, link);
    q->name = NULL;
}

static void query_report(struct resolver_query *q)
{
    query_close(q);
    q->cb(q->arg, q->status, q->status == 0 ? &q->result : NULL);
}

static void on_lookup_done(uv_async_t *async)
{
    /* Wait until the lookup thread is done with the handle. */
    (void)pthread_mutex_lock(&names.mutex);
    (void)pthread_mutex_unlock(&names.mutex);
    query_report(async->data);
}

/* Complete a slow query from the cache.  The timer runs only if the name has cached addresses. */
static void on_fallback_timeout(uv_timer_t *timer)
{
    struct resolver_query *q = timer->data;
    (void)pthread_mutex_lock(&names.mutex);
    if (q->name != NULL) {
        q->status = 0;
        q->result = q->name->good;
        query_detach(q);
    }
    (void)pthread_mutex_unlock(&names.mutex);
    query_report(q);
}

struct resolver_query *
resolver_lookup(uv_loop_t *loop,
                const char *host,
                void (*cb)(void *arg, int status, const struct resolver_result *result),
                void *arg)
{
    struct resolver_query *q = xcalloc(1, sizeof *q);
    q->cb = cb;
    q->arg = arg;
    q->n_open = 2;
    if (uv_async_init(loop, &q->done, on_lookup_done) < 0)
        abort(); /* Only a loop's first async handle can fail, and libuv creates that one. */
    (void)uv_timer_init(loop, &q->fallback_timer); /* Cannot fail. */
    q->done.data = q->fallback_timer.data = q;
    (void)pthread_mutex_lock(&names.mutex);
    struct name *n = name_of(host);
    q->name = n;
    TAILQ_INSERT_TAIL(&n->queries, q, link);
    name_start_lookup(n);
    uint64_t now = clock_mono_ns(clock_system());
    uint64_t waited_ms = n->started_mono_ns != 0 ? (now - n->started_mono_ns) / NS_PER_MS : 0;
    bool known = n->good.n > 0;
    (void)pthread_mutex_unlock(&names.mutex);
    if (known)
        (void)uv_timer_start(&q->fallback_timer, on_fallback_timeout,
                             waited_ms < FALLBACK_MS ? FALLBACK_MS - waited_ms : 0, 0);
    return q;
}

void resolver_cancel(struct resolver_query *q)
{
    if (q == NULL)
        return;
    (void)pthread_mutex_lock(&names.mutex);
    query_detach(q);
    (void)pthread_mutex_unlock(&names.mutex);
    query_close(q);
}
