#include "tools/gateway/token/jwks_source.h"

#include "raftstore/base/log.h"
#include "raftstore/base/url.h"
#include "tools/gateway/token/jwks_read.h"
#include "tools/gateway/token/jwks_retry.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* Maximum number of unusable keys that an error message lists. The log lists all of them. */
#define EXPLAINED_MAX 3

LIST_HEAD(waiters, auth_waiter);

struct jwks_source {
    uv_loop_t *loop;
    struct jwks_source_config config; /* With defaults applied; strings are owned. */
    char *shown;                      /* The location with secrets redacted; owned. */
    bool is_url;
    struct jwks *keys; /* The cached key set; NULL until a fetch succeeds. */
    uint64_t generation;
    /* Monotonic start time of the last successful fetch, or of the first attempt. */
    uint64_t confirmed_ns;
    uint64_t requested_ns; /* Last fetch triggered by an unknown key. */
    bool requested;        /* An unknown key has triggered a fetch, so requested_ns is set. */
    unsigned n_failures;   /* Consecutive fetches without a usable key. */
    char *why;             /* Error of the last fetch; owned; NULL = success. */
    struct random random;  /* Adds jitter to retry delays. */
    struct waiters waiters;
    uv_timer_t timer; /* Starts the next key fetch. */
    uint64_t next_ns; /* When `timer` fires. */
    uv_work_t work;
    bool fetching; /* A fetch is running in the thread pool and owns the fields for its result. */
    bool fetch_pending; /* Fetch again when the running fetch finishes. */
    bool closing;
    bool timer_closed;
    void (*closed)(void *arg);
    void *closed_arg;
    /* Start time of the current fetch. */
    uint64_t began_ns;
    atomic_bool cancel;
    struct jwks *fetched;        /* Key set from the current fetch; NULL if the fetch failed. */
    struct jwks_failure failure; /* Why the current fetch failed, if `fetched` is NULL. */
};

static uint64_t now_ns(const struct jwks_source *s)
{
    return clock_mono_ns(s->config.clock);
}

/* Fetch the keys into s->fetched, or set s->failure. Blocks, so it runs in the thread pool or
 * before the loop starts. */
static void fetch(struct jwks_source *s)
{
    s->fetched = jwks_read(&s->config.place, s->config.issuer, s->config.timeout_ms, &s->cancel,
                           &s->failure);
}

static void begin_fetch(struct jwks_source *s);

static void on_timer(uv_timer_t *timer)
{
    begin_fetch(timer->data);
}

/* Schedule the next fetch: after refresh_ms if the keys are usable, otherwise sooner, with backoff
 * for a URL. */
static void arm(struct jwks_source *s, bool usable, uint64_t retry_after_s)
{
    uint64_t ms = s->config.refresh_ms;
    s->n_failures = usable ? 0 : s->n_failures + 1;
    if (!usable && s->is_url)
        ms = jwks_retry_ms(s->config.refetch_min_ms, s->n_failures, jwks_source_keys(s) != NULL,
                           retry_after_s, &s->random);
    else if (!usable)
        ms = s->config.refetch_min_ms;
    s->next_ns = now_ns(s) + ms * NS_PER_MS;
    uv_update_time(s->loop);
    (void)uv_timer_start(&s->timer, on_timer, ms, 0); /* Fails only when closing. */
}

uint64_t jwks_source_next_s(const struct jwks_source *source)
{
    uint64_t now = now_ns(source);
    return source->fetching || source->next_ns <= now
               ? 1
               : (source->next_ns - now + NS_PER_S - 1) / NS_PER_S;
}

static bool same_skipped(const struct jwks *a, const struct jwks *b)
{
    if (jwks_n_skipped(a) != jwks_n_skipped(b))
        return false;
    for (size_t i = 0; i < jwks_n_skipped(a); i++) {
        const struct jwks_skipped *x = jwks_skipped(a, i);
        const struct jwks_skipped *y = jwks_skipped(b, i);
        if (strcmp(x->name, y->name) != 0 || strcmp(x->reason, y->reason) != 0)
            return false;
    }
    return true;
}

static void log_skipped(const struct jwks_source *s)
{
    for (size_t i = 0; i < jwks_n_skipped(s->keys); i++) {
        const struct jwks_skipped *k = jwks_skipped(s->keys, i);
        log_line(k->encrypts ? LOG_LEVEL_INFO : LOG_LEVEL_WARN,
                 "a key is not used to verify tokens", "from=%s key=%s why=%s",
                 log_quote(bytes_str(s->shown)), log_quote(bytes_str(k->name)),
                 log_quote(bytes_str(k->reason)));
    }
}

static void take_set(struct jwks_source *s)
{
    struct jwks *old = s->keys;
    bool failed_before = s->n_failures > 0;
    s->keys = s->fetched;
    s->fetched = NULL;
    s->confirmed_ns = s->began_ns;
    size_t n_usable = jwks_n_usable(s->keys);
    bool same = old != NULL && jwks_equal(old, s->keys);
    arm(s, n_usable > 0, 0);
    if (!same) {
        s->generation++;
        LOG_INFO(old == NULL ? "keys fetched" : "keys changed", "from=%s usable=%zu skipped=%zu",
                 log_quote(bytes_str(s->shown)), n_usable, jwks_n_skipped(s->keys));
    } else if (failed_before && n_usable > 0) {
        LOG_INFO("keys are refreshed again", "from=%s", log_quote(bytes_str(s->shown)));
    }
    if (old == NULL || !same_skipped(old, s->keys))
        log_skipped(s);
    if (n_usable == 0 && !same)
        LOG_WARN("no key can be used: requests with tokens get 503", "from=%s next_try_s=%llu",
                 log_quote(bytes_str(s->shown)), (unsigned long long)jwks_source_next_s(s));
    jwks_free(old);
}

static void take_failure(struct jwks_source *s)
{
    char *before = s->why;
    s->why = s->failure.message;
    s->failure.message = NULL;
    arm(s, false, s->failure.retry_after_s);
    /* An invalid file is reread every second, so log only a changed error. */
    if (s->is_url || before == NULL || strcmp(before, s->why) != 0)
        LOG_WARN("keys could not be refreshed", "from=%s why=%s keys=%s next_try_s=%llu",
                 log_quote(bytes_str(s->shown)), log_quote(bytes_str(s->why)),
                 jwks_source_keys(s) != NULL ? "\"the last ones\"" : "none",
                 (unsigned long long)jwks_source_next_s(s));
    free(before);
}

/* Apply the result of a fetch. */
static void take(struct jwks_source *s)
{
    if (s->fetched == NULL) {
        take_failure(s);
        return;
    }
    free(s->why);
    s->why = NULL;
    take_set(s);
}

static void on_work(uv_work_t *work)
{
    fetch(work->data);
}

static void free_source(struct jwks_source *s)
{
    jwks_free(s->keys);
    jwks_free(s->fetched);
    free((char *)(uintptr_t)s->config.place.location);
    free((char *)(uintptr_t)s->config.place.ca_file);
    free((char *)(uintptr_t)s->config.place.token_file);
    free((char *)(uintptr_t)s->config.issuer);
    free(s->shown);
    free(s->why);
    free(s->failure.message);
    free(s);
}

static void finish_close(struct jwks_source *s)
{
    if (!s->timer_closed || s->fetching)
        return;
    void (*closed)(void *) = s->closed;
    void *arg = s->closed_arg;
    free_source(s);
    closed(arg);
}

/* Call the current waiters in FIFO order. A waiter that is added by a callback waits for the next
 * fetch. */
static void wake(struct jwks_source *s)
{
    struct waiters now = LIST_HEAD_INITIALIZER(now);
    struct auth_waiter *w;
    while ((w = LIST_FIRST(&s->waiters)) != NULL) {
        LIST_REMOVE(w, entry);
        LIST_INSERT_HEAD(&now, w, entry);
    }
    while ((w = LIST_FIRST(&now)) != NULL) {
        LIST_REMOVE(w, entry);
        w->waits = false;
        w->fn(w);
    }
}

static void on_work_done(uv_work_t *work, int status)
{
    struct jwks_source *s = work->data;
    (void)status; /* The fetch job is never canceled, so the status is always 0. */
    s->fetching = false;
    if (s->closing) {
        finish_close(s);
        return;
    }
    take(s);
    if (s->config.on_refresh != NULL)
        s->config.on_refresh(s->config.arg);
    wake(s);
    if (s->fetch_pending && !s->closing)
        begin_fetch(s);
}

static void begin_fetch(struct jwks_source *s)
{
    s->fetch_pending = s->fetching;
    if (s->fetching)
        return;
    s->fetching = true;
    s->began_ns = now_ns(s);
    (void)uv_timer_stop(&s->timer); /* Never fails. */
    s->work.data = s;
    int result = uv_queue_work(s->loop, &s->work, on_work, on_work_done);
    assert(result == 0); /* Fails only for a NULL callback. */
}

static char *copy(const char *text)
{
    return text != NULL ? xstrdup(text) : NULL;
}

static struct jwks_source *make(uv_loop_t *loop, const struct jwks_source_config *config)
{
    bool url = jwks_location_is_url(config->place.location);
    struct jwks_source *s = xcalloc(1, sizeof *s);
    struct jwks_source_config *c = &s->config;
    s->loop = loop;
    s->is_url = url;
    s->shown = url ? url_without_secrets(config->place.location) : xstrdup(config->place.location);
    s->random.state = random_system();
    *c = *config;
    c->place.location = xstrdup(config->place.location);
    c->place.ca_file = copy(config->place.ca_file);
    c->place.token_file = copy(config->place.token_file);
    c->issuer = copy(config->issuer);
    if (c->refresh_ms == 0)
        c->refresh_ms = url ? 300000 : 10000;
    if (c->refetch_min_ms == 0)
        c->refetch_min_ms = url ? 10000 : 1000;
    if (c->stale_max_ms == 0)
        c->stale_max_ms = UINT64_C(24) * 3600 * 1000;
    if (c->timeout_ms == 0)
        c->timeout_ms = 10000;
    LIST_INIT(&s->waiters);
    return s;
}

int jwks_source_open(uv_loop_t *loop,
                     const struct jwks_source_config *config,
                     struct jwks_source **ret_source,
                     char **ret_message)
{
    const char *wrong = NULL;
    if (jwks_place_check(&config->place, &wrong) < 0) {
        *ret_message = xstrdup(wrong);
        return -EINVAL;
    }
    jwks_fetch_init();
    struct jwks_source *s = make(loop, config);
    s->began_ns = now_ns(s);
    s->confirmed_ns = s->began_ns;
    fetch(s);
    if (s->fetched == NULL && !s->is_url) {
        *ret_message = s->failure.message;
        s->failure.message = NULL;
        free_source(s);
        return -EINVAL;
    }
    (void)uv_timer_init(loop, &s->timer); /* Never fails. */
    s->timer.data = s;
    take(s);
    *ret_source = s;
    return 0;
}

static void on_timer_closed(uv_handle_t *handle)
{
    struct jwks_source *s = handle->data;
    s->timer_closed = true;
    finish_close(s);
}

void jwks_source_close(struct jwks_source *source, void (*closed)(void *arg), void *arg)
{
    source->closing = true;
    source->closed = closed;
    source->closed_arg = arg;
    atomic_store(&source->cancel, true);
    wake(source);
    uv_close((uv_handle_t *)&source->timer, on_timer_closed);
}

uint64_t jwks_source_age_ns(const struct jwks_source *source)
{
    return now_ns(source) - source->confirmed_ns;
}

/* Return true if the cached key set is too old to trust. */
static bool is_stale(const struct jwks_source *s)
{
    return jwks_source_age_ns(s) / NS_PER_MS > s->config.stale_max_ms;
}

const struct jwks *jwks_source_keys(const struct jwks_source *source)
{
    const struct jwks *keys = source->keys;
    return keys != NULL && jwks_n_usable(keys) > 0 && !is_stale(source) ? keys : NULL;
}

bool jwks_source_is_failing(const struct jwks_source *source)
{
    return source->why != NULL;
}

void jwks_source_explain(const struct jwks_source *source, struct buf *out)
{
    const struct jwks *keys = source->keys;
    size_t n_skipped = keys != NULL ? jwks_n_skipped(keys) : 0;
    if (keys == NULL)
        buf_printf(out, "no keys for tokens have been fetched yet");
    else if (is_stale(source))
        buf_printf(out, "the last keys for tokens are too old to be trusted");
    else if (n_skipped == 0)
        buf_printf(out, "the set of keys for tokens is empty");
    else
        buf_printf(out, "none of the keys for tokens can be used");
    for (size_t i = 0; i < n_skipped && i < EXPLAINED_MAX; i++) {
        const struct jwks_skipped *k = jwks_skipped(keys, i);
        buf_printf(out, "%s %.100s (%s)", i == 0 ? ":" : ",", k->name, k->reason);
    }
    if (n_skipped > EXPLAINED_MAX)
        buf_printf(out, " and %zu more", n_skipped - EXPLAINED_MAX);
    if (source->why != NULL)
        buf_printf(out, "%s %s", keys == NULL ? ":" : "; the last try:", source->why);
}

uint64_t jwks_source_generation(const struct jwks_source *source)
{
    return source->generation;
}

bool jwks_source_may_refetch(const struct jwks_source *source)
{
    uint64_t interval_ns = source->config.refetch_min_ms * NS_PER_MS;
    bool due = !source->requested || now_ns(source) - source->requested_ns >= interval_ns;
    /* A token with an unknown key must not trigger a fetch during the backoff. */
    if (source->n_failures > 0)
        due = now_ns(source) >= source->next_ns;
    return !source->closing && (source->fetching || due);
}

bool jwks_source_refetch(struct jwks_source *source, struct auth_waiter *waiter)
{
    assert(!waiter->waits);
    if (!jwks_source_may_refetch(source))
        return false;
    if (!source->fetching) {
        source->requested = true;
        source->requested_ns = now_ns(source);
        begin_fetch(source);
    }
    waiter->waits = true;
    LIST_INSERT_HEAD(&source->waiters, waiter, entry);
    return true;
}

void jwks_source_reload(struct jwks_source *source)
{
    if (!source->closing)
        begin_fetch(source);
}
