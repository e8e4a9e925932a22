/* Checks the results and effects of each log entry when it is first applied.
 *
 * Tokens increase.  No lease or session expires before its latest deadline.  A request executes
 * once, and a retry gets the same result.  Waiters are served in order; from LOCK_LEVEL_FAIRNESS
 * on, a request may overtake a waiter that one hold has blocked for long.  Cluster time neither
 * decreases nor runs ahead of real time. */
#include "tests/sim/sim.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "raftstore/base/fence_list.h"
#include "raftstore/lock/view.h"

#define SESSION_COUNT_MASK ((UINT64_C(1) << 40) - 1) /* Above it is the client's salt. */
#define TIME_SLACK_NS      (1 * MS)
#define PATIENCE_NS        (1500 * MS)
#define AGE_MAX_NS         (PATIENCE_NS << 15) /* An older hold raises the patience no further. */

/* A request of a session, by its number. */
struct told {
    bool executed;
    enum lock_code code;
    uint64_t token;
    uint64_t place;          /* In the order in which requests began to wait; 0 = not queued. */
    bool known;              /* Its owner already held this lock when it began to wait. */
    unsigned n_yields;       /* A lower bound: a yield is visible only if a request overtakes. */
    uint64_t yield_token;    /* The newest token when the latest yield became visible. */
    uint64_t path_sum;       /* check_hash() of the path at which it was last seen waiting. */
    uint64_t yield_until_ns; /* The latest end of a minimum yield that began at an earlier path. */
    /* The request has waited at a single path, and only from LOCK_LEVEL_PRECONDITIONS on. */
    bool checks_age;
    bool confirms; /* Its grant from the queue lasts no longer than its session. */
};

struct session_record {
    uint64_t id; /* 0 = no session has this number. */
    uint64_t deadline_ns;
    uint64_t wait_ttl_ms;  /* 0 unless it is a wait lease. */
    struct mount *mount;   /* NULL if another kind of client has opened it. */
    uint64_t broken_index; /* Where another client last ended one of its session holds. */
    uint64_t lapsed_index; /* Where it last expired. */
    struct told *told;
    size_t n_told;
};

struct departure {
    uint64_t path_sum; /* check_hash() of the path that a hold has left. */
    uint64_t stamp_ns;
};

struct token_record {
    uint64_t token;
    uint64_t promised_ns;         /* Latest deadline in the log; 0 = bound to a session. */
    uint64_t renewed_ns;          /* Stamp at which that deadline was set. */
    uint64_t renewed_world_ns;    /* The same in world time, which also runs without a leader. */
    uint64_t acked_ns;            /* Highest one acknowledged to a client; 0 = none. */
    uint64_t ended_ns;            /* Stamp at which it ended; 0 = not. */
    uint64_t upgraded_ns;         /* Stamp at which an upgrade replaced the token; 0 if none has. */
    uint64_t taken_index;         /* Log index at which another client broke or released it. */
    uint64_t owner_sum;           /* check_hash() of its owner. */
    uint64_t path_sum;            /* check_hash() of the lock's current path. */
    struct departure *departures; /* Its renames, oldest first. */
    size_t n_departures, n_departures_alloc;
    uint64_t granted_index;
    uint64_t granted_ns, start, end; /* As granted, like `exclusive`. */
    bool exclusive;
    bool expired;
    bool was_renamed;
    bool is_of_pool;
    bool has_parts; /* An fcntl lock, which can be released in part. */
};

struct ledger {
    uint64_t index; /* The log index being checked. */
    uint64_t last_token, last_stamp_ns, last_place;
    struct token_record *tokens; /* Increasing tokens. */
    size_t n_tokens, n_tokens_alloc;
    struct session_record *sessions; /* By their count. */
    size_t n_sessions;
    const struct lock_effect *ended;       /* The last hold that the current command ended. */
    const struct lock_effect *effects_end; /* The end of the current command's effects. */
    struct buf robbed; /* Owners whose holds other clients ended, one per line. */
};

struct ledger *ledger_new(void)
{
    return xcalloc(1, sizeof(struct ledger));
}

void ledger_free(struct ledger *l)
{
    for (size_t i = 0; i < l->n_sessions; i++)
        free(l->sessions[i].told);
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

static struct told *told_at(struct ledger *l, uint64_t session_id, uint64_t seq)
{
    struct session_record *s = session_at(l, session_id);
    if (s == NULL || seq == 0)
        return NULL;
    if (seq >= s->n_told) {
        size_t n = (size_t)seq * 2 + 16;
        s->told = xrealloc(s->told, n * sizeof *s->told);
        memset(s->told + s->n_told, 0, (n - s->n_told) * sizeof *s->told);
        s->n_told = n;
    }
    return &s->told[seq];
}

/* Record the outcome of a queued request. */
static void decided(struct world *w, const struct lock_effect *e, enum lock_code code)
{
    struct told *t = e->waited ? told_at(w->ledger, e->session_id, e->seq) : NULL;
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
    struct told *t = told_at(w->ledger, session_id, c->ticket);
    if (t->code == LOCK_QUEUED)
        world_fail(w, "ticket %llu is queued twice", (unsigned long long)c->ticket);
    *t = (struct told){.code = LOCK_QUEUED, .confirms = true};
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
    const struct told *t = e->waited ? told_at(w->ledger, e->session_id, e->seq) : NULL;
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
static bool is_told_again(struct ledger *l,
                          const struct lock_command *c,
                          const struct told *t,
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
    struct told *t = told_at(w->ledger, c->session_id, c->seq);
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
    } else if (!t->executed || !is_told_again(w->ledger, c, t, r)) {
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

/* ---- First come, first served ------------------------------------------------------------ */

struct line {
    struct world *world;
    const struct lock_effect *granted;
    uint64_t place; /* The queue position of the granted request. */
    bool known;     /* The owner already held this lock, so it may overtake to avoid a deadlock. */
    const struct lock_table *table;
    uint64_t path_sum; /* check_hash() of the path whose waiters are visited. */
    bool at_tree;      /* The visited waiters are those for the tree lock. */
};

static bool visit_own(void *arg, const struct lock_hold_view *h)
{
    struct line *l = arg;
    l->known = h->token != l->granted->token && bytes_equal(h->owner, l->granted->owner);
    return !l->known;
}

/* The table shows the state after the command, which may have ended the hold after the grant. */
static bool existed_at_grant(const struct line *l, const struct token_record *h)
{
    struct lock_hold_view view;
    struct bytes path;
    for (const struct lock_effect *e = l->granted; e < l->world->ledger->effects_end; e++) {
        if ((e->type == LOCK_EFFECT_ENDED && e->token == h->token) ||
            (e->type == LOCK_EFFECT_CONVERTED && h->ended_ns == 0 &&
             check_hash(e->owner) == h->owner_sum))
            return true;
    }
    return lock_find_token(l->table, h->token, &view, &path);
}

static bool conflicts(const struct line *l,
                      const struct token_record *h,
                      const struct lock_waiter_view *v,
                      uint64_t path_sum)
{
    bool overlaps = l->at_tree || h->path_sum == check_hash(bytes_str(LOCK_COMPONENT_RESERVED)) ||
                    (h->path_sum == path_sum && h->start <= v->end && v->start <= h->end);
    return overlaps && h->owner_sum != check_hash(v->owner) &&
           (h->exclusive || v->mode == LOCK_EXCLUSIVE);
}

/* Return when a hold stopped blocking a waiter at this path: it ended, was upgraded or was renamed.
 * Return 0 if it never blocked the waiter there, and UINT64_MAX if it still does. */
static uint64_t blocked_until(const struct line *l,
                              const struct token_record *h,
                              const struct lock_waiter_view *v,
                              uint64_t path_sum)
{
    uint64_t until_ns = h->ended_ns != 0      ? h->ended_ns
                        : h->upgraded_ns != 0 ? h->upgraded_ns
                                              : UINT64_MAX;
    if (conflicts(l, h, v, path_sum))
        return until_ns;
    for (size_t i = h->n_departures; i > 0; i--) {
        const struct departure *d = &h->departures[i - 1];
        if (d->path_sum == path_sum && conflicts(l, h, v, h->path_sum))
            return until_ns < d->stamp_ns ? until_ns : d->stamp_ns;
    }
    return 0;
}

/* Return a lower bound of the waiter's patience after its first yield: twice the lowest age at
 * which a hold that can have caused the yield stopped blocking it. */
static uint64_t
second_patience_ns(const struct line *l, const struct lock_waiter_view *v, const struct told *t)
{
    const struct ledger *ledger = l->world->ledger;
    uint64_t shortest_ns = t->checks_age ? AGE_MAX_NS : PATIENCE_NS;
    for (const struct token_record *h = ledger->tokens; h < ledger->tokens + ledger->n_tokens;
         h++) {
        uint64_t since_ns = h->granted_ns > v->since_ns ? h->granted_ns : v->since_ns;
        uint64_t until_ns = blocked_until(l, h, v, t->path_sum);
        if (until_ns < since_ns + PATIENCE_NS)
            continue;
        /* The ledger does not know when a partial release or a downgrade ended the conflict. */
        if (h->has_parts || v->mode == LOCK_SHARED)
            until_ns = since_ns + PATIENCE_NS;
        if (until_ns - h->granted_ns < shortest_ns)
            shortest_ns = until_ns - h->granted_ns;
    }
    return 2 * shortest_ns;
}

/* A yield may outlast its blocker by as long as that hold blocked the waiter beyond PATIENCE_NS.
 * @has_left: the waiter has just moved away with its file, so the holds there stop blocking it. */
static uint64_t minimum_yield_end(const struct line *l,
                                  const struct lock_waiter_view *v,
                                  const struct told *t,
                                  bool has_left)
{
    const struct ledger *ledger = l->world->ledger;
    uint64_t end_ns = t->yield_until_ns;
    for (const struct token_record *h = ledger->tokens; h < ledger->tokens + ledger->n_tokens;
         h++) {
        uint64_t since_ns = h->granted_ns > v->since_ns ? h->granted_ns : v->since_ns;
        uint64_t until_ns = blocked_until(l, h, v, t->path_sum);
        if (until_ns == UINT64_MAX)
            until_ns = has_left ? ledger->last_stamp_ns : 0;
        if (until_ns > since_ns + PATIENCE_NS && 2 * until_ns - since_ns - PATIENCE_NS > end_ns)
            end_ns = 2 * until_ns - since_ns - PATIENCE_NS;
    }
    return end_ns;
}

/* Record that the waiter is at the path of `l`. */
static bool follow_waiter(void *arg, const struct lock_waiter_view *v)
{
    const struct line *l = arg;
    struct told *t = told_at(l->world->ledger, v->session_id, v->seq);
    if (t != NULL && t->path_sum != l->path_sum) {
        t->yield_until_ns = minimum_yield_end(l, v, t, true);
        t->path_sum = l->path_sum;
        t->checks_age = false;
    }
    return true;
}

static bool follow_waiters(void *arg, const struct lock_node_view *node)
{
    struct line *l = arg;
    if (node->type == LOCK_NODE_LOCK && node->n_waiters > 0) {
        l->path_sum = check_hash(node->path);
        lock_node_waiters(l->table, node, follow_waiter, l);
    }
    return true;
}

/* Return: the oldest hold that conflicted with the waiter at the time of the grant, or NULL. */
static const struct token_record *oldest_blocker(const struct line *l,
                                                 const struct lock_waiter_view *v)
{
    const struct ledger *ledger = l->world->ledger;
    for (const struct token_record *h = ledger->tokens; h->token < l->granted->token; h++) {
        if (conflicts(l, h, v, l->path_sum) && existed_at_grant(l, h))
            return h;
    }
    return NULL;
}

/* One hold must have blocked the waiter for its patience, which grows with each yield. */
static bool may_overtake(struct line *l, const struct lock_waiter_view *v, struct told *t)
{
    const struct token_record *h = oldest_blocker(l, v);
    if (lock_level(l->table) < LOCK_LEVEL_FAIRNESS)
        return false;
    l->world->n_overtakings++;
    (void)follow_waiter(l, v);
    if (l->world->ledger->last_stamp_ns < minimum_yield_end(l, v, t, false))
        return true;
    if (h == NULL)
        return false;
    if (h->token > t->yield_token) { /* The hold that caused the previous yield has ended. */
        t->n_yields++;
        t->yield_token = l->granted->token - 1;
    }
    uint64_t since_ns = h->granted_ns > v->since_ns ? h->granted_ns : v->since_ns;
    uint64_t patience_ns =
        t->n_yields == 1 ? PATIENCE_NS : second_patience_ns(l, v, t) << (t->n_yields - 2);
    return l->world->ledger->last_stamp_ns - since_ns >= patience_ns;
}

/* Return true if the command moved the waiter to this path, with its file, only after the grant. */
static bool arrived_later(const struct line *l, const struct told *t)
{
    for (const struct lock_effect *e = l->granted; e < l->world->ledger->effects_end; e++) {
        if (e->type == LOCK_EFFECT_FILE && bytes_equal(e->path, l->granted->path))
            return t->path_sum != l->path_sum;
    }
    return false;
}

static bool visit_waiter(void *arg, const struct lock_waiter_view *v)
{
    struct line *l = arg;
    const struct lock_effect *e = l->granted;
    struct told *t = told_at(l->world->ledger, v->session_id, v->seq);
    if (t != NULL && t->place != 0 && t->place < l->place && v->start <= e->end &&
        e->start <= v->end && !bytes_equal(v->owner, e->owner) &&
        (v->mode == LOCK_EXCLUSIVE || e->mode == LOCK_EXCLUSIVE) && !arrived_later(l, t) &&
        !may_overtake(l, v, t)) {
        world_fail(l->world,
                   "token %llu is granted before request %llu of session %llu, which came earlier",
                   (unsigned long long)e->token, (unsigned long long)v->seq,
                   (unsigned long long)v->session_id);
        return false;
    }
    return true;
}

/* Return true if the owner had another hold at the path when the effect occurred. */
static bool owner_holds(struct world *w, const struct lock_table *t, const struct lock_effect *e)
{
    struct line l = {.world = w, .granted = e};
    struct lock_node_view node = lock_lookup(t, e->path);
    for (const struct lock_effect *later = e; later < w->ledger->effects_end; later++) {
        if ((later->type == LOCK_EFFECT_ENDED || later->type == LOCK_EFFECT_RENAMED) &&
            later->token < e->token && bytes_equal(later->owner, e->owner) &&
            bytes_equal(later->path, e->path))
            return true;
    }
    if (node.type == LOCK_NODE_LOCK)
        lock_node_holds(t, &node, visit_own, &l);
    return l.known;
}

/* A request may go first if the tree has waiters and the caller holds another lock in it.  From
 * LOCK_LEVEL_FAIRNESS on, this applies only to requests that cannot wait. */
static bool may_be_nested(const struct lock_table *t, const struct lock_command *c)
{
    return ((c->wait_ms == 0 && c->wait_ttl_ms == 0) || lock_level(t) < LOCK_LEVEL_FAIRNESS) &&
           lock_lookup(t, bytes_str(LOCK_COMPONENT_RESERVED)).n_waiters > 0;
}

static void turn_check(struct world *w,
                       const struct lock_table *t,
                       const struct lock_command *c,
                       const struct lock_effect *e)
{
    const struct told *told = told_at(w->ledger, e->session_id, e->seq);
    /* A POSIX lock replaces adjacent locks of its owner. */
    const struct lock_effect *ended = w->ledger->ended;
    bool grows = ended != NULL && bytes_equal(ended->owner, e->owner);
    bool waited = e->waited && told != NULL;
    /* A lock also replaces its holder's lease atomically, ahead of any waiter, and vice versa. */
    bool follows =
        ended != NULL && ((c->flags & LOCK_F_LEAVE) != 0
                              ? ended->token == c->token
                              : c->op == LOCK_OP_ACQUIRE && bytes_equal(ended->owner, c->held_by));
    struct line l = {
        .world = w,
        .granted = e,
        .place = waited ? told->place : UINT64_MAX,
        .table = t,
        .path_sum = check_hash(e->path),
        .at_tree = lock_name_is_tree(e->path),
    };
    if (grows || follows || (waited ? told->known : may_be_nested(t, c)) || owner_holds(w, t, e))
        return;
    struct lock_node_view node = lock_lookup(t, e->path);
    if (node.type == LOCK_NODE_LOCK)
        lock_node_waiters(t, &node, visit_waiter, &l);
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
    struct told *told;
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
        told = told_at(l, e->session_id, e->seq);
        if (told != NULL) {
            told->checks_age = told->place == 0 && lock_level(t) >= LOCK_LEVEL_PRECONDITIONS;
            told->place = ++l->last_place;
            told->path_sum = check_hash(e->path);
            told->known = owner_holds(w, t, e) || may_be_nested(t, c);
        }
        break;
    case LOCK_EFFECT_GRANTED:
        if (token_find(l, e->token) == NULL) { /* Otherwise the owner already has this hold. */
            token_granted(w, e);
            turn_check(w, t, c, e);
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
            sim_jobs_on_command(world_job_mount(w, i), effects, world_job_mount(w, i) == sender);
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
        lock_list_prefix(t, bytes_str(""), bytes_str(""), follow_waiters, NULL,
                         &(struct line){.world = w, .table = t});
    result_check(w, command, &effects->result);
    quota_check(w, command, &effects->result);
    if (lock_level(t) >= LOCK_LEVEL_PRECONDITIONS && command->known_index != 0)
        break_check(w, command, &effects->result);
    closed_blame(w, t, command, &effects->result);
    files_add(w, t, index, command, effects);
    tell_mounts(w, t, command, effects);
}
