#include "tools/gateway/server/router.h"

#include "raftstore/base/clock.h"
#include "tools/gateway/api/handlers.h"
#include "tools/gateway/codec/lock_id.h"
#include "tools/gateway/codec/owner_id.h"
#include "tools/gateway/http/auth.h"
#include "tools/gateway/http/cors.h"
#include "tools/gateway/http/tracing.h"

#include <strings.h>

struct kind {
    const char *methods; /* Space-separated.  GET implies HEAD. */
    void (*handle)(struct call *call);
    bool open; /* Needs no authentication and is served during shutdown. */
};

#define LOCK_METHODS   "LOCK POST PUT"
#define UNLOCK_METHODS "UNLOCK DELETE"

static const struct kind kinds[CALL_KINDS] = {
    [CALL_KIND_ACQUIRE] = {"POST", handle_acquire},
    [CALL_KIND_ACQUIRE_ANY] = {"POST", handle_acquire_any},
    [CALL_KIND_RELEASE] = {"POST", handle_release},
    [CALL_KIND_RENEW] = {"POST", handle_renew},
    [CALL_KIND_BREAK] = {"POST", handle_break},
    [CALL_KIND_PRE_REBOOT] = {"POST", handle_pre_reboot},
    [CALL_KIND_STEADY_STATE] = {"POST", handle_steady_state},
    [CALL_KIND_STATE_LOCK] = {LOCK_METHODS, handle_state_lock},
    [CALL_KIND_STATE_UNLOCK] = {UNLOCK_METHODS, handle_state_unlock},
    [CALL_KIND_SHOW] = {"GET", handle_show},
    [CALL_KIND_LIST] = {"GET", handle_list},
    [CALL_KIND_EVENTS] = {"GET", handle_events},
    [CALL_KIND_HEALTH] = {"GET", handle_health, true},
    [CALL_KIND_READY] = {"GET", handle_ready, true},
    [CALL_KIND_METRICS] = {"GET", handle_metrics, true},
    [CALL_KIND_OPENAPI] = {"GET", handle_openapi, true},
    [CALL_KIND_UI] = {"GET", handle_ui, true},
};

static const struct {
    const char *path;
    enum call_kind kind;
} paths[] = {
    {"/healthz", CALL_KIND_HEALTH},
    {"/readyz", CALL_KIND_READY},
    {"/metrics", CALL_KIND_METRICS},
    {"/openapi.json", CALL_KIND_OPENAPI},
    {"/locks", CALL_KIND_LIST},
    {"/locks/", CALL_KIND_LIST},
    {"/events", CALL_KIND_EVENTS},
    {"/ui", CALL_KIND_UI},
    {"/fleetlock/v1/pre-reboot", CALL_KIND_PRE_REBOOT},
    {"/fleetlock/v1/steady-state", CALL_KIND_STEADY_STATE},
};

/* Path prefix of the web UI's files. */
static const char ui[] = "/ui/";

/* Path prefix of Terraform states.  /terraform/prod uses the lock terraform/prod. */
static const char states[] = "/terraform/";

/* POST endpoints.  With GET, these paths name locks. */
static const struct {
    const char *path;
    enum call_kind kind;
} posts[] = {
    {"/locks/acquire", CALL_KIND_ACQUIRE}, {"/locks/acquire-any", CALL_KIND_ACQUIRE_ANY},
    {"/locks/release", CALL_KIND_RELEASE}, {"/locks/renew", CALL_KIND_RENEW},
    {"/locks/break", CALL_KIND_BREAK},
};

/* Set call->query and return the path of the request target, without the scheme and authority of
 * the absolute form (RFC 9112, section 3.2.2). */
static struct bytes split_target(struct call *call)
{
    char *path = call->uri;
    if (strncasecmp(path, "http://", 7) == 0 || strncasecmp(path, "https://", 8) == 0) {
        path = strchr(path, '/') + 2;
        path += strcspn(path, "/?");
    }
    size_t n = strcspn(path, "?");
    call->query = bytes_str(path[n] == '?' ? path + n + 1 : path + n);
    return n > 0 ? bytes_of(path, n) : bytes_str("/");
}

static bool begins(struct bytes path, const char *with)
{
    return path.size >= strlen(with) && memcmp(path.data, with, strlen(with)) == 0;
}

/* Return true if `method` is in the space-separated list `methods`. */
static bool has_method(const char *methods, const char *method)
{
    const size_t n = strlen(method);
    for (const char *at = methods; n > 0 && (at = strstr(at, method)) != NULL; at += n)
        if ((at == methods || at[-1] == ' ') && (at[n] == ' ' || at[n] == '\0'))
            return true;
    return false;
}

/* Decode a lock name from the path.  Sends an error response if the name is invalid. */
static void take_lock_id(struct call *call, struct bytes id)
{
    const char *wrong = percent_undo(&call->lock_id, id) < 0
                            ? "a '%' without two hexadecimal digits behind it"
                            : lockid_problem(bytes_of(call->lock_id.data, call->lock_id.size));
    if (wrong != NULL)
        call_problem(call, &PROBLEM_BAD_LOCK_ID, "%s", wrong);
}

/* Route /locks/{lock_id} and /locks/{lock_id}/events. */
static enum call_kind find_lock(struct call *call, struct bytes path)
{
    static const char events[] = "/events";
    const size_t n_prefix = strlen("/locks/"), n_events = strlen(events);
    struct bytes id = bytes_of((const char *)path.data + n_prefix, path.size - n_prefix);
    enum call_kind kind = CALL_KIND_SHOW;
    if (id.size > n_events &&
        memcmp((const char *)id.data + id.size - n_events, events, n_events) == 0) {
        id.size -= n_events;
        kind = CALL_KIND_EVENTS;
    }
    call->kind = kind; /* An error response for the path needs the kind for metrics and spans. */
    take_lock_id(call, id);
    return kind;
}

static enum call_kind find_state(struct call *call, struct bytes path, const char *method)
{
    call->kind = has_method(UNLOCK_METHODS, method) ? CALL_KIND_STATE_UNLOCK : CALL_KIND_STATE_LOCK;
    take_lock_id(call, bytes_of((const char *)path.data + 1, path.size - 1));
    return call->kind;
}

static enum call_kind find_kind(struct call *call, struct bytes path, const char *method)
{
    const bool post = strcmp(method, "POST") == 0;
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        if (bytes_equal(path, bytes_str(paths[i].path)))
            return paths[i].kind;
    for (size_t i = 0; i < sizeof posts / sizeof posts[0] && post; i++)
        if (bytes_equal(path, bytes_str(posts[i].path)))
            return posts[i].kind;
    if (begins(path, "/locks/"))
        return find_lock(call, path);
    if (begins(path, ui))
        return CALL_KIND_UI;
    if (begins(path, states))
        return find_state(call, path, method);
    call_problem(call, &PROBLEM_NOT_FOUND, "there is nothing at this path");
    return CALL_KIND_OTHER;
}

/* Return the methods allowed for the request's path, in the format of the Allow header. */
static const char *allowed(const struct call *call)
{
    for (size_t i = 0; i < sizeof posts / sizeof posts[0]; i++)
        if (bytes_equal(call->path, bytes_str(posts[i].path)))
            return "GET, HEAD, POST";
    if (call->kind == CALL_KIND_STATE_LOCK || call->kind == CALL_KIND_STATE_UNLOCK)
        return "LOCK, POST, PUT, UNLOCK, DELETE";
    return has_method(kinds[call->kind].methods, "GET") ? "GET, HEAD" : "POST";
}

void router_head(struct call *call, const char *method, const char *malformed)
{
    call->boot_ns = clock_boot_ns(clock_system());
    call->gw->metrics->in_flight++;
    call->head_only = strcmp(method, "HEAD") == 0;
    if (malformed != NULL) {
        call_header(call, "Connection", "close");
        call_problem(call, &PROBLEM_BAD_REQUEST, "%s", malformed);
        return;
    }
    struct bytes path = call->path = split_target(call);
    tracing_begin(call, method, path);
    if (cors_preflight(call, method))
        return;
    /* Server-wide OPTIONS. */
    if (bytes_equal(path, bytes_str("*")) && strcmp(method, "OPTIONS") == 0) {
        call_header(call, "Allow", "GET, HEAD, POST, OPTIONS");
        call_answer_empty(call, MHD_HTTP_NO_CONTENT);
        return;
    }
    call->kind = find_kind(call, path, method);
    if (call->response != NULL)
        return; /* The path was rejected. */
    if (!has_method(kinds[call->kind].methods, call->head_only ? "GET" : method)) {
        call_header(call, "Allow", "%s", allowed(call));
        call_problem(call, &PROBLEM_METHOD, "this path knows %s only", allowed(call));
    } else if (!kinds[call->kind].open) {
        access_look(call);
    }
}

static void handle(struct call *call)
{
    kinds[call->kind].handle(call);
    buf_deinit(&call->body);
    call->body = BUF_INIT;
}

void router_run(struct call *call)
{
    if (call->too_large)
        call_problem(call, &PROBLEM_TOO_LARGE, "a body may have %u bytes", CALL_BODY_BYTES_MAX);
    else if (kinds[call->kind].open)
        handle(call);
    else if (call->gw->draining && call->kind == CALL_KIND_EVENTS)
        call_problem(call, &PROBLEM_STOPPING, "this gateway stops; ask another one");
    else
        access_enter(call, handle);
}
