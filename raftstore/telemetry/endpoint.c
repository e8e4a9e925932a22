#include "raftstore/telemetry/endpoint.h"

#include "raftstore/base/log.h"
#include "raftstore/telemetry/http_loop.h"
#include "raftstore/telemetry/process.h"

#include <bsd/sys/queue.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define SWEEP_MS          1000
#define CONNECTION_MEMORY ((size_t)16384) /* Space for request and response headers. */

enum state {
    FRESH,       /* The request headers have not arrived. */
    BEGUN,       /* Headers received; waiting for the end of the request. */
    WAITING,     /* /metrics only: suspended while process statistics are read. */
    STATS_READY, /* The process statistics are available. */
};

/* An HTTP connection, which serves a single request. */
struct http_conn {
    TAILQ_ENTRY(http_conn) link; /* Link in endpoint.conns, which is ordered oldest first. */
    struct endpoint *endpoint;
    struct MHD_Connection *mhd;
    int fd;
    uint64_t since_ms; /* Event loop time at which the connection was accepted. */
    enum state state;
    bool shut;
};
TAILQ_HEAD(conn_list, http_conn);

struct endpoint {
    struct endpoint_config config;
    struct MHD_Daemon *mhd;
    struct http_loop http;
    uv_timer_t sweep;
    uv_work_t job;
    bool job_runs;
    struct process_stats job_stats; /* Written by the worker job. */
    struct process_stats process;   /* Result of the last completed job. */
    struct conn_list conns;
    unsigned n_conns;
    bool closing;
    unsigned n_open; /* Handles and jobs that must finish before the endpoint is freed. */
    char address[300];
    void (*on_closed)(void *arg);
    void *on_closed_arg;
};

/* ---- Connections ----------------------------------------------------------------------- */

/* Shut down the socket. libmicrohttpd closes the connection when it reads EOF, which for a
 * suspended connection is after it is resumed. */
static void shut(struct http_conn *c)
{
    if (!c->shut)
        (void)shutdown(c->fd, SHUT_RDWR); /* Fails if the client has already disconnected. */
    c->shut = true;
}

static void make_room(struct endpoint *e)
{
    struct http_conn *c;
    unsigned n_shut = 0;
    TAILQ_FOREACH(c, &e->conns, link) {
        if (e->n_conns - n_shut < ENDPOINT_CONNECTIONS_MAX - 1)
            return;
        n_shut++;
        shut(c);
    }
}

static void conn_open(struct endpoint *e, struct MHD_Connection *mhd, void **context)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_CONNECTION_FD);
    if (info == NULL)
        return; /* on_request() closes the connection. */
    make_room(e);
    struct http_conn *c = xcalloc(1, sizeof *c);
    c->endpoint = e;
    c->mhd = mhd;
    c->fd = info->connect_fd;
    c->since_ms = uv_now(e->config.loop);
    TAILQ_INSERT_TAIL(&e->conns, c, link);
    e->n_conns++;
    *context = c;
}

static void on_connection(void *cls,
                          struct MHD_Connection *mhd,
                          void **context,
                          enum MHD_ConnectionNotificationCode what)
{
    struct endpoint *e = cls;
    struct http_conn *c = *context;
    if (what == MHD_CONNECTION_NOTIFY_STARTED) {
        conn_open(e, mhd, context);
    } else if (c != NULL) {
        TAILQ_REMOVE(&e->conns, c, link);
        e->n_conns--;
        free(c);
        /* At its connection limit, libmicrohttpd accepts again only after another MHD_run(). */
        http_loop_due(&e->http);
    }
}

static void on_sweep(uv_timer_t *timer)
{
    struct endpoint *e = timer->data;
    struct http_conn *c;
    uint64_t now = uv_now(e->config.loop);
    TAILQ_FOREACH(c, &e->conns, link) {
        if (now - c->since_ms < ENDPOINT_LIFE_MS)
            break;
        shut(c);
    }
    /* After running out of descriptors, libmicrohttpd accepts again only after another MHD_run().
     */
    http_loop_due(&e->http);
}

/* ---- Responses ------------------------------------------------------------------------- */

static enum MHD_Result
respond(struct http_conn *c, unsigned status, const char *type, struct buf *text)
{
    struct MHD_Response *r =
        MHD_create_response_from_buffer(text->size, text->data, MHD_RESPMEM_MUST_FREE);
    if (r == NULL) {
        buf_deinit(text);
        return MHD_NO;
    }
    (void)MHD_add_response_header(r, MHD_HTTP_HEADER_CONNECTION,
                                  "close"); /* These headers are always valid. */
    (void)MHD_add_response_header(r, MHD_HTTP_HEADER_CONTENT_TYPE, type);
    (void)MHD_add_response_header(r, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    if (status == MHD_HTTP_METHOD_NOT_ALLOWED)
        (void)MHD_add_response_header(r, MHD_HTTP_HEADER_ALLOW, "GET, HEAD");
    enum MHD_Result rv = MHD_queue_response(c->mhd, status, r);
    MHD_destroy_response(r); /* MHD keeps its own reference. */
    return rv;
}

static enum MHD_Result respond_line(struct http_conn *c, unsigned status, const char *line)
{
    struct buf text = BUF_INIT;
    buf_printf(&text, "%s\n", line);
    return respond(c, status, "text/plain; charset=utf-8", &text);
}

static enum MHD_Result respond_ready(struct http_conn *c)
{
    const struct endpoint *e = c->endpoint;
    const char *why = e->config.unready(e->config.arg);
    if (why != NULL)
        return respond_line(c, MHD_HTTP_SERVICE_UNAVAILABLE, why);
    struct buf text = BUF_INIT;
    buf_printf(&text, "ready\n");
    if (e->config.warning != NULL)
        e->config.warning(e->config.arg, &text);
    return respond(c, MHD_HTTP_OK, "text/plain; charset=utf-8", &text);
}

static enum MHD_Result respond_metrics(struct http_conn *c)
{
    const struct endpoint *e = c->endpoint;
    struct buf text = BUF_INIT;
    build_info_write(e->config.component, &text);
    e->config.metrics(e->config.arg, &text);
    process_stats_write(&e->process, &text);
    return respond(c, MHD_HTTP_OK, "text/plain; version=0.0.4; charset=utf-8", &text);
}

/* ---- Process statistics, read on the worker pool for each scrape ------------------------- */

static void unref(struct endpoint *e)
{
    if (--e->n_open > 0)
        return;
    void (*cb)(void *arg) = e->on_closed;
    void *arg = e->on_closed_arg;
    free(e);
    if (cb != NULL)
        cb(arg);
}

static void on_stats_job(uv_work_t *job)
{
    struct endpoint *e = job->data;
    process_stats_read(&e->job_stats, e->config.data);
}

static void resume_all(struct endpoint *e)
{
    struct http_conn *c;
    TAILQ_FOREACH(c, &e->conns, link) {
        if (c->state != WAITING)
            continue;
        c->state = STATS_READY;
        MHD_resume_connection(c->mhd);
    }
}

static void on_stats_done(uv_work_t *job, int status)
{
    struct endpoint *e = job->data;
    (void)status; /* The job is never cancelled. */
    e->job_runs = false;
    e->process = e->job_stats;
    if (!e->closing) {
        resume_all(e);
        http_loop_due(&e->http);
    }
    unref(e);
}

static bool start_stats_job(struct endpoint *e)
{
    if (e->job_runs)
        return true; /* Share the result of the running job. */
    e->job.data = e;
    if (uv_queue_work(e->config.loop, &e->job, on_stats_job, on_stats_done) < 0)
        return false;
    e->job_runs = true;
    e->n_open++;
    return true;
}

static enum MHD_Result metrics(struct http_conn *c)
{
    if (c->state == STATS_READY || !start_stats_job(c->endpoint))
        return respond_metrics(c);
    c->state = WAITING;
    MHD_suspend_connection(c->mhd);
    return MHD_YES;
}

/* ---- Requests -------------------------------------------------------------------------- */

static void *on_uri(void *cls, const char *uri, struct MHD_Connection *mhd)
{
    (void)cls;
    (void)mhd;
    http_drop_query(uri);
    return NULL;
}

static bool has_body(struct MHD_Connection *mhd)
{
    const char *size =
        MHD_lookup_connection_value(mhd, MHD_HEADER_KIND, MHD_HTTP_HEADER_CONTENT_LENGTH);
    return (size != NULL && strcmp(size, "0") != 0) ||
           MHD_lookup_connection_value(mhd, MHD_HEADER_KIND, MHD_HTTP_HEADER_TRANSFER_ENCODING) !=
               NULL;
}

/* Validate the request headers, so that an invalid request is rejected before its body arrives. */
static enum MHD_Result begin(struct http_conn *c, const char *url, const char *method)
{
    c->state = BEGUN;
    if (strcmp(url, "/metrics") != 0 && strcmp(url, "/healthz") != 0 && strcmp(url, "/readyz") != 0)
        return respond_line(c, MHD_HTTP_NOT_FOUND, "not found: use /metrics, /healthz or /readyz");
    if (strcmp(method, MHD_HTTP_METHOD_GET) != 0 && strcmp(method, MHD_HTTP_METHOD_HEAD) != 0)
        return respond_line(c, MHD_HTTP_METHOD_NOT_ALLOWED, "only GET and HEAD are allowed");
    if (has_body(c->mhd))
        return respond_line(c, MHD_HTTP_CONTENT_TOO_LARGE, "a request body is not allowed");
    return MHD_YES;
}

static enum MHD_Result on_request(void *cls,
                                  struct MHD_Connection *mhd,
                                  const char *url,
                                  const char *method,
                                  const char *version,
                                  const char *data,
                                  size_t *size,
                                  void **context)
{
    const struct endpoint *e = cls;
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    struct http_conn *c = info != NULL ? info->socket_context : NULL;
    (void)version;
    (void)data;
    (void)context;
    if (c == NULL || e->closing || *size > 0)
        return MHD_NO; /* Close the connection. */
    if (c->state == FRESH)
        return begin(c, url, method);
    if (strcmp(url, "/metrics") == 0)
        return metrics(c);
    return strcmp(url, "/readyz") == 0 ? respond_ready(c) : respond_line(c, MHD_HTTP_OK, "ok");
}

static void on_log(void *cls, const char *format, va_list args)
{
    char line[300];
    (void)cls;
    if (!log_enabled(LOG_LEVEL_DEBUG))
        return;
    (void)vsnprintf(line, sizeof line, format, args);
    line[strcspn(line, "\n")] = '\0';
    LOG_DEBUG("http", "what=%s", log_quote(bytes_str(line)));
}

/* ---- Opening and closing --------------------------------------------------------------- */

static int start(struct endpoint *e, int fd)
{
    e->mhd = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ERROR_LOG, 0, NULL, NULL, on_request, e,
        MHD_OPTION_EXTERNAL_LOGGER, on_log, e, MHD_OPTION_LISTEN_SOCKET, fd,
        MHD_OPTION_CONNECTION_LIMIT, ENDPOINT_CONNECTIONS_MAX, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
        CONNECTION_MEMORY, MHD_OPTION_CONNECTION_TIMEOUT, 0u, MHD_OPTION_NOTIFY_CONNECTION,
        on_connection, e, MHD_OPTION_URI_LOG_CALLBACK, on_uri, e, MHD_OPTION_STRICT_FOR_CLIENT, 1,
        MHD_OPTION_SIGPIPE_HANDLED_BY_APP, 1, MHD_OPTION_END);
    if (e->mhd == NULL) {
        (void)close(fd); /* No data was written to the socket. */
        return -EIO;
    }
    int rv = http_loop_start(&e->http, e->config.loop, e->mhd);
    if (rv < 0) {
        MHD_stop_daemon(e->mhd); /* Also closes the listening socket. */
        return rv;
    }
    e->n_open = 2;
    (void)uv_timer_init(e->config.loop, &e->sweep); /* The timer calls cannot fail. */
    e->sweep.data = e;
    (void)uv_timer_start(&e->sweep, on_sweep, SWEEP_MS, SWEEP_MS);
    return 0;
}

int endpoint_open(const struct endpoint_config *config,
                  struct endpoint **ret_endpoint,
                  char **ret_message)
{
    struct endpoint *e = xcalloc(1, sizeof *e);
    e->config = *config;
    TAILQ_INIT(&e->conns);
    int fd =
        http_listen(&config->address, config->insecure, config->remedy, e->address, ret_message);
    if (fd < 0) {
        free(e);
        return fd;
    }
    int rv = start(e, fd);
    if (rv < 0) {
        *ret_message = xasprintf("libmicrohttpd could not start: %s", uv_strerror(rv));
        free(e);
        return rv;
    }
    *ret_endpoint = e;
    return 0;
}

const char *endpoint_address(const struct endpoint *e)
{
    return e->address;
}

static void on_http_closed(void *arg)
{
    unref(arg);
}

static void on_sweep_closed(uv_handle_t *handle)
{
    unref(handle->data);
}

void endpoint_close(struct endpoint *e, void (*cb)(void *arg), void *arg)
{
    e->closing = true;
    e->on_closed = cb;
    e->on_closed_arg = arg;
    resume_all(e);         /* MHD_stop_daemon() requires that no connection is suspended. */
    (void)MHD_run(e->mhd); /* Best effort: the connections are closed below in any case. */
    uv_close((uv_handle_t *)&e->sweep, on_sweep_closed);
    http_loop_close(&e->http, on_http_closed, e);
    MHD_stop_daemon(e->mhd);
}
