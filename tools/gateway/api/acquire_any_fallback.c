/* Implements POST /locks/acquire-any, which acquires any one lock from a list (a pool), for older
 * clusters (below feature level 5) that cannot choose a lock in one command.  The phases are:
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
#include "raftstore/base/protocol.h"
#include "raftstore/client/session_retry.h"
#include "raftstore/wire/pack.h"
#include "tools/gateway/api/acquire.h"
#include "tools/gateway/api/conflict.h"
#include "tools/gateway/api/hold_json.h"
#include "tools/gateway/api/lock_query.h"
#include "tools/gateway/api/request_body.h"
#include "tools/gateway/codec/json_write.h"
#include "tools/gateway/http/auth.h"

#include <errno.h>
#include <stdlib.h>

/* Maximum number of checks, after a grant, for another lock of the pool that the same owner
 * acquired earlier.  The check repeats if the owner loses that lock meanwhile. */
#define CHECKED_MAX 3u
/* Provisional lease requested while waiting for several locks at once.  It is long enough to choose
 * one of the granted locks, and any surplus grant expires soon. */
#define SHORT_LEASE_MS UINT64_C(10000)

enum any_phase { QUERYING, TRYING, WAITING, LEAVING, CHECKING, RENEWING };

/* One of the locks that an acquire-any request may acquire. */
struct candidate {
    struct acquire_any *of;
    struct buf path;
    uint64_t handle; /* Identifies the command for client_cancel(). */
    bool in_flight;
    /* Fencing token of the requesting owner's hold on this lock at the last query; 0 if none. */
    uint64_t own_token;
    bool has_conflict; /* Another owner had a conflicting hold at the last query. */
    /* Owner of the hold that prevents acquiring this lock; empty if unknown. */
    struct buf holder;
    /* Expiry of the conflicting hold in cluster time; 0 if it has no known deadline. */
    uint64_t holder_deadline_ns;
    /* Path of another lock that blocks this one, such as a lock on its directory; otherwise
     * empty. */
    struct buf blocker;
};

struct acquire_any {
    struct gateway *gw;
    /* The HTTP request; NULL once the client has disconnected or received a response. */
    struct http_request *request;
    TAILQ_ENTRY(acquire_any) link;
    struct boot_timer overdue; /* Fires if the cluster's response is overdue. */
    uint64_t wait_end_ns;      /* Deadline of the wait; 0 if the request does not wait. */
    struct buf owner;
    struct acquire_params params;
    struct buf note; /* Storage for params.note. */
    enum any_phase phase;
    /* This attempt has already queued for the locks and must not queue again. */
    bool has_waited;
    /* Number of attempts to acquire a lock of the pool, including restarts. */
    unsigned n_attempts;
    /* Number of checks for another lock of the pool that the owner acquired earlier. */
    unsigned n_checked;
    /* Number of cluster queries and commands that await a response. */
    unsigned n_in_flight;
    unsigned next; /* Index of the next candidate to try. */
    /* The lock that the cluster has granted but that is not yet reported to the client, or NULL. */
    struct candidate *granted;
    uint64_t token, deadline_boot_ns;
    Hf__Grant grant; /* Whether this request caused `token` to be issued. */
    /* The granted lock has only the provisional lease (SHORT_LEASE_MS), which must be extended to
     * the requested ttl before responding. */
    bool has_short_lease;
    /* Number of leading `candidates` that may be acquired: 1 if the owner already holds the first,
     * otherwise all. */
    unsigned n_eligible;
    unsigned n;
    struct candidate candidates[];
};

static void query_pool(struct acquire_any *a);
static void begin(struct acquire_any *a);
static void check(struct acquire_any *a);

/* ---- Request lifetime -------------------------------------------------------------------- */

static struct http_request *detach_request(struct acquire_any *a)
{
    struct http_request *request = a->request;
    a->request = NULL;
    a->gw->metrics->waiting -= a->wait_end_ns != 0;
    boot_timer_stop(&a->gw->timers, &a->overdue);
    return request;
}

static void free_if_done(struct acquire_any *a)
{
    if (a->request != NULL || a->n_in_flight > 0)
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

/* Cancel this request's acquire commands in flight, which removes them from the locks' queues. */
static void cancel_all(struct acquire_any *a)
{
    for (unsigned i = 0; i < a->n; i++)
        if (a->candidates[i].in_flight)
            client_cancel(a->gw->client, a->candidates[i].handle);
}

/* End the operation after its HTTP request is gone.  Release any granted lock that was not reported
 * to the client, including locks that commands still in flight are granted later.  Frees `a` now or
 * when the last command completes. */
static void abandon(struct acquire_any *a)
{
    a->gw->n_commands += a->n_in_flight;
    if (a->granted != NULL)
        acquire_undo(a->gw, buf_bytes(&a->granted->path), a->token);
    a->granted = NULL;
    if (a->phase == TRYING || a->phase == WAITING)
        cancel_all(a);
    free_if_done(a);
}

static void on_gone(struct http_request *request)
{
    struct acquire_any *a = request->op;
    (void)detach_request(a);
    abandon(a);
}

static void fail(struct acquire_any *a, int status)
{
    problem_respond_errno(detach_request(a), status);
    abandon(a);
}

void acquire_any_stop_all(struct gateway *gw)
{
    struct acquire_any *a, *next;
    TAILQ_FOREACH_SAFE(a, &gw->any_acquires, link, next) {
        if (a->request == NULL || a->wait_end_ns == 0 || a->granted != NULL)
            continue;
        problem_respond(detach_request(a), &PROBLEM_STOPPING,
                        "the wait was cancelled because the gateway is shutting down: retry on "
                        "another gateway");
        abandon(a);
    }
}

void acquire_any_reauthorize_all(struct gateway *gw)
{
    struct acquire_any *a, *next;
    TAILQ_FOREACH_SAFE(a, &gw->any_acquires, link, next) {
        for (unsigned i = 0; i < a->n && a->request != NULL && a->wait_end_ns != 0; i++) {
            if (auth_recheck(a->request, buf_bytes(&a->candidates[i].path)))
                continue;
            (void)detach_request(a);
            abandon(a); /* May free `a`. */
            break;
        }
    }
}

/* ---- Responses --------------------------------------------------------------------------- */

static void respond_granted(struct acquire_any *a)
{
    struct bytes lock_id = buf_bytes(&a->granted->path);
    struct buf o = json_begin();
    json_add_bool(&o, "lock_acquired", true);
    (void)json_add_bytes(&o, "lock_id", lock_id);
    json_add_u64(&o, "token", a->token);
    if (a->params.count != 0) {
        json_open_list(&o, "locks");
        acquire_add_lock(&o, lock_id, a->token);
        json_close(&o, ']');
    }
    if (add_validity(&o, a->request, a->deadline_boot_ns)) {
        acquire_add_repeated(&o, a->grant);
        grant_cache_add(&a->gw->grants, lock_id, buf_bytes(&a->owner), a->token);
        a->granted = NULL; /* The client now owns the hold, so abandon() must not undo it. */
        request_respond_json(detach_request(a), 200, &o);
    } else {
        buf_deinit(&o);
        respond_lease_expired(detach_request(a));
    }
    abandon(a);
}

/* Finish a request that cannot check whether its owner already holds another lock of the pool.
 * Report the grant if it has the requested lease duration; otherwise fail with `status`. */
static void end_unchecked(struct acquire_any *a, int status)
{
    if (a->granted != NULL && !a->has_short_lease)
        respond_granted(a);
    else
        fail(a, status);
}

static void on_overdue(struct boot_timer *t)
{
    end_unchecked(t->arg, -ETIMEDOUT);
}

/* Return the candidate whose conflicting hold expires first, so that the client knows when to
 * retry.  Holds with no deadline rank last. */
static const struct candidate *soonest(const struct acquire_any *a)
{
    const struct candidate *best = &a->candidates[0];
    for (unsigned i = 1; i < a->n_eligible; i++) {
        const struct candidate *c = &a->candidates[i];
        bool sooner =
            c->holder_deadline_ns != 0 &&
            (best->holder_deadline_ns == 0 || c->holder_deadline_ns < best->holder_deadline_ns);
        if (sooner || (best->holder.size == 0 && c->holder.size > 0))
            best = c;
    }
    return best;
}

static void respond_conflict(struct acquire_any *a)
{
    const struct candidate *c = soonest(a);
    const struct conflict conflict = {
        .lock_id = buf_bytes(&c->path),
        .holder = buf_bytes(&c->holder),
        .holder_deadline_ns = c->holder_deadline_ns,
        .blocker = buf_bytes(&c->blocker),
        .names_lock = true,
    };
    conflict_respond(detach_request(a), &conflict);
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

static void set_timeout(struct acquire_any *a, uint64_t ms)
{
    boot_timer_set(&a->gw->timers, &a->overdue, clock_boot_ns(clock_system()) + ms * NS_PER_MS);
}

static void on_result(void *arg, const struct client_result *r);

/* Return true if waiting commands ask for the provisional lease (SHORT_LEASE_MS) instead of the
 * client's longer ttl, because several locks could be granted at once. */
static bool uses_short_lease(const struct acquire_any *a)
{
    return a->n_eligible > 1 && a->params.ttl_ms > SHORT_LEASE_MS;
}

/* Send the acquire command for one candidate.  Returns 0 or a negative errno. */
static int send_command(struct candidate *c, uint64_t wait_ms)
{
    struct acquire_any *a = c->of;
    struct acquire_params params = a->params;
    if (wait_ms > 0 && uses_short_lease(a))
        params.ttl_ms = SHORT_LEASE_MS;
    int rv = acquire_send(a->request, &c->path, 1, buf_bytes(&a->owner), &params, wait_ms,
                          on_result, c, &c->handle);
    c->in_flight = rv == 0;
    a->n_in_flight += rv == 0;
    return rv;
}

static void wait_for_all(struct acquire_any *a, uint64_t wait_ms)
{
    a->phase = WAITING;
    a->has_waited = true;
    set_timeout(a, wait_ms + a->gw->options->timeout_ms);
    for (unsigned i = 0; i < a->n_eligible; i++) {
        int rv = send_command(&a->candidates[i], wait_ms);
        if (rv < 0) {
            fail(a, rv);
            return;
        }
    }
}

/* Try to acquire the next lock of the pool that may be free.  If none is left, queue for all of
 * them if the request waits, or else respond with 409. */
static void try_next(struct acquire_any *a)
{
    a->phase = TRYING;
    while (a->next < a->n_eligible && a->candidates[a->next].has_conflict)
        a->next++;
    if (a->next < a->n_eligible) {
        int rv = send_command(&a->candidates[a->next++], 0);
        if (rv < 0)
            fail(a, rv);
        return;
    }
    uint64_t wait_ms = a->has_waited ? 0 : wait_left_ms(a->wait_end_ns);
    if (wait_ms > 0)
        wait_for_all(a, wait_ms);
    else
        respond_conflict(a);
}

/* ---- Grants ------------------------------------------------------------------------------ */

/* Record that the cluster granted this lock.  If the request now holds two locks of the pool, keep
 * the older grant and release the other. */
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
    a->grant = acquire_grant_of(r->result, a->n_attempts > 1);
    a->token = r->result->token;
    a->deadline_boot_ns = r->deadline_boot_ns;
    a->has_short_lease = a->phase != TRYING && uses_short_lease(a);
}

/* Report the granted lock to the client.  If it has only the provisional lease, first extend the
 * lease to the requested ttl. */
static void finish_grant(struct acquire_any *a)
{
    if (!a->has_short_lease) {
        respond_granted(a);
        return;
    }
    a->phase = RENEWING;
    set_timeout(a, a->gw->options->timeout_ms);
    int rv = send_command(a->granted, 0);
    if (rv < 0)
        fail(a, rv);
}

static void on_renewed(struct acquire_any *a, const struct client_result *r)
{
    const uint64_t token = a->token;
    if (r->status < 0) {
        fail(a, r->status);
    } else if (r->result->code != LOCK_OK) {
        /* The provisional lease expired before it was extended, and another owner has the lock. */
        boot_timer_stop(&a->gw->timers, &a->overdue);
        a->granted = NULL;
        if (a->n_attempts < CLIENT_ATTEMPTS_MAX)
            begin(a);
        else
            query_pool(a);
    } else {
        if (r->result->token != token)
            a->grant = r->result->grant;
        a->token = r->result->token;
        a->deadline_boot_ns = r->deadline_boot_ns;
        a->has_short_lease = false;
        grant_cache_add(&a->gw->grants, buf_bytes(&a->granted->path), buf_bytes(&a->owner), token);
        if (a->token == token)
            respond_granted(a);
        else
            /* The provisional short lease expired and the renewal acquired the lock again, so
             * repeat the check for an older hold. */
            check(a);
    }
}

/* Handle the result that first grants a lock of the pool, or the result of any of the request's
 * other acquire commands that completes after that grant. */
static void on_granted(struct candidate *c, const struct client_result *r)
{
    struct acquire_any *a = c->of;
    const struct candidate *before = a->granted;
    if (r->status == 0 && r->result->code == LOCK_OK)
        keep(c, r);
    if (a->phase == WAITING) {
        a->phase = LEAVING;
        set_timeout(a, a->gw->options->timeout_ms);
        cancel_all(a);
    }
    if (a->phase == TRYING && before != NULL && a->granted != before)
        /* The owner already held another lock of the pool, which has replaced the new grant. */
        respond_granted(a);
    else if (a->n_in_flight == 0)
        check(a);
}

/* Account for a completed query.  Returns false if the request was abandoned, in which case `c` may
 * have been freed. */
static bool read_done(struct candidate *c)
{
    struct acquire_any *a = c->of;
    c->in_flight = false;
    a->n_in_flight--;
    if (a->request != NULL)
        return true;
    a->gw->n_commands--;
    free_if_done(a);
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
    if (a->n_in_flight > 0)
        return;
    struct candidate *oldest = NULL;
    for (unsigned i = 0; i < a->n; i++) {
        struct candidate *other = &a->candidates[i];
        if (other != a->granted && other->own_token != 0 && other->own_token < a->token &&
            (oldest == NULL || other->own_token < oldest->own_token))
            oldest = other;
    }
    a->phase = TRYING;
    if (oldest == NULL || send_command(oldest, 0) < 0)
        finish_grant(a);
}

/* Query the other locks of the pool for an older hold by the same owner. */
static void check(struct acquire_any *a)
{
    a->phase = CHECKING;
    if (a->n == 1 || a->n_checked++ == CHECKED_MAX) {
        finish_grant(a);
        return;
    }
    set_timeout(a, a->gw->options->timeout_ms);
    for (unsigned i = 0; i < a->n; i++) {
        struct candidate *c = &a->candidates[i];
        c->own_token = 0;
        if (c == a->granted)
            continue;
        int rv = query_own(a->request, buf_bytes(&c->path), buf_bytes(&a->owner), on_checked, c);
        if (rv < 0) {
            end_unchecked(a, rv);
            return;
        }
        c->in_flight = true;
        a->n_in_flight++;
    }
}

/* ---- Results ------------------------------------------------------------------------------ */

/* Handle the cluster's result for a request whose client has disconnected or already received a
 * response.  If the lock was granted, release it. */
static void on_abandoned(struct candidate *c, const struct client_result *r)
{
    struct acquire_any *a = c->of;
    a->gw->n_commands--;
    if (r->status == 0 && r->result->code == LOCK_OK)
        acquire_undo(a->gw, buf_bytes(&c->path), r->result->token);
    free_if_done(a);
}

static void on_conflict(struct candidate *c, const struct client_result *r)
{
    struct acquire_any *a = c->of;
    if (a->phase == TRYING) {
        note_holder(c, pack_bytes(r->result->holder), r->result->holder_deadline_ns,
                    pack_bytes(r->result->holder_path));
        if (c->own_token != 0 && a->n_attempts < CLIENT_ATTEMPTS_MAX)
            /* The owner has lost the lock that it held, so start over with the whole pool. */
            begin(a);
        else
            try_next(a);
    } else if (a->n_in_flight == 0) {
        boot_timer_stop(&a->gw->timers, &a->overdue);
        query_pool(a);
    }
}

static void on_result(void *arg, const struct client_result *r)
{
    struct candidate *c = arg;
    struct acquire_any *a = c->of;
    uint32_t code = r->status == 0 ? r->result->code : LOCK_OK;
    c->in_flight = false;
    a->n_in_flight--;
    if (a->request == NULL) {
        on_abandoned(c, r);
    } else if (a->phase == RENEWING) {
        on_renewed(a, r);
    } else if (a->granted != NULL || (r->status == 0 && code == LOCK_OK)) {
        on_granted(c, r);
    } else if (r->status < 0) {
        fail(a, r->status);
    } else if (code == LOCK_CONFLICT || code == LOCK_TIMEOUT || code == LOCK_DELAYED) {
        on_conflict(c, r);
    } else if ((client_is_session_loss(code) || code == LOCK_NOT_HELD) &&
               a->n_attempts < CLIENT_ATTEMPTS_MAX) {
        /* Retry only after the request's other commands have returned the same error. */
        if (a->n_in_flight == 0)
            begin(a);
    } else {
        acquire_respond_code(detach_request(a), r->result, buf_bytes(&c->path), true);
        abandon(a);
    }
}

/* ---- Querying the pool ------------------------------------------------------------------- */

static void record_holds(struct candidate *c, const Hf__Node *n)
{
    const struct acquire_any *a = c->of;
    for (size_t i = 0; n != NULL && i < n->n_holds; i++) {
        const Hf__Hold *h = n->holds[i];
        if (bytes_equal(pack_bytes(h->owner), buf_bytes(&a->owner))) {
            c->own_token = h->token;
        } else if (!c->has_conflict && hold_excludes(h, a->params.mode, a->params.limit)) {
            c->has_conflict = true;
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
    a->n_eligible = own != NULL ? 1 : a->n;
    if (own == NULL || own == first)
        return;
    struct candidate was = *first;
    *first = *own;
    *own = was;
}

static void on_queried(void *arg, const struct client_reply *reply)
{
    struct candidate *c = arg;
    struct acquire_any *a = c->of;
    if (!read_done(c))
        return;
    if (reply->status < 0) {
        fail(a, reply->status);
        return;
    }
    record_holds(c, reply_lock(reply));
    if (a->n_in_flight > 0)
        return;
    choose(a);
    a->next = 0;
    try_next(a);
}

static void query_pool(struct acquire_any *a)
{
    a->phase = QUERYING;
    for (unsigned i = 0; i < a->n; i++) {
        struct candidate *c = &a->candidates[i];
        c->own_token = 0;
        c->has_conflict = false;
        note_holder(c, bytes_of(NULL, 0), 0, bytes_of(NULL, 0));
        int rv = query_lock(a->request, buf_bytes(&c->path), on_queried, c);
        if (rv < 0) {
            fail(a, rv);
            return;
        }
        c->in_flight = true;
        a->n_in_flight++;
    }
}

static void begin(struct acquire_any *a)
{
    a->has_waited = false;
    a->n_attempts++;
    query_pool(a);
}

/* ---- Entry point ------------------------------------------------------------------------- */

void acquire_any_fallback(struct http_request *request,
                          const struct buf *pool,
                          unsigned n,
                          struct bytes owner,
                          const struct acquire_params *params,
                          uint64_t wait_end_ns)
{
    struct gateway *gw = request->gw;
    struct acquire_any *a = xcalloc(1, sizeof *a + n * sizeof a->candidates[0]);
    a->gw = gw;
    a->request = request;
    a->overdue = (struct boot_timer){.cb = on_overdue, .arg = a};
    a->wait_end_ns = wait_end_ns;
    a->n = n;
    for (unsigned i = 0; i < n; i++) {
        a->candidates[i].of = a;
        buf_set(&a->candidates[i].path, buf_bytes(&pool[i]));
    }
    buf_set(&a->note, params->note);
    a->params = *params;
    a->params.note = buf_bytes(&a->note);
    buf_set(&a->owner, owner);
    TAILQ_INSERT_TAIL(&gw->any_acquires, a, link);
    gw->metrics->waiting += a->wait_end_ns != 0;
    request->op = a;
    request->on_gone = on_gone;
    begin(a);
}
