#include "tests/model/fairness/oracle.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "raftstore/base/buf.h"

#define YIELD_TIMEOUT_NS UINT64_C(1500000000)
#define REVIEW_NS UINT64_C(500000000) /* The table may take this long to react to a change. */
#define AGE_YIELD_TIMEOUT_MAX_NS (YIELD_TIMEOUT_NS << 16)
#define CLAIMS_MAX               256
#define TREE_NAME                ".holdfast"

/* A hold, or a waiting request's claim on one of its paths. */
struct claim {
    char path[32], owner[48];
    uint64_t start, end, since_ns;
    uint32_t limit;
    bool exclusive;
    uint64_t token;           /* Holds only. */
    uint64_t session_id, seq; /* Waiters only, like the following fields. */
    uint64_t arrival;         /* The same for all claims of a request. */
    unsigned count;      /* How many locks of a pool the request needs; 0 if it needs all paths. */
    unsigned n_yields;   /* A lower bound: a yield is visible only if a request overtakes. */
    uint64_t last_token; /* The newest token when the latest yield became visible. */
    uint64_t yield_end_ns; /* A yield to a hold that has ended may last until then. */
    bool uses_age;         /* The request arrived at LOCK_LEVEL_PRECONDITIONS or later. */
    /* The shortest life of the ended holds to which the waiter may have yielded; 0 if none. */
    uint64_t shortest_ns;
    uint64_t first_grant_ns; /* The earliest grant of those holds. */
};

struct claims {
    struct claim list[CLAIMS_MAX]; /* Oldest first. */
    size_t n;
};

struct fairness {
    struct claims holds, waiters;
    struct claim granted; /* The latest waiter that was granted; it may have several paths. */
    uint32_t level;
    uint64_t now_ns, n_steps, last_token, longest_hold_ns, n_overtakings;
    uint64_t changed_ns;  /* When the holds or the waiters last changed. */
    uint64_t reviewed_ns; /* The first stamp at least REVIEW_NS after that; 0 until then. */
    uint64_t oldest_arrival, oldest_since_ns;
    char failure[256];
};

#define FOR_EACH(c, claims)                                                                        \
    for (struct claim *c = (claims)->list; c < (claims)->list + (claims)->n; c++)

static void fail(struct fairness *f, const char *rule, const struct claim *c)
{
    if (f->failure[0] == '\0')
        (void)snprintf(f->failure, sizeof f->failure, "%s (owner %.48s at %.32s, since %.3f s)",
                       rule, c->owner, c->path, (double)c->since_ns / 1e9);
}

static void set_names(struct claim *c, struct bytes path, struct bytes owner)
{
    assert(path.size < sizeof c->path && owner.size < sizeof c->owner);
    memcpy(c->path, path.data, path.size);
    memcpy(c->owner, owner.data, owner.size);
}

static struct claim claim_of(const struct fairness *f, const struct lock_effect *e)
{
    struct claim c = {
        .start = e->start,
        .end = e->end,
        .since_ns = f->now_ns,
        .limit = e->limit,
        .exclusive = e->mode == LOCK_EXCLUSIVE,
        .token = e->token,
        .session_id = e->session_id,
        .seq = e->seq,
        .arrival = f->n_steps,
        .uses_age = f->level >= LOCK_LEVEL_PRECONDITIONS,
    };
    set_names(&c, e->path, e->owner);
    return c;
}

static unsigned count_of(const struct lock_command *c)
{
    return c->count != 0 ? c->count : (c->flags & LOCK_F_ANY) != 0;
}

static void claims_add(struct claims *claims, const struct claim *c)
{
    assert(claims->n < CLAIMS_MAX);
    claims->list[claims->n++] = *c;
}

static void claims_remove(struct claims *claims, struct claim *c)
{
    memmove(c, c + 1, (size_t)(claims->list + --claims->n - c) * sizeof *c);
}

/* ---- Conflicts ---- */

static bool covers(const struct claim *tree, const struct claim *c)
{
    const char *name = strstr(tree->path, TREE_NAME);
    return name != NULL && strncmp(tree->path, c->path, (size_t)(name - tree->path)) == 0;
}

/* Two slots of a semaphore compete, although both may be held at once. */
static bool compete(const struct claim *a, const struct claim *b)
{
    if ((!a->exclusive && !b->exclusive) || strcmp(a->owner, b->owner) == 0)
        return false;
    return covers(a, b) || covers(b, a) ||
           (strcmp(a->path, b->path) == 0 && a->start <= b->end && b->start <= a->end);
}

static bool conflicts_with_holder(struct fairness *f, const struct claim *c)
{
    uint32_t n_slots = 1, limit = c->limit;
    FOR_EACH(h, &f->holds) {
        if (!compete(h, c))
            continue;
        limit = h->limit < limit ? h->limit : limit;
        if (++n_slots > limit)
            return true;
    }
    return false;
}

/* ---- Order ---- */

/* Return: the oldest hold that competes with any claim of the request, or NULL. */
static const struct claim *oldest_blocker(struct fairness *f, uint64_t arrival)
{
    FOR_EACH(h, &f->holds) {
        FOR_EACH(w, &f->waiters) {
            if (w->arrival == arrival && compete(h, w))
                return h;
        }
    }
    return NULL;
}

static uint64_t blocked_ns(const struct fairness *f, const struct claim *h, const struct claim *w)
{
    return f->now_ns - (h->since_ns > w->since_ns ? h->since_ns : w->since_ns);
}

/* Return a lower bound of the yield timeout after the first yield; UINT64_MAX if that cannot be over. */
static uint64_t second_yield_timeout_ns(const struct claim *w)
{
    if (!w->uses_age)
        return 2 * YIELD_TIMEOUT_NS;
    if (w->shortest_ns == 0)
        return UINT64_MAX;
    return 2 * w->shortest_ns < AGE_YIELD_TIMEOUT_MAX_NS ? 2 * w->shortest_ns
                                                         : AGE_YIELD_TIMEOUT_MAX_NS;
}

/* The yield timeout that the hold exhausted was at most the time for which it blocked the waiter. The
 * first yield ends with its hold. */
static void note_blocker_ended(struct fairness *f, const struct claim *h, const struct claim *w)
{
    uint64_t ns = blocked_ns(f, h, w), age_ns = f->now_ns - h->since_ns;
    FOR_EACH(same, &f->waiters) {
        if (same->arrival != w->arrival || ns < YIELD_TIMEOUT_NS)
            continue;
        if (ns >= second_yield_timeout_ns(same) &&
            same->yield_end_ns < f->now_ns + ns - YIELD_TIMEOUT_NS)
            same->yield_end_ns = f->now_ns + ns - YIELD_TIMEOUT_NS;
        if (same->shortest_ns == 0 || h->since_ns < same->first_grant_ns)
            same->first_grant_ns = h->since_ns;
        if (same->shortest_ns == 0 || age_ns < same->shortest_ns)
            same->shortest_ns = age_ns;
    }
}

static void check_overtaken(struct fairness *f, struct claim *w)
{
    const struct claim *h = oldest_blocker(f, w->arrival);
    f->n_overtakings++;
    if (f->now_ns < w->yield_end_ns && f->level >= LOCK_LEVEL_FAIRNESS)
        return;
    if (h == NULL || f->level < LOCK_LEVEL_FAIRNESS) {
        fail(f, "a waiter was overtaken although it was not stuck", w);
        return;
    }
    if (h->token > w->last_token) { /* The hold that caused the previous yield has ended. */
        w->n_yields++;
        w->last_token = f->last_token;
    }
    uint64_t ns = blocked_ns(f, h, w);
    if (w->n_yields == 1 ? ns < YIELD_TIMEOUT_NS
                         : ns >> (w->n_yields - 2) < second_yield_timeout_ns(w))
        fail(f, "a waiter was overtaken before its yield timeout ran out", w);
}

static void remove_waiter(struct fairness *f, const struct lock_effect *e)
{
    for (size_t i = f->waiters.n; i-- > 0;) {
        struct claim *w = &f->waiters.list[i];
        if (w->session_id != e->session_id || w->seq != e->seq)
            continue;
        if (e->type == LOCK_EFFECT_GRANTED)
            f->granted = *w;
        claims_remove(&f->waiters, w);
    }
}

static void on_granted(struct fairness *f, const struct lock_effect *e, unsigned count)
{
    struct claim c = claim_of(f, e);
    if (e->waited)
        remove_waiter(f, e);
    if (e->token <= f->last_token)
        return; /* A retry received the hold that its owner already has. */
    if (conflicts_with_holder(f, &c))
        fail(f, "a lock was granted although it conflicts with a holder", &c);
    unsigned n_held = 0, n_wanted = e->waited ? f->granted.count : count;
    FOR_EACH(h, &f->holds) {
        if (strcmp(h->owner, c.owner) == 0 && ++n_held == n_wanted)
            fail(f, "an owner holds too many locks of a pool", &c);
    }
    FOR_EACH(w, &f->waiters) {
        if ((!e->waited || w->arrival < f->granted.arrival) && compete(w, &c))
            check_overtaken(f, w);
    }
    f->last_token = e->token;
    claims_add(&f->holds, &c);
}

static void on_ended(struct fairness *f, const struct lock_effect *e)
{
    FOR_EACH(h, &f->holds) {
        if (h->token != e->token)
            continue;
        FOR_EACH(w, &f->waiters) {
            if (compete(h, w))
                note_blocker_ended(f, h, w);
        }
        claims_remove(&f->holds, h);
        return;
    }
}

/* ---- Progress ---- */

/* @claims: the `n` claims of one request. */
static void check_blocked_by_holder(struct fairness *f, const struct claim *claims, size_t n)
{
    size_t n_blocked = 0;
    for (size_t i = 0; i < n; i++)
        n_blocked += conflicts_with_holder(f, &claims[i]);
    if (n_blocked < (claims->count != 0 ? n - claims->count + 1 : 1))
        fail(f, "a request that conflicts with no holder is stuck behind waiters", claims);
}

static void check_refusal(struct fairness *f, const struct lock_command *c)
{
    struct claim claims[LOCK_POOL_MAX];
    for (unsigned i = 0; i < c->n_paths; i++) {
        claims[i] = (struct claim){
            .start = c->start,
            .end = c->end,
            .since_ns = f->now_ns,
            .limit = c->limit,
            .exclusive = c->mode == LOCK_EXCLUSIVE,
            .count = count_of(c),
        };
        set_names(&claims[i], c->paths[i], c->owner);
    }
    if (c->n_paths > 0)
        check_blocked_by_holder(f, claims, c->n_paths);
}

/* A waiter has sat out each of its earlier yield timeout periods, so the current one exceeds its waiting
 * time by at most YIELD_TIMEOUT_NS, unless the age of a hold has raised it. */
static void
check_progress(struct fairness *f, const struct lock_command *c, const struct lock_result *result)
{
    if (f->reviewed_ns == 0 && f->now_ns >= f->changed_ns + REVIEW_NS)
        f->reviewed_ns = f->now_ns;
    if (f->reviewed_ns == 0 || f->level < LOCK_LEVEL_FAIRNESS)
        return;
    uint64_t yield_timeout_ns = f->reviewed_ns - f->waiters.list[0].since_ns + YIELD_TIMEOUT_NS;
    FOR_EACH(w, &f->waiters) {
        uint64_t age_ns = w->shortest_ns != 0 ? f->reviewed_ns - w->first_grant_ns : 0;
        if (f->level >= LOCK_LEVEL_PRECONDITIONS && yield_timeout_ns < 4 * age_ns)
            yield_timeout_ns = 4 * age_ns;
    }
    if (f->now_ns < f->reviewed_ns + yield_timeout_ns + REVIEW_NS)
        return;
    if (result->code == LOCK_CONFLICT && !result->repeated)
        check_refusal(f, c);
    const struct claim *first = f->waiters.list, *end = first + f->waiters.n;
    for (const struct claim *w = first + 1; w <= end; w++) {
        if (w < end && w->arrival == first->arrival)
            continue;
        check_blocked_by_holder(f, first, (size_t)(w - first));
        first = w;
    }
}

/* ---- Starvation ---- */

/* The waiter may be yielding when it becomes the oldest, then yields once for each yield timeout that a
 * hold can outlast, and then the holders drain.  Each of these rounds lasts at most one hold time
 * plus its minimum yield. */
static void check_starvation(struct fairness *f)
{
    const struct claim *oldest = &f->waiters.list[0];
    if (oldest->arrival != f->oldest_arrival) {
        f->oldest_arrival = oldest->arrival;
        f->oldest_since_ns = f->now_ns;
    }
    uint64_t bound_ns = 2 * f->longest_hold_ns;
    for (uint64_t ns = YIELD_TIMEOUT_NS; ns <= f->longest_hold_ns; ns *= 2) {
        if (!oldest->uses_age || ns >= second_yield_timeout_ns(oldest))
            bound_ns += f->longest_hold_ns + ns - YIELD_TIMEOUT_NS;
    }
    if (f->now_ns - f->oldest_since_ns > bound_ns)
        fail(f, "the oldest waiter starves", oldest);
}

static void note_change(struct fairness *f)
{
    f->changed_ns = f->now_ns;
    f->reviewed_ns = 0;
}

static void apply(struct fairness *f, const struct lock_effect *e, unsigned count)
{
    if (e->type == LOCK_EFFECT_GRANTED) {
        on_granted(f, e, count);
    } else if (e->type == LOCK_EFFECT_ENDED) {
        on_ended(f, e);
    } else if (e->type == LOCK_EFFECT_REFUSED) {
        remove_waiter(f, e);
    } else if (e->type == LOCK_EFFECT_QUEUED) {
        struct claim c = claim_of(f, e);
        c.count = count;
        c.uses_age &= count < 2;
        claims_add(&f->waiters, &c);
    } else {
        return;
    }
    note_change(f);
}

const char *fairness_check(struct fairness *f,
                           const struct lock_command *command,
                           const struct lock_effects *effects)
{
    f->failure[0] = '\0';
    f->n_steps++;
    f->now_ns = command->stamp_ns;
    if (command->op == LOCK_OP_LEVEL && command->level > f->level) {
        f->level = command->level;
        note_change(f);
    }
    if (f->holds.n > 0 && f->now_ns - f->holds.list[0].since_ns > f->longest_hold_ns)
        f->longest_hold_ns = f->now_ns - f->holds.list[0].since_ns;
    for (size_t i = 0; i < effects->n; i++)
        apply(f, &effects->list[i], count_of(command));
    if (f->waiters.n > 0) {
        check_progress(f, command, &effects->result);
        check_starvation(f);
    }
    return f->failure[0] != '\0' ? f->failure : NULL;
}

struct fairness *fairness_new(void)
{
    return xcalloc(1, sizeof(struct fairness));
}

void fairness_free(struct fairness *f)
{
    free(f);
}

uint64_t fairness_overtakings(const struct fairness *f)
{
    return f->n_overtakings;
}
