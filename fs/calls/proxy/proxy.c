#include "fs/calls/proxy/proxy_internal.h"

#include "fs/calls/proxy/socket_dir.h"
#include "raftstore/base/log.h"
#include "raftstore/base/random.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#define SWEEP_MS 5000u
/* Time allowed from accepting a client until the node's handshake response arrives. */
#define GREETING_MS 10000u
/* A client that leaves its pending output unread for this long is disconnected. */
#define STUCK_MS 30000u
/* An upkeep client in the reserve is disconnected after this time, in case it has been stopped. */
#define UPKEEP_MS 30000u
#define BARRED_MS 500u /* See proxy_listen().  The user's own sessions must outlast this time. */

unsigned proxy_flush(struct proxy *r)
{
    if (r == NULL || r->closed)
        return 0;
    stream_hub_flush(&r->hub);
    return r->n_sessions;
}

static void resume_first(struct proxy *r)
{
    struct proxy_connection *l = TAILQ_FIRST(&r->deferred);
    TAILQ_REMOVE(&r->deferred, l, in_deferred);
    l->is_deferred = false;
    if (!l->closed && !l->far_paused && l->far != NULL)
        stream_resume(l->far);
    struct active_request outer = crash_context_enter(REQUEST_SOCKET, l->user.uid, "request");
    proxy_requests_run(l);
    crash_context_leave(outer);
    proxy_connection_pace(l);
    proxy_connection_unref(l);
}

static void begin_turn(struct proxy *r)
{
    r->budget = (struct proxy_budget){.turn = r->budget.turn + 1};
}

static void on_idle(uv_idle_t *idle)
{
    struct proxy *r = idle->data;
    begin_turn(r);
    while (!TAILQ_EMPTY(&r->deferred) && r->budget.spent_bytes < PROXY_TURN_BYTES)
        resume_first(r);
    if (r->budget.spent_bytes == 0)
        (void)uv_idle_stop(idle);
}

bool proxy_turn_admits(struct proxy_connection *l, size_t size_bytes)
{
    struct proxy *r = l->proxy;
    if (proxy_budget_spend(&r->budget, &l->budget, size_bytes))
        return true;
    if (!l->is_deferred) {
        l->is_deferred = true;
        l->n_refs++;
        TAILQ_INSERT_TAIL(&r->deferred, l, in_deferred);
        (void)uv_idle_start(&r->idle, on_idle); /* Never fails. */
    }
    return false;
}

static void on_prepare(uv_prepare_t *prepare)
{
    struct proxy *r = prepare->data;
    if (!uv_is_active((uv_handle_t *)&r->idle))
        begin_turn(r);
    unsigned n_sessions = proxy_flush(r);
    if (r->serves_all) /* Otherwise the clients may still be reconnecting. */
        crash_context()->n_socket_sessions = n_sessions;
}

static void on_sweep(uv_timer_t *timer)
{
    struct proxy *r = timer->data;
    struct proxy_connection *l = LIST_FIRST(&r->links), *next;
    uint64_t now = uv_now(r->hub.loop);
    for (; l != NULL; l = next) {
        next = LIST_NEXT(l, entry);
        if (l->stuck_ms != 0 && now - l->stuck_ms > SWEEP_MS)
            user_counts_add_uid(&r->fs->user_counts, r->fs->namer.host, l->user.uid, USER_STALLED);
        if ((!l->greeted && now - l->began_ms > GREETING_MS) ||
            (l->refusal != nullptr && now - l->began_ms > UPKEEP_MS) ||
            (l->stuck_ms != 0 && now - l->stuck_ms > STUCK_MS))
            proxy_connection_close(l);
    }
    proxy_sessions_sweep(r);
    proxy_admission_sweep(r);
}

static void on_connection(uv_stream_t *server, int status)
{
    if (status == 0)
        proxy_connection_accept(server->data, server);
}

static uint64_t descriptors_max(void)
{
    struct rlimit limit;
    return getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : UINT64_MAX;
}

/* Return true if a comma-separated list contains `word`. */
static bool has_word(const struct buf *list, const char *word)
{
    const char *at = (const char *)list->data, *end = at + list->size;
    size_t size = strlen(word);
    while (list->size > 0 && at < end) {
        const char *comma = memchr(at, ',', (size_t)(end - at));
        const char *stop = comma != NULL ? comma : end;
        if (bytes_equal(bytes_of(at, (size_t)(stop - at)), bytes_of(word, size)))
            return true;
        at = stop + 1;
    }
    return false;
}

static void give_up(struct proxy *r, int status)
{
    LOG_ERROR("cannot accept connections on the mount's socket", "path=%s error=%d",
              log_quote(bytes_str(r->fs->socket)), -status);
    proxy_close(r); /* The daemon frees the closed proxy after the event loop exits. */
}

void proxy_listen(struct proxy *r)
{
    if (r == NULL || r->closed)
        return;
    if (r->fatal.source == REQUEST_SOCKET)
        r->barred_until_ms = UINT64_MAX;
    int status = uv_listen((uv_stream_t *)&r->server, PROXY_BACKLOG, on_connection);
    if (status < 0)
        give_up(r, status);
}

void proxy_serve_all(struct proxy *r)
{
    struct proxy_connection *l;
    if (r == NULL || r->closed)
        return;
    r->serves_all = true;
    if (r->barred_until_ms != 0)
        r->barred_until_ms = uv_now(r->hub.loop) + BARRED_MS;
    LIST_FOREACH(l, &r->links, entry) {
        if (l->hello.size == 0)
            stream_resume(l->near);
    }
}

struct proxy *proxy_open(struct fs *fs, const struct proxy_config *config)
{
    struct tls_context *tls = config->tls;
    struct proxy *r = xcalloc(1, sizeof *r);
    r->fs = fs;
    r->host = config->host;
    r->on_session = config->on_session;
    r->arg = config->arg;
    r->fatal = config->fatal;
    proxy_quota_init(&r->quota, descriptors_max());
    proxy_quota_init_upkeep(&r->upkeep, &r->quota);
    TAILQ_INIT(&r->in_reserve);
    r->is_open =
        tls == NULL && !fs->options->is_local && strstr(fs->options->source, "unix:") == NULL;
    r->read_only = has_word(&fs->options->fuse, "ro");
    LIST_INIT(&r->links);
    TAILQ_INIT(&r->deferred);
    stream_hub_init(&r->hub, fs->loop);
    stream_hub_set_tls(&r->hub, tls);
    (void)uv_pipe_init(fs->loop, &r->server, 0); /* These four calls cannot fail. */
    (void)uv_prepare_init(fs->loop, &r->prepare);
    (void)uv_idle_init(fs->loop, &r->idle);
    (void)uv_timer_init(fs->loop, &r->sweep);
    r->server.data = r->prepare.data = r->idle.data = r->sweep.data = r;
    fs->socket = config->path;
    int status = uv_pipe_open(&r->server, config->listen_fd);
    if (status < 0) {
        (void)close(config->listen_fd);
        give_up(r, status);
        return r;
    }
    (void)uv_prepare_start(&r->prepare, on_prepare);
    (void)uv_timer_start(&r->sweep, on_sweep, SWEEP_MS, SWEEP_MS);
    if (fs->mount_state.socket_key[0] ==
        '\0') { /* After a restart, clients keep using the saved key. */
        (void)snprintf(fs->mount_state.socket_key, sizeof fs->mount_state.socket_key,
                       "%016" PRIx64 "%016" PRIx64, random_system(), random_system());
        saved_changed(&fs->saved, &fs->mount_state.saved);
    }
    fs->socket_key = xstrdup(fs->mount_state.socket_key);
    proxy_sessions_restore(r);
    return r;
}

uint64_t proxy_shortest_ttl_ms(const struct proxy *r)
{
    uint64_t shortest = 0;
    for (const struct proxy_connection *l = LIST_FIRST(&r->links); l != NULL;
         l = LIST_NEXT(l, entry))
        if (l->session_ttl_ms != 0 && (shortest == 0 || l->session_ttl_ms < shortest))
            shortest = l->session_ttl_ms;
    return shortest;
}

bool proxy_each_session(const struct proxy *r,
                        void (*visit)(void *arg, uint32_t pid, uint32_t uid),
                        void *arg)
{
    const struct proxy_connection *l;
    if (r == NULL)
        return false;
    LIST_FOREACH(l, &r->links, entry) {
        if (l->session_ttl_ms != 0 && visit != NULL)
            visit(arg, l->user.pid, l->user.uid);
    }
    return r->n_sessions > 0;
}

void proxy_set_tls(struct proxy *r, struct tls_context *tls)
{
    if (r == NULL)
        return;
    stream_hub_set_tls(&r->hub, tls);
    proxy_spare_close(r);
}

void proxy_close(struct proxy *r)
{
    struct proxy_connection *l;
    if (r == NULL || r->closed)
        return;
    r->closed = true;
    r->fs->socket = NULL;
    proxy_spare_close(r);
    while ((l = LIST_FIRST(&r->links)) != NULL)
        proxy_connection_close(l);
    while (!TAILQ_EMPTY(&r->deferred))
        resume_first(r); /* Only frees a closed connection. */
    uv_close((uv_handle_t *)&r->idle, NULL);
    uv_close((uv_handle_t *)&r->server, NULL);
    uv_close((uv_handle_t *)&r->prepare, NULL);
    uv_close((uv_handle_t *)&r->sweep, NULL);
}

void proxy_free(struct proxy *r)
{
    if (r == NULL)
        return;
    proxy_admission_sweep(r);
    proxy_sessions_free(r);
    stream_hub_deinit(&r->hub);
    free(r->fs->socket_key);
    r->fs->socket_key = NULL;
    free(r);
}
