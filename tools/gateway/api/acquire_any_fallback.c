/* POST /locks/acquire-any for clusters below feature level 5, whose lock table has no pools.
 *
 *     QUERYING  Read every lock: does the owner hold one, and which may be free?  Then TRYING.
 *     TRYING    Try one lock at a time.  On a grant, CHECKING.  If all fail, WAITING or 409.
 *     WAITING   Queue for all locks.  On the first grant, LEAVING.  On timeout, QUERYING.
 *     LEAVING   Cancel the other queued commands.  Then CHECKING.
 *     CHECKING  If the owner has an older hold in the pool, acquire that and release the new
 *               one.  Otherwise 200, after RENEWING if the lease is short.
 *     RENEWING  Extend the short lease to the requested ttl.  Then 200.
 *
 * A request can be abandoned in any phase, as in acquire.c.
 *
 * Locks are tried one at a time, because concurrent attempts could all succeed and make the pool
 * appear full to other clients.  Several queued commands can still be granted together.  All but
 * one grant are then undone under the conditions described in acquire.c.
 *
 * An owner that already holds a lock of the pool gets that lock, so a request is safe to retry.  A
 * retry can overlap the original request, possibly on another gateway, so each request checks the
 * pool again after its grant.  Fencing tokens identify the oldest hold, and all of the owner's
 * requests agree on it: a request with a later grant starts its check after the older hold exists.
 *
 * A hold granted to two requests cannot be undone, because neither knows what the other has
 * reported.  If two requests wait and several locks become free together, all but one of those
 * locks would leak.  Waiting requests therefore ask for a short lease and extend it after choosing
 * a lock.  Three concurrent requests that do not wait can also leak a lock until its lease expires,
 * but that is too rare to justify a second command on every request. */
#include "raftstore/client/session_retry.h"
#include "raftstore/wire/codes.h"
#include "raftstore/wire/pack.h"
#include "tools/gateway/api/acquire.h"
#include "tools/gateway/api/conflict.h"
#include "tools/gateway/api/lock_query.h"
#include "tools/gateway/api/request_body.h"
#include "tools/gateway/codec/json_write.h"

#include <errno.h>
#include <stdlib.h>

/* Maximum checks for an older hold.  The check repeats if that hold ends meanwhile. */
#define CHECKED_MAX 3u
#define BRIEF_MS    UINT64_C(10000) /* Lease for queued commands: long enough to choose a lock. */

enum any_phase { LOOKING, TRYING, WAITING, LEAVING, CHECKING, RENEWING };

/* One lock of the pool. */
struct candidate {
    struct acquire_any *of;
    struct buf path;
    uint64_t handle; /* Identifies the command for client_cancel(). */
    bool under_way;
    uint64_t own_token;          /* Token of the owner's hold at the last query, or 0. */
    bool is_taken;               /* Another owner had a conflicting hold at the last query. */
    struct buf holder;           /* Conflicting owner; empty if unknown. */
    uint64_t holder_deadline_ns; /* 0 if the conflicting hold has no known deadline. */
    struct buf blocker;          /* Path of the conflicting lock, if it is a different one. */
};

struct acquire_any {
    struct gateway *gw;
    struct call *call; /* NULL once abandoned or responded to. */
    TAILQ_ENTRY(acquire_any) link;
    struct boot_timer give_up; /* Fires if the cluster's response is overdue. */
    uint64_t wait_end_ns;      /* 0 if the request does not wait. */
    struct buf owner;
    struct acquire_terms terms;
    struct buf note; /* Storage for terms.note. */
    enum any_phase phase;
    bool has_waited;      /* The wait is over; do not queue again. */
    unsigned n_asked;     /* Number of times the operation has started. */
    unsigned n_checked;   /* Number of checks for older holds. */
    unsigned n_under_way; /* Queries or commands in flight. */
    unsigned next;        /* Index of the next candidate to try. */
    /* The grant that has not yet been reported to the client. */
    struct candidate *granted; /* NULL if there is no grant. */
    uint64_t token, deadline_boot_ns;
    bool is_brief;   /* The grant has a short lease, to be extended before responding. */
    unsigned n_open; /* Eligible candidates: only the first if the owner holds it, otherwise all. */
    unsigned n;
    struct candidate candidates[];
};

static void look(struct acquire_any *a);
static void begin(struct acquire_any *a);
static void check(struct acquire_any *a);

/* ---- Request lifetime -------------------------------------------------------------------- */

static struct call *take_call(struct acquire_any *a)
{
    struct call *call = a->call;
    a->call = NULL;
    a->gw->metrics->waiting -= a->wait_end_ns != 0;
    boot_timer_stop(&a->gw->timers, &a->give_up);
    return call;
}

static void free_if_over(struct acquire_any *a)
{
    if (a->call != NULL || a->n_under_way > 0)
        return;
    TAILQ_REMOVE(&a->gw->any_acquires, a, link);
    for (unsigned i = 0; i < a->n; i++) {
        buf_deinit(&a->candidates[i].path);
        buf_deinit(&a->candidates[i].holder);
        buf_deinit(&a->candidates[i].blocker);
    }
    buf_deinit(&a->owner);
    buf_deinit(&a->note);
    free(a);
}

/* Cancel all queued commands. */
static void cancel_all(struct acquire_any *a)
{
    for (unsigned i = 0; i < a->n; i++)
        if (a->candidates[i].under_way)
            client_cancel(a->gw->client, a->candidates[i].handle);
}

/* Undo any unreported grant and let commands in flight finish without the HTTP request; their
 * grants are undone too.  Frees `a` now or when the last command completes. */
static void abandon(struct acquire_any *a)
{
    a->gw->n_commands += a->n_under_way;
    if (a->granted != NULL)
        acquire_undo(a->gw, buf_bytes(&a->granted->path), a->token);
    a->granted = NULL;
    if (a->phase == TRYING || a->phase == WAITING)
        cancel_all(a);
    free_if_over(a);
}

static void on_gone(struct call *call)
{
    struct acquire_any *a = call->op;
    (void)take_call(a);
    abandon(a);
}

static void fail(struct acquire_any *a, int status)
{
    call_problem_status(take_call(a), status);
    abandon(a);
}

void acquire_any_stop_all(struct gateway *gw)
{
    struct acquire_any *a, *next;
    TAILQ_FOREACH_SAFE(a, &gw->any_acquires, link, next)
    {
        if (a->call == NULL || a->wait_end_ns == 0 || a->granted != NULL)
            continue;
        call_problem(take_call(a), &PROBLEM_STOPPING,
                     "this gateway stops; the request does not wait any more: ask another one");
        abandon(a);
    }
}

/* ---- Responses --------------------------------------------------------------------------- */

static void answer_granted(struct acquire_any *a)
{
    struct bytes lock_id = buf_bytes(&a->granted->path);
    struct buf o = json_begin();
    json_add_bool(&o, "lock_acquired", true);
    (void)json_add_bytes(&o, "lock_id", lock_id);
    json_add_u64(&o, "token", a->token);
    if (add_validity(&o, a->call, a->deadline_boot_ns)) {
        grants_add(&a->gw->grants, lock_id, buf_bytes(&a->owner), a->token);
        a->granted = NULL; /* The client now owns the hold, so abandon() must not undo it. */
        call_answer_json(take_call(a), 200, &o);
    } else {
        buf_deinit(&o);
        answer_too_late(take_call(a));
    }
    abandon(a);
}

/* Finish when the check for an older hold cannot be completed: report a grant with a full lease,
 * otherwise fail. */
static void end_unchecked(struct acquire_any *a, int status)
{
    if (a->granted != NULL && !a->is_brief)
        answer_granted(a);
    else
        fail(a, status);
}

static void on_give_up(struct boot_timer *t)
{
    end_unchecked(t->arg, -ETIMEDOUT);
}

/* Return the candidate whose conflicting hold expires first, so that the client knows when to
 * retry.  Holds with no deadline rank last. */
static const struct candidate *soonest(const struct acquire_any *a)
{
    const struct candidate *best = &a->candidates[0];
    for (unsigned i = 1; i < a->n_open; i++) {
        const struct candidate *c = &a->candidates[i];
        bool sooner =
            c->holder_deadline_ns != 0 &&
            (best->holder_deadline_ns == 0 || c->holder_deadline_ns < best->holder_deadline_ns);
        if (sooner || (best->holder.size == 0 && c->holder.size > 0))
            best = c;
    }
    return best;
}

static void answer_taken(struct acquire_any *a)
{
    const struct candidate *c = soonest(a);
    const struct taken taken = {
        .lock_id = buf_bytes(&c->path),
        .holder = buf_bytes(&c->holder),
        .holder_deadline_ns = c->holder_deadline_ns,
        .blocker = buf_bytes(&c->blocker),
        .names_lock = true,
    };
    taken_answer(take_call(a), &taken);
    abandon(a);
}

/* Record a candidate's conflicting holder.  `blocker` is the conflicting lock if it is a different
 * one, otherwise empty. */
static void
note_holder(struct candidate *c, struct bytes owner, uint64_t deadline_ns, struct bytes blocker)
{
    buf_set(&c->holder, owner);
    buf_set(&c->blocker, blocker);
    c->holder_deadline_ns = deadline_ns;
}

/* ---- Sending commands -------------------------------------------------------------------- */

static void give_up_after(struct acquire_any *a, uint64_t ms)
{
    boot_timer_set(&a->gw->timers, &a->give_up, clock_boot_ns(clock_system()) + ms * NS_PER_MS);
}

static void on_result(void *arg, const struct client_result *r);

/* Return true if queued commands use a shorter lease than the client requested. */
static bool waits_for_brief(const struct acquire_any *a)
{
    return a->n_open > 1 && a->terms.ttl_ms > BRIEF_MS;
}

/* Send the acquire command for one candidate.  Returns the result of client_command(). */
static int ask(struct candidate *c, uint64_t wait_ms)
{
    struct acquire_any *a = c->of;
    struct acquire_terms terms = a->terms;
    if (wait_ms > 0 && waits_for_brief(a))
        terms.ttl_ms = BRIEF_MS;
    int rv = acquire_send(a->call, &c->path, 1, buf_bytes(&a->owner), &terms, wait_ms, on_result, c,
                          &c->handle);
    c->under_way = rv == 0;
    a->n_under_way += rv == 0;
    return rv;
}

static void wait_for_all(struct acquire_any *a, uint64_t wait_ms)
{
    a->phase = WAITING;
    a->has_waited = true;
    give_up_after(a, wait_ms + a->gw->options->timeout_ms);
    for (unsigned i = 0; i < a->n_open; i++) {
        int rv = ask(&a->candidates[i], wait_ms);
        if (rv < 0) {
            fail(a, rv);
            return;
        }
    }
}

/* Try the next lock that may be free.  If none is left, wait for all of them or respond with 409.
 */
static void try_next(struct acquire_any *a)
{
    a->phase = TRYING;
    while (a->next < a->n_open && a->candidates[a->next].is_taken)
        a->next++;
    if (a->next < a->n_open) {
        int rv = ask(&a->candidates[a->next++], 0);
        if (rv < 0)
            fail(a, rv);
        return;
    }
    uint64_t wait_ms = a->has_waited ? 0 : wait_left_ms(a->wait_end_ns);
    if (wait_ms > 0)
        wait_for_all(a, wait_ms);
    else
        answer_taken(a);
}

/* ---- Grants ------------------------------------------------------------------------------ */

/* Record a grant.  If there are now two, keep the older one and undo the other. */
static void keep(struct candidate *c, const struct client_result *r)
{
    struct acquire_any *a = c->of;
    if (a->granted != NULL && a->token < r->result->token) {
        acquire_undo(a->gw, buf_bytes(&c->path), r->result->token);
        return;
    }
    if (a->granted != NULL)
        acquire_undo(a->gw, buf_bytes(&a->granted->path), a->token);
    a->granted = c;
    a->token = r->result->token;
    a->deadline_boot_ns = r->deadline_boot_ns;
    a->is_brief = a->phase != TRYING && waits_for_brief(a);
}

/* Finish with the chosen grant, first extending its lease if it is short. */
static void settle(struct acquire_any *a)
{
    if (!a->is_brief) {
        answer_granted(a);
        return;
    }
    a->phase = RENEWING;
    give_up_after(a, a->gw->options->timeout_ms);
    int rv = ask(a->granted, 0);
    if (rv < 0)
        fail(a, rv);
}

static void on_renewed(struct acquire_any *a, const struct client_result *r)
{
    const uint64_t token = a->token;
    if (r->status < 0) {
        fail(a, r->status);
        /* The short lease expired and another owner has the lock. */
    } else if (r->result->code != WIRE_CODE_OK) {
        boot_timer_stop(&a->gw->timers, &a->give_up);
        a->granted = NULL;
        if (a->n_asked < CLIENT_ATTEMPTS_MAX)
            begin(a);
        else
            look(a);
    } else {
        a->token = r->result->token;
        a->deadline_boot_ns = r->deadline_boot_ns;
        a->is_brief = false;
        grants_add(&a->gw->grants, buf_bytes(&a->granted->path), buf_bytes(&a->owner), token);
        if (a->token == token)
            answer_granted(a);
        else
            check(a); /* The short lease expired, so this is a new hold. */
    }
}

/* Handle the first grant, or the result of another command that completes after it. */
static void on_granted(struct candidate *c, const struct client_result *r)
{
    struct acquire_any *a = c->of;
    const struct candidate *before = a->granted;
    if (r->status == 0 && r->result->code == WIRE_CODE_OK)
        keep(c, r);
    if (a->phase == WAITING) {
        a->phase = LEAVING;
        give_up_after(a, a->gw->options->timeout_ms);
        cancel_all(a);
    }
    if (a->phase == TRYING && before != NULL && a->granted != before)
        answer_granted(a); /* The owner's older hold was reacquired. */
    else if (a->n_under_way == 0)
        check(a);
}

/* Account for a completed query.  Returns false if the request was abandoned, in which case `c` may
 * have been freed. */
static bool read_done(struct candidate *c)
{
    struct acquire_any *a = c->of;
    c->under_way = false;
    a->n_under_way--;
    if (a->call != NULL)
        return true;
    a->gw->n_commands--;
    free_if_over(a);
    return false;
}

static void on_checked(void *arg, const struct client_reply *reply)
{
    struct candidate *c = arg;
    struct acquire_any *a = c->of;
    if (!read_done(c))
        return;
    const Hf__Node *n = reply->status == 0 ? reply_lock(reply) : NULL;
    c->own_token = n != NULL ? n->holds[0]->token : 0;
    if (a->n_under_way > 0)
        return;
    struct candidate *oldest = NULL;
    for (unsigned i = 0; i < a->n; i++) {
        struct candidate *other = &a->candidates[i];
        if (other != a->granted && other->own_token != 0 && other->own_token < a->token &&
            (oldest == NULL || other->own_token < oldest->own_token))
            oldest = other;
    }
    a->phase = TRYING;
    if (oldest == NULL || ask(oldest, 0) < 0)
        settle(a);
}

/* Query the other locks of the pool for an older hold by the same owner. */
static void check(struct acquire_any *a)
{
    a->phase = CHECKING;
    if (a->n == 1 || a->n_checked++ == CHECKED_MAX) {
        settle(a);
        return;
    }
    give_up_after(a, a->gw->options->timeout_ms);
    for (unsigned i = 0; i < a->n; i++) {
        struct candidate *c = &a->candidates[i];
        c->own_token = 0;
        if (c == a->granted)
            continue;
        int rv = query_own(a->call, buf_bytes(&c->path), buf_bytes(&a->owner), on_checked, c);
        if (rv < 0) {
            end_unchecked(a, rv);
            return;
        }
        c->under_way = true;
        a->n_under_way++;
    }
}

/* ---- Results ------------------------------------------------------------------------------ */

/* Handle a result for an abandoned request: undo any grant. */
static void on_abandoned(struct candidate *c, const struct client_result *r)
{
    struct acquire_any *a = c->of;
    a->gw->n_commands--;
    if (r->status == 0 && r->result->code == WIRE_CODE_OK)
        acquire_undo(a->gw, buf_bytes(&c->path), r->result->token);
    free_if_over(a);
}

static void on_taken(struct candidate *c, const struct client_result *r)
{
    struct acquire_any *a = c->of;
    if (a->phase == TRYING) {
        note_holder(c, pack_bytes(r->result->holder), r->result->holder_deadline_ns,
                    pack_bytes(r->result->holder_path));
        if (c->own_token != 0 && a->n_asked < CLIENT_ATTEMPTS_MAX)
            begin(a); /* The owner's hold has ended, so all locks are eligible again. */
        else
            try_next(a);
    } else if (a->n_under_way == 0) {
        boot_timer_stop(&a->gw->timers, &a->give_up);
        look(a);
    }
}

static void on_result(void *arg, const struct client_result *r)
{
    struct candidate *c = arg;
    struct acquire_any *a = c->of;
    uint32_t code = r->status == 0 ? r->result->code : WIRE_CODE_OK;
    c->under_way = false;
    a->n_under_way--;
    if (a->call == NULL) {
        on_abandoned(c, r);
    } else if (a->phase == RENEWING) {
        on_renewed(a, r);
    } else if (a->granted != NULL || (r->status == 0 && code == WIRE_CODE_OK)) {
        on_granted(c, r);
    } else if (r->status < 0) {
        fail(a, r->status);
    } else if (code == WIRE_CODE_CONFLICT || code == WIRE_CODE_TIMEOUT ||
               code == WIRE_CODE_DELAYED) {
        on_taken(c, r);
    } else if ((client_is_session_loss(code) || code == WIRE_CODE_NOT_HELD) &&
               a->n_asked < CLIENT_ATTEMPTS_MAX) {
        if (a->n_under_way == 0) /* Wait for the other commands, which fail in the same way. */
            begin(a);
    } else {
        acquire_answer_code(take_call(a), r->result, buf_bytes(&c->path), true);
        abandon(a);
    }
}

/* ---- Querying the pool ------------------------------------------------------------------- */

static void look_at(struct candidate *c, const Hf__Node *n)
{
    const struct acquire_any *a = c->of;
    for (size_t i = 0; n != NULL && i < n->n_holds; i++) {
        const Hf__Hold *h = n->holds[i];
        if (bytes_equal(pack_bytes(h->owner), buf_bytes(&a->owner))) {
            c->own_token = h->token;
        } else if (!c->is_taken && hold_excludes(h, a->terms.mode, a->terms.limit)) {
            c->is_taken = true;
            note_holder(c, pack_bytes(h->owner), hold_deadline_ns(h), bytes_of(NULL, 0));
        }
    }
}

/* If the owner already holds locks of the pool, make the oldest the only eligible candidate. */
static void choose(struct acquire_any *a)
{
    struct candidate *first = &a->candidates[0], *own = NULL;
    for (unsigned i = 0; i < a->n; i++) {
        struct candidate *c = &a->candidates[i];
        if (c->own_token != 0 && (own == NULL || c->own_token < own->own_token))
            own = c;
    }
    a->n_open = own != NULL ? 1 : a->n;
    if (own == NULL || own == first)
        return;
    struct candidate was = *first;
    *first = *own;
    *own = was;
}

static void on_looked(void *arg, const struct client_reply *reply)
{
    struct candidate *c = arg;
    struct acquire_any *a = c->of;
    if (!read_done(c))
        return;
    if (reply->status < 0) {
        fail(a, reply->status);
        return;
    }
    look_at(c, reply_lock(reply));
    if (a->n_under_way > 0)
        return;
    choose(a);
    a->next = 0;
    try_next(a);
}

static void look(struct acquire_any *a)
{
    a->phase = LOOKING;
    for (unsigned i = 0; i < a->n; i++) {
        struct candidate *c = &a->candidates[i];
        c->own_token = 0;
        c->is_taken = false;
        note_holder(c, bytes_of(NULL, 0), 0, bytes_of(NULL, 0));
        int rv = query_lock(a->call, buf_bytes(&c->path), on_looked, c);
        if (rv < 0) {
            fail(a, rv);
            return;
        }
        c->under_way = true;
        a->n_under_way++;
    }
}

static void begin(struct acquire_any *a)
{
    a->has_waited = false;
    a->n_asked++;
    look(a);
}

/* ---- Entry point ------------------------------------------------------------------------- */

void acquire_any_compat(struct call *call,
                        const struct buf *pool,
                        unsigned n,
                        struct bytes owner,
                        const struct acquire_terms *terms,
                        uint64_t wait_end_ns)
{
    struct gateway *gw = call->gw;
    struct acquire_any *a = xcalloc(1, sizeof *a + n * sizeof a->candidates[0]);
    a->gw = gw;
    a->call = call;
    a->give_up = (struct boot_timer){.cb = on_give_up, .arg = a};
    a->wait_end_ns = wait_end_ns;
    a->n = n;
    for (unsigned i = 0; i < n; i++) {
        a->candidates[i].of = a;
        buf_set(&a->candidates[i].path, buf_bytes(&pool[i]));
    }
    buf_set(&a->note, terms->note);
    a->terms = *terms;
    a->terms.note = buf_bytes(&a->note);
    buf_set(&a->owner, owner);
    TAILQ_INSERT_TAIL(&gw->any_acquires, a, link);
    gw->metrics->waiting += a->wait_end_ns != 0;
    call->op = a;
    call->on_gone = on_gone;
    begin(a);
}
