/* Benchmark client for ZooKeeper, using its single-threaded library. A lock is an ephemeral znode.
 * Blocking acquires use the standard recipe: sequential znodes, each client watching its
 * predecessor. */
#include "raftstore/base/clock.h"
#include "tools/bench/peers_load/load.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <zookeeper/zookeeper.h>

#define SESSION_TTL_MS 10000
#define NUDGE_MS       200
#define CONNECTING_MS  20 /* Interval for checking the timeout of a connection attempt. */
#define PATH_BYTES     128u

struct zookeeper_session {
    zhandle_t *handle;
    char addresses[512];
    bool opening; /* The session is not established yet. */
    bool responded;
    int status;              /* ZooKeeper result code of the last request. */
    bool gone;               /* The watch on the predecessor has fired. */
    char turn[PATH_BYTES];   /* Path of the znode this client created last. */
    char before[PATH_BYTES]; /* Path of the predecessor; "" if this client is first. */
};

static void on_nudged(int status, const struct Stat *stat, const void *arg)
{
    (void)status; /* Only the arrival of the request at the server matters. */
    (void)stat;
    (void)arg;
}

/* Run one iteration of the library's I/O loop.
 *
 * ZooKeeper 3.8.0 can miss the wakeup for a commit and then holds the response until another
 * request arrives (ZOOKEEPER-4537, fixed in 3.8.1). The library sends no ping while it waits for a
 * response, so a lone client would time out. A read after NUDGE_MS of silence wakes the server. */
static void zookeeper_turn(struct zookeeper_session *s)
{
    struct timeval timeout = {0};
    struct pollfd p = {.fd = -1};
    int interest = 0;
    int events = 0;

    /* Errors arrive through the callbacks. */
    (void)zookeeper_interest(s->handle, &p.fd, &interest, &timeout);
    p.events = (short)((interest & ZOOKEEPER_READ ? POLLIN : 0) |
                       (interest & ZOOKEEPER_WRITE ? POLLOUT : 0));
    int timeout_ms = (int)(timeout.tv_sec * 1000 + timeout.tv_usec / 1000);
    if (s->opening && timeout_ms > CONNECTING_MS)
        timeout_ms = CONNECTING_MS;
    bool may_nudge = timeout_ms > NUDGE_MS && zoo_state(s->handle) == ZOO_CONNECTED_STATE;
    if (poll(&p, p.fd >= 0, may_nudge ? NUDGE_MS : timeout_ms) == 0 && may_nudge)
        (void)zoo_aexists(s->handle, "/", 0, on_nudged, NULL);
    events |= p.revents & (POLLIN | POLLHUP | POLLERR) ? ZOOKEEPER_READ : 0;
    events |= p.revents & POLLOUT ? ZOOKEEPER_WRITE : 0;
    (void)zookeeper_process(s->handle, events);
}

static int to_errno(int status)
{
    switch (status) {
    case ZOK:
        return 0;
    case ZNODEEXISTS:
        return -EEXIST;
    case ZNONODE:
        return -ENOENT;
    case ZCONNECTIONLOSS:
        return -ECONNRESET;
    case ZOPERATIONTIMEOUT:
        return -ETIMEDOUT;
    default:
        (void)fprintf(stderr, "peers-load: ZooKeeper error %d: %s\n", status, zerror(status));
        return -EPROTO;
    }
}

/* Wait for the response, unless `sent` shows that sending the request failed. */
static int wait_for_response(struct zookeeper_session *s, int sent)
{
    s->responded = sent != ZOK;
    s->status = sent;
    while (!s->responded)
        zookeeper_turn(s);
    return to_errno(s->status);
}

static void done(struct zookeeper_session *s, int status)
{
    s->responded = true;
    s->status = status;
}

static void on_void(int status, const void *arg)
{
    done((struct zookeeper_session *)arg, status);
}

static void on_created(int status, const char *path, const void *arg)
{
    struct zookeeper_session *s = (struct zookeeper_session *)arg;

    if (status == ZOK)
        (void)snprintf(s->turn, sizeof s->turn, "%s", path);
    done(s, status);
}

static void on_exists(int status, const struct Stat *stat, const void *arg)
{
    (void)stat;
    done((struct zookeeper_session *)arg, status);
}

static void
on_value(int status, const char *value, int size, const struct Stat *stat, const void *arg)
{
    (void)value;
    (void)size;
    (void)stat;
    done((struct zookeeper_session *)arg, status);
}

static void on_synced(int status, const char *path, const void *arg)
{
    (void)status; /* If the sync fails, so does the following read on this connection. */
    (void)path;
    (void)arg;
}

static void on_before_changed(zhandle_t *handle, int type, int state, const char *path, void *arg)
{
    (void)handle;
    (void)type;
    (void)state;
    (void)path;
    ((struct zookeeper_session *)arg)->gone = true;
}

/* Find this client's predecessor in the queue. Names end in ten-digit numbers, so strcmp() orders
 * them. */
static void on_children(int status, const struct String_vector *line, const void *arg)
{
    struct zookeeper_session *s = (struct zookeeper_session *)arg;
    const char *ours = strrchr(s->turn, '/') + 1;
    const char *before = "";

    for (int i = 0; status == ZOK && i < line->count; i++)
        if (strcmp(line->data[i], ours) < 0 && strcmp(line->data[i], before) > 0)
            before = line->data[i];
    s->before[0] = '\0';
    if (before[0] != '\0')
        (void)snprintf(s->before, sizeof s->before, "%.*s%s", (int)(ours - s->turn), s->turn,
                       before);
    done(s, status);
}

static void on_session(zhandle_t *handle, int type, int state, const char *path, void *arg)
{
    (void)handle;
    (void)type;
    (void)state;
    (void)path;
    (void)arg;
}

static void zookeeper_end(void *session)
{
    struct zookeeper_session *s = session;

    if (s->handle != NULL)
        (void)zookeeper_close(s->handle);
    free(s);
}

static int
zookeeper_begin(const struct load_options *o, unsigned client, unsigned attempt, void **ret_session)
{
    struct zookeeper_session *s = calloc(1, sizeof *s);

    if (s == NULL)
        return -ENOMEM;
    for (unsigned i = 0; i < o->n_targets; i++) {
        size_t n = strlen(s->addresses);
        (void)snprintf(s->addresses + n, sizeof s->addresses - n, "%s%s", i > 0 ? "," : "",
                       load_target(o, client, attempt + i));
    }
    zoo_set_debug_level((ZooLogLevel)0); /* The load driver reports errors itself. */
    zoo_deterministic_conn_order(1);     /* Connect to the intended target first. */
    s->handle = zookeeper_init(s->addresses, on_session, SESSION_TTL_MS, NULL, s, 0);
    if (s->handle == NULL) {
        free(s);
        return -ECONNREFUSED;
    }
    /* The library waits for seconds on a silent server, which would add to the failover time. */
    uint64_t deadline_ns = o->mode == LOAD_GAP
                               ? clock_mono_ns(clock_system()) + o->timeout_ms * NS_PER_MS
                               : UINT64_MAX;
    s->opening = true;
    while (zoo_state(s->handle) != ZOO_CONNECTED_STATE) {
        if (is_unrecoverable(s->handle) != ZOK || clock_mono_ns(clock_system()) > deadline_ns) {
            zookeeper_end(s);
            return -ECONNREFUSED;
        }
        zookeeper_turn(s);
    }
    s->opening = false;
    *ret_session = s;
    return 0;
}

static void to_path(const char *lock, char *path)
{
    (void)snprintf(path, PATH_BYTES, "/%s", lock);
}

static int create(struct zookeeper_session *s, const char *path, int flags)
{
    return wait_for_response(
        s, zoo_acreate(s->handle, path, "", 0, &ZOO_OPEN_ACL_UNSAFE, flags, on_created, s));
}

static int wait_in_queue(struct zookeeper_session *s, const char *path)
{
    char prefix[PATH_BYTES + 4];

    (void)snprintf(prefix, sizeof prefix, "%s/n-", path);
    int r = create(s, prefix, ZOO_EPHEMERAL | ZOO_SEQUENCE);
    if (r == -ENOENT) { /* The queue's parent znode does not exist yet. */
        r = create(s, path, 0);
        if (r == 0 || r == -EEXIST)
            r = create(s, prefix, ZOO_EPHEMERAL | ZOO_SEQUENCE);
    }
    while (r == 0) {
        r = wait_for_response(s, zoo_aget_children(s->handle, path, 0, on_children, s));
        if (r != 0 || s->before[0] == '\0')
            break;
        s->gone = false;
        r = wait_for_response(
            s, zoo_awexists(s->handle, s->before, on_before_changed, s, on_exists, s));
        while (r == 0 && !s->gone)
            zookeeper_turn(s);
        if (r == -ENOENT)
            r = 0;
    }
    return r;
}

static int zookeeper_acquire(void *session, const char *lock, bool wait)
{
    struct zookeeper_session *s = session;
    char path[PATH_BYTES];

    to_path(lock, path);
    return wait ? wait_in_queue(s, path) : create(s, path, ZOO_EPHEMERAL);
}

static int zookeeper_release(void *session, const char *lock)
{
    struct zookeeper_session *s = session;

    (void)lock; /* The session stores the path that acquire created. */
    return wait_for_response(s, zoo_adelete(s->handle, s->turn, -1, on_void, s));
}

/* Sync before reading, since a plain read may be stale. */
static int zookeeper_read(void *session, const char *lock)
{
    struct zookeeper_session *s = session;
    char path[PATH_BYTES];

    to_path(lock, path);
    int sent = zoo_async(s->handle, path, on_synced, s);
    return wait_for_response(s, sent == ZOK ? zoo_aget(s->handle, path, 0, on_value, s) : sent);
}

const struct load_service load_zookeeper = {
    .name = "zookeeper",
    .queues = true,
    .resumes = true,
    .open = zookeeper_begin,
    .close = zookeeper_end,
    .acquire = zookeeper_acquire,
    .release = zookeeper_release,
    .read = zookeeper_read,
};
