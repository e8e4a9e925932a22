/* Records the tokens, sessions and requests of each log entry when it is first applied, and checks
 * the entry against that record.
 *
 * Tokens increase.  No lease or session expires before its latest deadline.  A request executes
 * once, and a retry gets the same result.  Cluster time neither decreases nor runs ahead of real
 * time.  grant_order.c uses the same record to check the order of grants. */
#include "tests/sim/ledger.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "raftstore/base/fence_list.h"
#include "raftstore/lock/view.h"

#define SESSION_COUNT_MASK ((UINT64_C(1) << 40) - 1) /* Above it is the client's salt. */
#define TIME_SLACK_NS      (1 * MS)

struct ledger *ledger_new(void)
{
    return xcalloc(1, sizeof(struct ledger));
}

void ledger_free(struct ledger *l)
{
    for (size_t i = 0; i < l->n_sessions; i++)
        free(l->sessions[i].requests);
    free(l->sessions);
    for (size_t i = 0; i < l->n_tokens; i++)
        free(l->tokens[i].departures);
    free(l->tokens);
    buf_deinit(&l->robbed);
    free(l);
}

/* ---- Tokens ------------------------------------------------------------------------------ */

static struct token_record *token_find(struct ledger *l, uint64_t token)
{
    size_t low = 0, high = l->n_tokens;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (l->tokens[middle].token < token)
            low = middle + 1;
        else
            high = middle;
    }
    return low < l->n_tokens && l->tokens[low].token == token ? &l->tokens[low] : NULL;
}

static void token_granted(struct world *w, const struct lock_effect *e)
{
    struct ledger *l = w->ledger;
    if (e->token <= l->last_token) {
        world_fail(w, "token %llu is granted after %llu", (unsigned long long)e->token,
                   (unsigned long long)l->last_token);
        return;
    }
    l->last_token = e->token;
    if (l->n_tokens == l->n_tokens_alloc) {
        l->n_tokens_alloc = l->n_tokens_alloc == 0 ? 256 : l->n_tokens_alloc * 2;
        l->tokens = xrealloc(l->tokens, l->n_tokens_alloc * sizeof *l->tokens);
    }
    l->tokens[l->n_tokens++] = (struct token_record){
        .token = e->token,
        .promised_ns = e->deadline_ns,
        .renewed_ns = l->last_stamp_ns,
        .renewed_world_ns = world_now_ns(w),
        .owner_sum = check_hash(e->owner),
        .path_sum = check_hash(e->path),
        .granted_index = l->index,
        .granted_ns = l->last_stamp_ns,
        .start = e->start,
        .end = e->end,
        .limit = e->limit,
        .exclusive = e->mode == LOCK_EXCLUSIVE,
        .is_of_pool = pool_has_member(e->path),
        .has_parts = e->kind == LOCK_KIND_POSIX || e->kind == LOCK_KIND_OFD,
    };
}

static void token_upgraded(struct world *w, const struct lock_effect *e)
{
    struct ledger *l = w->ledger;
    uint64_t owner_sum = check_hash(e->owner), path_sum = check_hash(e->path);
    for (struct token_record *t = l->tokens; t < l->tokens + l->n_tokens; t++) {
        if (t->owner_sum == owner_sum && t->path_sum == path_sum && t->upgraded_ns == 0 &&
            t->start <= e->end && e->start <= t->end)
            t->upgraded_ns = l->last_stamp_ns;
    }
    token_granted(w, e);
}

static void add_departure(struct token_record *t, uint64_t stamp_ns)
{
    ARRAY_RESERVE(t->departures, t->n_departures, t->n_departures_alloc);
    t->departures[t->n_departures++] = (struct departure){t->path_sum, stamp_ns};
}

/* A process remembers only its newest token, whose range it may have unlocked, so all tokens of the
 * owner at the old path move. */
static void token_moved(struct world *w, const struct lock_effect *e)
{
    struct ledger *l = w->ledger;
    uint64_t owner_sum = check_hash(e->owner), from_sum = check_hash(e->path);
    for (size_t i = 0; i < l->n_tokens; i++) {
        if (l->tokens[i].owner_sum != owner_sum || l->tokens[i].path_sum != from_sum)
            continue;
        add_departure(&l->tokens[i], l->last_stamp_ns);
        l->tokens[i].path_sum = check_hash(e->path2);
        l->tokens[i].was_renamed = true;
        /* The earlier release was partial, so the rest of the hold has blocked waiters until now. */
        if (l->tokens[i].token == e->token && l->tokens[i].has_parts && l->tokens[i].ended_ns != 0)
            l->tokens[i].ended_ns = l->last_stamp_ns;
    }
}

bool world_was_renamed(const struct world *w, uint64_t token)
{
    const struct token_record *t = token_find(w->ledger, token);
    return t != NULL && t->was_renamed;
}

uint64_t world_last_token(const struct world *w)
{
    return w->ledger->last_token;
}

uint64_t world_granted_index(const struct world *w, uint64_t token)
{
    const struct token_record *t = token_find(w->ledger, token);
    return t != NULL ? t->granted_index : 0;
}

bool world_lease_ends_within(const struct world *w, uint64_t token, uint64_t span_ns)
{
    const struct token_record *t = token_find(w->ledger, token);
    if (t == NULL)
        return false;
    uint64_t until_ns = w->ledger->last_stamp_ns + span_ns;
    uint64_t holder_ns = t->renewed_ns + (world_now_ns(w) - t->renewed_world_ns);
    until_ns = holder_ns > until_ns ? holder_ns : until_ns;
    /* The holder's margin for clock drift grows from the latest renewal on. */
    until_ns += (until_ns - t->renewed_ns) / 127 + 6 * MS;
    return t->ended_ns != 0 || (t->promised_ns != 0 && t->promised_ns <= until_ns);
}

struct lease_times ledger_lease_times(const struct world *w, uint64_t token)
{
    const struct token_record *t = token_find(w->ledger, token);
    uint64_t now_ns = w->ledger->last_stamp_ns;
    if (t == NULL)
        return (struct lease_times){0};
    return (struct lease_times){t->promised_ns - t->granted_ns,
                                t->promised_ns > now_ns ? t->promised_ns - now_ns : 0};
}

static void token_judge(struct world *w, const struct token_record *t)
{
    uint64_t until_ns = t->acked_ns > t->promised_ns ? t->acked_ns : t->promised_ns;
    if (t->ended_ns != 0 && t->expired && t->ended_ns < until_ns)
        world_fail(w, "token %llu expired at %llu, promised until %llu",
                   (unsigned long long)t->token, (unsigned long long)t->ended_ns,
                   (unsigned long long)until_ns);
}

void world_promised(struct world *w, uint64_t token, uint64_t deadline_ns)
{
    struct token_record *t = token_find(w->ledger, token);
    if (t == NULL) {
        world_fail(w, "token %llu was never granted", (unsigned long long)token);
        return;
    }
    if (deadline_ns > t->acked_ns)
        t->acked_ns = deadline_ns;
    token_judge(w, t);
}

void world_unpromised(struct world *w, uint64_t token)
{
    struct token_record *t = token_find(w->ledger, token);
    if (t != NULL)
        t->acked_ns = 0;
}

uint64_t world_taken(const struct world *w, uint64_t token)
{
    const struct token_record *t = token_find(w->ledger, token);
    return t != NULL ? t->taken_index : 0;
}

bool world_robbed(const struct world *w, const char *owner)
{
    const struct buf *robbed = &w->ledger->robbed;
    char line[LOCK_OWNER_BYTES_MAX + 2];
    int n = snprintf(line, sizeof line, "%s\n", owner);
    return robbed->size > 0 && memmem(robbed->data, robbed->size, line, (size_t)n) != NULL;
}

static struct session_record *session_at(struct ledger *l, uint64_t session_id);

static void token_ended(struct world *w,
                        const struct lock_command *c,
                        const struct lock_effect *e,
                        uint64_t stamp_ns)
{
    struct token_record *t = token_find(w->ledger, e->token);
    if (t == NULL) {
        world_fail(w, "token %llu ends that was never granted", (unsigned long long)e->token);
        return;
    }
    t->ended_ns = stamp_ns;
    t->expired = e->code == LOCK_EXPIRED;
    if (e->code == LOCK_BROKEN || (e->code == LOCK_RELEASED && c->session_id != e->session_id)) {
        /* A grant that the command causes can also end a hold, by merging it into the new one. */
        bool is_named = c->token != 0 ? c->token == e->token || c->token == e->fencing_token
                                      : bytes_equal(c->owner, e->owner);
        bool is_break = e->code == LOCK_BROKEN || (c->op == LOCK_OP_RELEASE && is_named);
        struct session_record *s =
            is_break && e->deadline_ns == 0 ? session_at(w->ledger, e->session_id) : NULL;
        if (s != NULL)
            s->broken_index = w->ledger->index;
        t->taken_index = w->ledger->index;
        buf_add(&w->ledger->robbed, e->owner.data, e->owner.size);
        buf_add(&w->ledger->robbed, "\n", 1);
    }
    token_judge(w, t);
}

/* ---- Sessions and their requests --------------------------------------------------------- */

static struct session_record *session_at(struct ledger *l, uint64_t session_id)
{
    size_t i = (size_t)(session_id & SESSION_COUNT_MASK);
    return i < l->n_sessions && l->sessions[i].id == session_id ? &l->sessions[i] : NULL;
}

static void
session_opened(struct world *w, const struct lock_command *c, const struct lock_result *r)
{
    struct ledger *l = w->ledger;
    size_t i = (size_t)(r->session_id & SESSION_COUNT_MASK);
    if (i >= l->n_sessions) {
        size_t n = i * 2 + 64;
        l->sessions = xrealloc(l->sessions, n * sizeof *l->sessions);
        memset(l->sessions + l->n_sessions, 0, (n - l->n_sessions) * sizeof *l->sessions);
        l->n_sessions = n;
    }
    if (l->sessions[i].id != 0)
        world_fail(w, "two sessions have the number %zu", i);
    l->sessions[i] = (struct session_record){
        .id = r->session_id, .deadline_ns = r->deadline_ns, .mount = world_mount_of(w, c->host)};
}

uint64_t world_lapsed_index(const struct world *w, uint64_t session_id)
{
    const struct session_record *s = session_at(w->ledger, session_id);
    return s != NULL ? s->lapsed_index : 0;
}

static void session_over(struct world *w, const struct lock_effect *e, uint64_t stamp_ns)
{
    struct session_record *s = session_at(w->ledger, e->session_id);
    if (s != NULL)
        s->lapsed_index = w->ledger->index;
    /* A wait lease without waiters may end early.  refusal_check() covers one with waiters. */
    if (s != NULL && s->wait_ttl_ms == 0 && stamp_ns < s->deadline_ns)
        world_fail(w, "session %llu is over at %llu, promised until %llu",
                   (unsigned long long)e->session_id, (unsigned long long)stamp_ns,
                   (unsigned long long)s->deadline_ns);
}

struct request_record *ledger_request(struct ledger *l, uint64_t session_id, uint64_t seq)
{
    struct session_record *s = session_at(l, session_id);
    if (s == NULL || seq == 0)
        return NULL;
    if (seq >= s->n_requests) {
        size_t n = (size_t)seq * 2 + 16;
        s->requests = xrealloc(s->requests, n * sizeof *s->requests);
        memset(s->requests + s->n_requests, 0, (n - s->n_requests) * sizeof *s->requests);
        s->n_requests = n;
    }
    return &s->requests[seq];
}

/* Record the outcome of a queued request. */
static void decided(struct world *w, const struct lock_effect *e, enum lock_code code)
{
    struct request_record *t = e->waited ? ledger_request(w->ledger, e->session_id, e->seq) : NULL;
    if (t == NULL)
        return;
    if (t->code != LOCK_QUEUED)
        world_fail(w, "request %llu of session %llu is decided twice", (unsigned long long)e->seq,
                   (unsigned long long)e->session_id);
    t->place = 0; /* The same command can queue a ticket again. */
    t->code = code;
    t->token = e->token;
}

static void wait_lease_used(struct world *w, const struct lock_command *c, uint64_t session_id)
{
    if (session_at(w->ledger, session_id) == NULL)
        session_opened(w, c, &(struct lock_result){.session_id = session_id});
    session_at(w->ledger, session_id)->wait_ttl_ms = c->wait_ttl_ms;
}

/* Record a new waiter of a wait lease.  A ticket can queue again after it has left the queue. */
static void ticket_queued(struct world *w, const struct lock_command *c, uint64_t session_id)
{
    wait_lease_used(w, c, session_id);
    struct request_record *t = ledger_request(w->ledger, session_id, c->ticket);
    if (t->code == LOCK_QUEUED)
        world_fail(w, "ticket %llu is queued twice", (unsigned long long)c->ticket);
    *t = (struct request_record){.code = LOCK_QUEUED, .confirms = true};
}

/* A waiter of a wait lease keeps its place until its client gives up or the wait lease expires. */
static void
refusal_check(struct world *w, const struct lock_command *c, const struct lock_effect *e)
{
    const struct session_record *s = session_at(w->ledger, e->session_id);
    bool gives_up = c->ticket == e->seq && c->wait_ttl_ms == 0 && bytes_equal(c->owner, e->owner);
    if (s != NULL && s->wait_ttl_ms != 0 && !gives_up && c->stamp_ns < s->deadline_ns)
        world_fail(w, "the live waiter %.*s loses its place: %s", (int)e->owner.size,
                   (const char *)e->owner.data, lock_code_name(e->code));
}

/* A waiter may be dead, so its grant must not delay the next waiter beyond its session's deadline. */
static void unconfirmed_grant_check(struct world *w, const struct lock_effect *e)
{
    const struct request_record *t =
        e->waited ? ledger_request(w->ledger, e->session_id, e->seq) : NULL;
    if (t != NULL && t->confirms &&
        e->deadline_ns > w->ledger->last_stamp_ns + LOCK_TTL_MS_MIN * MS &&
        e->deadline_ns > session_at(w->ledger, e->session_id)->deadline_ns)
        world_fail(w, "token %llu is not confirmed, but outlasts the session of its waiter",
                   (unsigned long long)e->token);
}

/* A client starts work on the grant in a WAIT_READY event, which must therefore describe all of it. */
static void reported_grant_check(struct world *w, const struct lock_effect *e)
{
    const struct token_record *t = token_find(w->ledger, e->fencing_token);
    if (e->fencing_token == 0)
        return;
    if (t == NULL || t->is_of_pool)
        world_fail(w, "an event reports token %llu, which is not the grant of a single lock",
                   (unsigned long long)e->fencing_token);
    else if (e->deadline_ns != t->promised_ns)
        world_fail(w, "an event reports the deadline %llu for token %llu, which expires at %llu",
                   (unsigned long long)e->deadline_ns, (unsigned long long)t->token,
                   (unsigned long long)t->promised_ns);
}

/* A retry must get the original result, unless the granted hold has since ended. A POSIX lock
 * that was merged into another of its owner has not ended. */
static bool is_same_result(struct ledger *l,
                           const struct lock_command *c,
                           const struct request_record *t,
                           const struct lock_result *r)
{
    if (c->op == LOCK_OP_CANCEL && c->cancel_seq == 0)
        return true; /* It revokes a change, and the client ignores its result. */
    if (c->count != 0 && t->code == LOCK_QUEUED)
        return true; /* The ledger does not follow the waiters for a pool. */
    /* A WRITE returns a file ID, which may equal the token of a former lease. */
    const struct token_record *token =
        t->code == LOCK_OK && c->op != LOCK_OP_WRITE ? token_find(l, t->token) : NULL;
    bool posix = c->kind == LOCK_KIND_POSIX || c->kind == LOCK_KIND_OFD ||
                 (token != NULL && token->has_parts); /* Notes don't name a kind. */
    bool ended = token != NULL && token->ended_ns != 0;
    if (ended && r->code == (c->op == LOCK_OP_ACQUIRE ? LOCK_SESSION_ENDED : LOCK_NOT_HELD))
        return true;
    return (!ended || posix) && r->code == t->code && (r->code != LOCK_OK || r->token == t->token);
}

/* Check that a request executes at most once and that retries get the same result. */
static void
request_check(struct world *w, const struct lock_command *c, const struct lock_result *r)
{
    struct request_record *t = ledger_request(w->ledger, c->session_id, c->seq);
    if (t == NULL || r->code == LOCK_STALE_SEQ || r->code == LOCK_NO_SESSION ||
        r->code == LOCK_EARLY)
        return; /* Not executed. */
    if (!r->repeated) {
        if (t->executed)
            world_fail(w, "request %llu of session %llu is executed twice",
                       (unsigned long long)c->seq, (unsigned long long)c->session_id);
        t->executed = true;
        t->confirms = (c->flags & LOCK_F_CONFIRM) != 0;
        t->code = r->code;
        t->token = r->token;
    } else if (!t->executed || !is_same_result(w->ledger, c, t, r)) {
        world_fail(w, "request %llu of session %llu returned %s, token %llu, and now %s, %llu",
                   (unsigned long long)c->seq, (unsigned long long)c->session_id,
                   lock_code_name(t->code), (unsigned long long)t->token, lock_code_name(r->code),
                   (unsigned long long)r->token);
    }
}

/* Return true if another client has ended a hold of one of the listed owners. */
static bool lists_broken_owner(const struct ledger *l, const struct fence_list *list)
{
    for (size_t start = 0, end = 0; end < l->robbed.size; end++) {
        if (l->robbed.data[end] != '\n')
            continue;
        uint64_t hash = bytes_hash(BYTES_HASH_BEGIN, bytes_of(l->robbed.data + start, end - start));
        for (unsigned i = 0; i < list->n; i++) {
            if (fence_list_at(list, i).owner_hash == hash)
                return true;
        }
        start = end + 1;
    }
    return false;
}

static bool lists_lost_file(const struct fence_list *list, uint64_t file_id)
{
    for (unsigned i = 0; i < list->n && file_id != 0; i++) {
        uint64_t token = fence_list_at(list, i).token;
        if (token == FENCE_LOST || token == (FENCE_LOST | file_id))
            return true;
    }
    return false;
}

/* A change that lists its locks is refused only if one of them was broken; mount/effects.c checks
 * the converse.  Any other change is refused exactly if a lock of its session was broken after the
 * change began. */
static void break_check(struct world *w, const struct lock_command *c, const struct lock_result *r)
{
    const struct session_record *s = session_at(w->ledger, c->session_id);
    bool is_late = s != NULL && c->known_index != 0 && c->known_index < s->broken_index;
    struct fence_list list;
    if (fence_list_parse(c->fences, &list))
        is_late = r->code == LOCK_BROKEN &&
                  (lists_broken_owner(w->ledger, &list) || lists_lost_file(&list, r->file_id));
    if (!r->repeated && r->code == (is_late ? LOCK_OK : LOCK_BROKEN))
        world_fail(w, "change %llu of session %llu: %s, although %s of its locks was broken",
                   (unsigned long long)c->seq, (unsigned long long)c->session_id,
                   lock_code_name(r->code), is_late ? "one" : "none");
}

static void result_check(struct world *w, const struct lock_command *c, const struct lock_result *r)
{
    struct session_record *s = session_at(w->ledger, c->session_id);
    bool ok = r->code == LOCK_OK && !r->repeated;
    if (ok && (c->op == LOCK_OP_ACQUIRE || c->op == LOCK_OP_RENEW) && c->ttl_ms != 0 &&
        r->deadline_ns < r->stamp_ns + c->ttl_ms * MS)
        world_fail(w, "token %llu was asked for %llu ms, and ends earlier",
                   (unsigned long long)r->token, (unsigned long long)c->ttl_ms);
    if ((ok && c->op == LOCK_OP_WAIT) || (r->code == LOCK_WAITING && !r->repeated)) {
        struct session_record *lease = session_at(w->ledger, r->session_id);
        lease->deadline_ns = c->stamp_ns + lease->wait_ttl_ms * MS;
    }
    if (ok && c->op == LOCK_OP_SESSION_OPEN)
        session_opened(w, c, r);
    else if (r->code == LOCK_OK && c->op == LOCK_OP_SESSION_OPEN) /* A retry renews the session. */
        session_at(w->ledger, r->session_id)->deadline_ns = r->deadline_ns;
    else if (ok && c->op == LOCK_OP_SESSION_KEEPALIVE && s != NULL)
        s->deadline_ns = r->deadline_ns;
    else if (c->op != LOCK_OP_SESSION_KEEPALIVE && c->op != LOCK_OP_SESSION_CLOSE &&
             c->op != LOCK_OP_WAIT)
        request_check(w, c, r);
    if (ok && c->op == LOCK_OP_SESSION_OPEN && r->token != 0) {
        struct lock_command acquire = lock_opening_acquire(c);
        acquire.session_id = r->session_id;
        request_check(w, &acquire, r);
    }
}

/* ---- Effects ----------------------------------------------------------------------------- */

static void prolonged(struct world *w, const struct lock_effect *e)
{
    struct ledger *l = w->ledger;
    struct token_record *t = token_find(l, e->token);
    if (t == NULL || t->promised_ns == e->deadline_ns)
        return;
    t->promised_ns = e->deadline_ns;
    t->renewed_ns = l->last_stamp_ns;
    t->renewed_world_ns = world_now_ns(w);
}

static void trace(const struct world *w, const struct lock_effect *e, uint64_t stamp_ns)
{
    world_trace(
        w, "effect %u: code %u token %llu session %llu seq %llu %.*s %.*s, stamp %llu, ends %llu",
        e->type, e->code, (unsigned long long)e->token, (unsigned long long)e->session_id,
        (unsigned long long)e->seq, (int)e->path.size, (const char *)e->path.data,
        (int)e->owner.size, (const char *)e->owner.data, (unsigned long long)stamp_ns,
        (unsigned long long)e->deadline_ns);
}

static void effect_check(struct world *w,
                         const struct lock_table *t,
                         const struct lock_command *c,
                         const struct lock_effect *e,
                         uint64_t stamp_ns)
{
    struct ledger *l = w->ledger;
    trace(w, e, stamp_ns);
    if (e->type == LOCK_EFFECT_WAIT_READY)
        reported_grant_check(w, e);
    /* A request for a pool has several places and tokens.  client_pool.c checks its grants. */
    if (pool_has_member(e->path) && e->type != LOCK_EFFECT_ENDED) {
        if (e->type == LOCK_EFFECT_GRANTED)
            token_granted(w, e);
        if (e->type == LOCK_EFFECT_QUEUED && c->ticket != 0)
            wait_lease_used(w, c, e->session_id);
        return;
    }
    switch (e->type) {
    case LOCK_EFFECT_QUEUED:
        if (c->ticket != 0 && bytes_equal(c->owner, e->owner))
            ticket_queued(w, c, e->session_id);
        grant_order_on_queued(w, t, c, e);
        break;
    case LOCK_EFFECT_GRANTED:
        if (token_find(l, e->token) == NULL) { /* Otherwise the owner already has this hold. */
            token_granted(w, e);
            grant_order_check(w, t, c, e);
        }
        unconfirmed_grant_check(w, e);
        decided(w, e, LOCK_OK);
        break;
    case LOCK_EFFECT_REFUSED:
        refusal_check(w, c, e);
        decided(w, e, e->code);
        break;
    case LOCK_EFFECT_CONVERTED: /* The token may or may not change. */
        if (token_find(l, e->token) == NULL)
            token_upgraded(w, e);
        prolonged(w, e);
        break;
    case LOCK_EFFECT_RENAMED:
        token_moved(w, e);
        break;
    case LOCK_EFFECT_RENEWED:
        prolonged(w, e);
        break;
    case LOCK_EFFECT_ENDED:
        l->ended = e;
        token_ended(w, c, e, stamp_ns);
        break;
    case LOCK_EFFECT_SESSION_LAPSED:
        session_over(w, e, stamp_ns);
        break;
    case LOCK_EFFECT_SESSION_ENDED:
        if (c->op != LOCK_OP_SESSION_CLOSE || c->session_id != e->session_id)
            session_over(w, e, stamp_ns);
        break;
    default:
        break;
    }
}

static void tell_mounts(struct world *w,
                        const struct lock_table *t,
                        const struct lock_command *c,
                        const struct lock_effects *effects)
{
    const struct session_record *s = session_at(w->ledger, c->session_id);
    struct mount *sender = s != NULL ? s->mount : NULL;
    if (w->options.jobs) {
        for (unsigned i = 0; i < JOB_MOUNTS; i++)
            sim_jobs_on_command(world_job_mount(w, i), lock_level(t), c, effects,
                                world_job_mount(w, i) == sender);
        return;
    }
    for (const struct lock_effect *e = effects->list; e < w->ledger->effects_end; e++) {
        struct mount *m = world_mount_of(w, e->owner);
        bool is_named = c->token != 0 && (c->token == e->token || c->token == e->fencing_token) &&
                        (e->type != LOCK_EFFECT_ENDED || e->code == LOCK_RELEASED);
        if (m != NULL)
            mount_on_effect(m, w->ledger->index, e,
                            m != sender && (is_named || e->code == LOCK_BROKEN));
    }
    for (unsigned i = 0; i < w->n_clients && c->op == LOCK_OP_WRITE; i++) {
        struct mount *m = w->clients[i].mount;
        if (m != NULL && m != sender && effects->result.code == LOCK_OK)
            mount_on_file_changed(m, effects->result.token);
    }
    if (sender != NULL)
        mount_on_command(sender, t, w->ledger->index, c, effects);
}

/* The leaders' clocks drift by 3 000 ppm at most. */
static void time_check(struct world *w, uint64_t stamp_ns)
{
    struct ledger *l = w->ledger;
    if (stamp_ns < l->last_stamp_ns)
        world_fail(w, "cluster time runs back from %llu to %llu",
                   (unsigned long long)l->last_stamp_ns, (unsigned long long)stamp_ns);
    if (stamp_ns > w->now_ns + w->now_ns / 300 + TIME_SLACK_NS)
        world_fail(w, "cluster time is ahead of real time: %llu", (unsigned long long)stamp_ns);
    l->last_stamp_ns = stamp_ns;
}

/* A quota refuses only commands that create something, and only in a run that is short of memory. */
static void quota_check(struct world *w, const struct lock_command *c, const struct lock_result *r)
{
    if (r->code != LOCK_LIMIT || r->exceeded.user.size == 0)
        return;
    bool may_split = c->start != 0 && c->end != LOCK_RANGE_END;
    if (!w->options.quotas || c->op == LOCK_OP_RENEW || (c->op == LOCK_OP_RELEASE && !may_split))
        world_fail(w, "the quota on %s refuses command %u",
                   lock_resource_name(r->exceeded.resource), c->op);
    const struct session_record *s = session_at(w->ledger, c->session_id);
    if (s != NULL && s->mount != NULL)
        mount_on_quota_error(s->mount);
    w->n_quota_errors++;
}

void ledger_add(struct world *w,
                const struct lock_table *t,
                uint64_t index,
                const struct lock_command *command,
                const struct lock_effects *effects)
{
    w->ledger->index = index;
    time_check(w, command->stamp_ns);
    w->ledger->ended = NULL;
    w->ledger->effects_end = effects->n > 0 ? effects->list + effects->n : NULL;
    if (command->parent_id != 0)
        world_trace(w, "command %u: %.*s file %llu flags %x token %llu %.*s: %s", command->op,
                    (int)command->paths[0].size, (const char *)command->paths[0].data,
                    (unsigned long long)command->file_id, command->flags,
                    (unsigned long long)command->token, (int)command->owner.size,
                    (const char *)command->owner.data, lock_code_name(effects->result.code));
    for (size_t i = 0; i < effects->n; i++) {
        effect_check(w, t, command, &effects->list[i], command->stamp_ns);
        pool_check_grant(w, command->stamp_ns, effects, &effects->list[i]);
    }
    pool_check_waiters(w, t);
    if (command->op == LOCK_OP_RENAME || command->op == LOCK_OP_REMOVE)
        grant_order_follow_waiters(w, t);
    result_check(w, command, &effects->result);
    quota_check(w, command, &effects->result);
    if (lock_level(t) >= LOCK_LEVEL_PRECONDITIONS && command->known_index != 0)
        break_check(w, command, &effects->result);
    closed_blame(w, t, command, &effects->result);
    files_add(w, t, index, command, effects);
    tell_mounts(w, t, command, effects);
}
