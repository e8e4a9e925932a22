#include "fs/state/lease/lease_table.h"

#include "fs/state/inode/inode.h"
#include "fs/state/lease/auto_renew.h"
#include "fs/state/lease/lease_saved.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/protocol.h"
#include "raftstore/client/deadline.h"

#include <assert.h>
#include <stdlib.h>

#define SEARCH_MAX 16u /* Limits a search of ended leases: each may cost a read of /proc. */

#define STATE(name) (1u << LEASE_##name)

/* The states that may follow each state.  A refused release makes a lease live again. */
static const unsigned next_states[] = {
    [LEASE_LIVE] = STATE(RELEASING) | STATE(ENDED),
    [LEASE_RELEASING] = STATE(LIVE) | STATE(ENDED),
    [LEASE_ENDED] = 0,
};

static void set_state(struct lease *h, enum lease_state state)
{
    assert((next_states[h->state] & 1u << state) != 0);
    assert(!h->remembered);
    assert(h->state != LEASE_LIVE || h->table->n_live > 0);
    h->table->n_live -= h->state == LEASE_LIVE;
    h->table->n_live += state == LEASE_LIVE;
    h->state = state;
}

static void on_process_exit(struct process_watch *w)
{
    while (!LIST_EMPTY(&w->helped))
        lease_job_update(LIST_FIRST(&w->helped));
    auto_renew_holder_exited(w);
}

void leases_init(struct lease_table *t,
                 uv_loop_t *loop,
                 struct saved_state *saved,
                 struct process_table *processes)
{
    *t = (struct lease_table){.saved = saved, .processes = processes};
    STAILQ_INIT(&t->losses);
    STAILQ_INIT(&t->commands);
    TAILQ_INIT(&t->ended[0]);
    TAILQ_INIT(&t->ended[1]);
    process_watches_init(&t->watches, loop, processes, on_process_exit);
}

void lease_changed(struct lease *h)
{
    bool is_renewed = h->state == LEASE_LIVE && auto_renew_is_active(h);
    h->table->n_renewed += is_renewed;
    h->table->n_renewed -= h->is_counted;
    h->is_counted = is_renewed;
    saved_changed(h->table->saved, &h->saved);
}

static struct lease_path *path_get(struct lease_table *t, const char *path)
{
    struct lease_path *at;
    HASH_FIND_STR(t->by_path, path, at);
    if (at == NULL) {
        at = xcalloc(1, sizeof *at);
        at->path = xstrdup(path);
        TAILQ_INIT(&at->leases);
        HASH_ADD_KEYPTR(hh, t->by_path, at->path, strlen(at->path), at);
    }
    return at;
}

/* Remove a lease from its path's list, and free the path entry if the list becomes empty. */
static void path_leave(struct lease *h)
{
    struct lease_path *at = h->at;
    TAILQ_REMOVE(&at->leases, h, in_path);
    h->at = NULL;
    if (!TAILQ_EMPTY(&at->leases))
        return;
    HASH_DEL(h->table->by_path, at);
    free(at->path);
    free(at);
}

static void lease_free(struct lease *h)
{
    struct lease_table *t = h->table;
    auto_renew_stop(h);
    saved_end(t->saved, &h->saved);
    client_lease_free(h->deadline);
    HASH_DEL(t->by_token, h);
    path_leave(h);
    if (h->remembered) {
        TAILQ_REMOVE(&t->ended[h->lost], h, in_ended);
        t->n_ended[h->lost]--;
    }
    buf_deinit(&h->draft);
    user_charge_end(&h->charge);
    free(h->moves_to);
    free(h->successors);
    free(h->job.renewers);
    free(h);
}

void leases_close(struct lease_table *t)
{
    struct lease *h, *next;
    t->closed = true;
    HASH_ITER(hh, t->by_token, h, next)
    {
        lease_end(h, loss_cause(LOSS_NONE));
    }
}

void leases_deinit(struct lease_table *t)
{
    struct lease *h, *next;
    STAILQ_CONCAT(&t->losses, &t->commands);
    for (struct lease_effect *e; (e = lease_effect_take(&t->losses)) != NULL;)
        lease_effect_free(e);
    HASH_ITER(hh, t->by_token, h, next)
    {
        lease_free(h);
    }
}

/* Return true if the holder of an ended lease may still try to renew it. */
static bool is_worth_remembering(const struct lease *h)
{
    return h->lost || h->may_be_directory || h->use != LEASE_UNPINNED ||
           (h->left && h->table->has_commands);
}

/* Keep the list of a busy path short, because each acquire walks it. */
static void forget_released(struct lease_path *at)
{
    struct lease *h, *oldest = NULL;
    unsigned n = 0;
    TAILQ_FOREACH(h, &at->leases, in_path) {
        if (h->remembered && !h->lost && n++ == 0)
            oldest = h;
    }
    if (n >= SEARCH_MAX)
        lease_free(oldest);
}

/* Remember or free an ended lease that has no references. */
static void lease_retire(struct lease *h)
{
    struct lease_table *t = h->table;
    assert(h->state == LEASE_ENDED && h->n_refs == 0);
    if (!is_worth_remembering(h)) {
        lease_free(h);
        return;
    }
    if (!h->lost)
        forget_released(h->at);
    buf_deinit(&h->draft);
    user_charge_end(&h->charge);
    saved_changed(t->saved, &h->saved);
    h->remembered = true;
    TAILQ_INSERT_TAIL(&t->ended[h->lost], h, in_ended);
    if (++t->n_ended[h->lost] > LEASES_ENDED_MAX)
        lease_free(TAILQ_FIRST(&t->ended[h->lost]));
}

/* A holder that is replacing its lease with a lock or a file still relies on the lease. */
static struct loss_cause unless_requested(const struct lease *h, struct loss_cause cause)
{
    return h->state == LEASE_RELEASING && !h->left ? loss_cause(LOSS_NONE) : cause;
}

static void on_lost(void *arg, struct client_lease *lease, uint32_t reason)
{
    (void)lease;
    lease_end(arg, unless_requested(arg, loss_cause(loss_reason_of_code(reason))));
}

static bool is_replacing(void *arg)
{
    const struct lease *h = arg;
    return h->left && h->for_request;
}

static bool is_kept(void *arg)
{
    return auto_renew_is_kept(arg);
}

static void on_change(void *arg)
{
    struct lease *h = arg;
    h->grace_ms = h->lock_delay_ms + client_lease_state(h->deadline).reserved_ms;
    lease_changed(h);
}

void lease_set_lock_delay(struct lease *h, uint64_t lock_delay_ms)
{
    struct client_lease_margin margin = h->table->margin;
    h->grace_ms = h->lock_delay_ms = lock_delay_ms;
    if (h->deadline == NULL)
        return;
    if (lock_delay_ms != 0)
        margin.grace_ms = 0;
    if (lock_delay_ms != 0 && h->table->keep_all) /* The lease began with the longer TTL. */
        margin.kept_ttl_ms = 0;
    client_lease_set_margin(h->deadline, margin);
    on_change(h);
}

/* Create a live lease and add it to the table.  The caller receives one reference. */
static struct lease *lease_new(struct lease_table *t, const char *path, uint64_t token)
{
    struct lease *h = xcalloc(1, sizeof *h);
    h->token = h->file_id = token;
    h->stores_text = !t->has_commands;
    h->table = t;
    h->at = path_get(t, path);
    h->n_refs = 1;
    t->n_live++;
    TAILQ_INIT(&h->lock_waiters);
    HASH_ADD(hh, t->by_token, token, sizeof h->token, h);
    TAILQ_INSERT_TAIL(&h->at->leases, h, in_path);
    saved_begin(t->saved, &h->saved, &lease_saved_type, 0);
    return h;
}

struct lease *leases_add(struct lease_table *t,
                         const char *path,
                         uint64_t token,
                         uid_t uid,
                         const struct lineage *lineage,
                         uint64_t ttl_ms,
                         uint64_t deadline_boot_ns)
{
    struct lease *h = leases_find(t, token);
    if (h != NULL) { /* The previous daemon already added it for the same request. */
        lease_ref(h);
        return h;
    }
    h = lease_new(t, path, token);
    h->uid = uid;
    user_charge_begin(&h->charge, t->usages, uid, USER_OBJECT_LEASE);
    h->made_boot_ns = clock_boot_ns(clock_system());
    h->origin = lineage->origin.ticks != 0
                    ? lineage->origin
                    : job_origin_now(lineage->n > 0 ? lineage->ids[0].pid : 0);
    h->n_successors = lineage->n_successors;
    if (h->n_successors > 0)
        h->successors = xmemdup(lineage->ids, h->n_successors * sizeof h->successors[0]);
    if (t->closed) {
        set_state(h, LEASE_ENDED);
        return h;
    }
    lease_job_begin(h);
    if (t->keep_all)
        auto_renew_start(h);
    h->deadline = client_lease_new(t->client, bytes_str(path), token, ttl_ms, deadline_boot_ns,
                                   auto_renew_is_active(h), on_lost, h);
    client_lease_on_change(h->deadline, on_change);
    client_lease_set_replacement_check(h->deadline, is_replacing);
    client_lease_set_keep_check(h->deadline, is_kept);
    return h;
}

struct lease *leases_add_again(struct lease_table *t,
                               const char *path,
                               uint64_t token,
                               enum lease_state state,
                               const struct client_lease_state *deadline)
{
    if (leases_find(t, token) != NULL)
        return NULL;
    struct lease *h = lease_new(t, path, token);
    if (state != LEASE_LIVE)
        set_state(h, state);
    if (deadline == NULL)
        return h;
    h->deadline = client_lease_new(t->client, bytes_str(path), token, deadline->ttl_ms,
                                   deadline->until_boot_ns, false, on_lost, h);
    client_lease_resume(h->deadline, deadline);
    client_lease_on_change(h->deadline, on_change);
    client_lease_set_replacement_check(h->deadline, is_replacing);
    client_lease_set_keep_check(h->deadline, is_kept);
    return h;
}

/* Return a lease at the same path that is older than `newest` and has not ended, or NULL. */
static struct lease *earlier(const struct lease *newest)
{
    struct lease *h;
    TAILQ_FOREACH(h, &newest->at->leases, in_path) {
        if (h->state != LEASE_ENDED && !h->is_gone && h->token < newest->token)
            return h;
    }
    return NULL;
}

void leases_end_earlier(const struct lease *newest)
{
    struct lease *h;
    while ((h = earlier(newest)) != NULL)
        leases_gone(h, loss_cause(LOSS_UNKNOWN));
}

struct lease *leases_find(const struct lease_table *t, uint64_t token)
{
    struct lease *h;
    HASH_FIND(hh, t->by_token, &token, sizeof token, h);
    return h;
}

bool lease_is_over(const struct lease *h)
{
    return h->state == LEASE_ENDED ||
           clock_boot_ns(clock_system()) >= client_lease_deadline_boot_ns(h->deadline);
}

static bool is_live(const struct lease *h)
{
    return h->state == LEASE_LIVE && !lease_is_over(h);
}

bool lease_check(struct lease *h)
{
    if (is_live(h))
        return true;
    if (h->state == LEASE_LIVE) /* The deadline timer is late. */
        client_lease_ended(h->deadline, LOCK_EXPIRED);
    return false;
}

static struct lease *newest_live(const struct lease_table *t, const char *path)
{
    struct lease_path *at;
    struct lease *h = NULL;
    HASH_FIND_STR(t->by_path, path, at);
    if (at != NULL)
        TAILQ_FOREACH_REVERSE(h, &at->leases, lease_list, in_path) {
            if (h->state == LEASE_LIVE)
                break;
        }
    return h;
}

struct lease *leases_find_live(const struct lease_table *t, const char *path)
{
    struct lease *h;
    while ((h = newest_live(t, path)) != NULL && !lease_check(h))
        ; /* lease_check() has ended the expired lease. */
    return h;
}

bool leases_authorised(struct lease_table *t,
                       const struct lease *h,
                       uid_t uid,
                       const struct lineage *caller)
{
    if (lease_job_is_kept_by(h, uid, caller))
        return true;
    if (uid != h->uid)
        return false;
    return h->n_successors == 0
               ? t->unseen_by_uid
               : successors_authorize(t->processes, h->successors, h->n_successors, caller);
}

bool leases_may_lock(struct lease_table *t,
                     const struct lease *h,
                     uid_t uid,
                     const struct lineage *caller)
{
    if (!leases_authorised(t, h, uid, caller))
        return false;
    return h->n_successors == 0 || h->origin.ticks == 0 ||
           lineage_contains(caller, h->successors[0]) ||
           process_job_of(caller->ids[0]).session == h->origin.session;
}

bool leases_know(const struct lease_table *t, const char *path)
{
    struct lease_path *at;
    HASH_FIND_STR(t->by_path, path, at);
    return at != NULL;
}

static const struct lease *find_ended(
    struct lease_table *t, const char *path, uid_t uid, const struct lineage *caller, bool is_lost)
{
    struct lease_path *at;
    struct lease *h;
    unsigned n_checked = 0;
    HASH_FIND_STR(t->by_path, path, at);
    if (at == NULL)
        return NULL;
    TAILQ_FOREACH_REVERSE(h, &at->leases, lease_list, in_path) {
        bool has_left_path = h->is_published && h->left && !h->lost;
        if (h->state == LEASE_LIVE || h->lost != is_lost || has_left_path ||
            !is_worth_remembering(h))
            continue;
        if (n_checked++ == SEARCH_MAX)
            break;
        if (leases_authorised(t, h, uid, caller))
            return h;
    }
    return NULL;
}

bool leases_remembered(struct lease_table *t,
                       const char *path,
                       uid_t uid,
                       const struct lineage *caller)
{
    return find_ended(t, path, uid, caller, true) != NULL;
}

const struct lease *
leases_find_former(struct lease_table *t, const char *path, uid_t uid, const struct lineage *caller)
{
    const struct lease *lost = find_ended(t, path, uid, caller, true);
    const struct lease *other = find_ended(t, path, uid, caller, false);
    return lost == NULL || (other != NULL && other->token > lost->token) ? other : lost;
}

void leases_pin(struct lease *h)
{
    if (h->use != LEASE_UNPINNED || h->state != LEASE_LIVE)
        return;
    h->use = LEASE_PINNED;
    lease_changed(h);
}

void leases_renewed(struct lease *h, uint64_t stamp_ns, uint64_t ttl_ms, uint64_t deadline_boot_ns)
{
    if (h->deadline != NULL)
        client_lease_renewed(h->deadline, stamp_ns, ttl_ms, deadline_boot_ns);
}

void leases_observed(
    struct lease *h, uint64_t stamp_ns, uint64_t session_id, uint64_t ttl_ms, uint64_t deadline_ns)
{
    const struct client *client = h->table->client;
    uint64_t estimate_ns = client_deadline_boot_ns(client, deadline_ns);
    if (h->deadline != NULL) {
        /* Cluster time converts to an early deadline after an outage.  Only a new TTL can shorten a
         * lease, and the cap already accounts for one that this mount has requested.  A new session,
         * however, may be on a cluster that has taken over without the latest renewal. */
        struct client_lease_state known = client_lease_state(h->deadline);
        uint64_t start_ns = client_lease_start_ns(deadline_ns, ttl_ms);
        bool is_same_session = session_id == client_info(client).session_id;
        bool is_capped = is_same_session && known.cap_boot_ns != 0 && known.cap_ttl_ms != 0 &&
                         known.cap_ttl_ms <= ttl_ms;
        bool is_unchanged =
            known.ttl_ms == ttl_ms && (is_same_session || start_ns >= known.stamp_ns);
        if ((is_capped || is_unchanged) &&
            estimate_ns < deadline_after_grace(known.until_boot_ns, known.reserved_ms))
            return;
        if (start_ns > known.stamp_ns)
            stamp_ns = start_ns; /* A query has shown a renewal that the mount had missed. */
    }
    leases_renewed(h, stamp_ns, ttl_ms, estimate_ns);
}

void leases_releasing(struct lease *h, bool for_request)
{
    if (h->state != LEASE_LIVE)
        return;
    set_state(h, LEASE_RELEASING);
    h->for_request = for_request;
    lease_changed(h);
}

void leases_leaving(struct lease *h)
{
    h->left = h->is_leaving = true;
    lease_changed(h);
    leases_releasing(h, true);
}

void leases_left(struct lease *h)
{
    h->is_leaving = false;
    lease_changed(h);
    lease_end(h, loss_cause(LOSS_NONE));
}

void leases_for_request(struct lease *h, bool waits)
{
    if (h->state != LEASE_RELEASING || h->for_request == waits)
        return;
    h->for_request = waits;
    lease_changed(h);
}

void leases_moving(struct lease *h, const char *to)
{
    free(h->moves_to);
    h->moves_to = to != NULL ? xstrdup(to) : NULL;
}

void leases_not_released(struct lease *h)
{
    h->left = h->is_leaving = h->for_request = h->is_taken = false;
    lease_changed(h);
    if (h->state != LEASE_RELEASING)
        return;
    set_state(h, LEASE_LIVE); /* The deadline timer still ends the lease on expiry. */
    h->is_reported = h->is_reported && h->is_gone; /* A later loss needs its own report. */
    if (h->is_gone)
        lease_end(h, loss_cause(LOSS_UNKNOWN));
    else
        (void)lease_effect_add(h, LEASE_NOT_RELEASED);
}

bool leases_moved(struct lease *h, const char *path, uint64_t index, bool event)
{
    if (index < h->moved_index || (index == h->moved_index && !event))
        return false;
    h->moved_index = index;
    lease_changed(h);
    if (strcmp(h->at->path, path) == 0)
        return false;
    char *copy = xstrdup(path); /* path_leave() may free the memory of `path`. */
    path_leave(h);
    h->at = path_get(h->table, copy);
    TAILQ_INSERT_TAIL(&h->at->leases, h, in_path);
    if (h->deadline != NULL)
        client_lease_moved(h->deadline, bytes_str(copy));
    free(copy);
    return true;
}

bool leases_shorten(struct lease *h, uint64_t ttl_ms)
{
    if (h->deadline == NULL) /* The deadline also counts during a release, which can be refused. */
        return false;
    client_lease_shorten(h->deadline, ttl_ms);
    return true;
}

void leases_shortened(struct lease *h, enum client_lease_outcome outcome)
{
    if (h->deadline != NULL) /* NULL if the lease has ended. */
        client_lease_shortened(h->deadline, outcome);
}

void lease_end(struct lease *h, struct loss_cause why)
{
    if (h->state == LEASE_ENDED)
        return;
    set_state(h, LEASE_ENDED);
    h->for_request = false;
    if (why.reason == LOSS_EXPIRED && h->deadline != NULL)
        why.denial = client_lease_denial(h->deadline);
    if (why.reason != LOSS_NONE || h->is_taken)
        lease_report(h, h->is_taken ? loss_cause(LOSS_RELEASED) : why);
    h->lost = why.reason != LOSS_NONE;
    lease_job_end(h);
    lease_changed(h);
    /* Free the inode if only the lease has kept it.  A reinstated lease also has the inode of its
     * creator's descriptor. */
    inode_forget(h->table->inodes, inode_hold_number(h->token), 0);
    if (h->lock_token != 0)
        inode_forget(h->table->inodes, inode_hold_number(h->file_id), 0);
    if (!TAILQ_EMPTY(&h->lock_waiters))
        (void)lease_effect_add(h, LEASE_VACATED);
    h->was_renewed = h->left && auto_renew_is_active(h);
    auto_renew_stop(h);
    client_lease_free(h->deadline);
    h->deadline = NULL;
    if (h->n_refs == 0)
        lease_retire(h);
}

void lease_report(struct lease *h, struct loss_cause cause)
{
    bool ends_grace = cause.reason == LOSS_UNCONFIRMED && h->grace_ms != 0;
    bool is_known = h->is_reported || h->lost;
    assert(cause.reason != LOSS_NONE);
    if ((!is_known || ends_grace) && !h->table->closed)
        lease_effect_add_loss(h, cause);
    h->is_reported = true;
}

void leases_gone(struct lease *h, struct loss_cause cause)
{
    /* The lease must remain unchanged meanwhile, because a restarted daemon replays the call. */
    if (h->for_request && (cause.reason == LOSS_RELEASED || cause.reason == LOSS_UNKNOWN))
        h->is_gone = true;
    else
        lease_end(h, unless_requested(h, cause));
}

struct process_id leases_successor(struct lease_table *t, const struct lease *h)
{
    return successors_first_alive(t->processes, h->successors, h->n_successors);
}

void lease_ref(struct lease *h)
{
    if (h->remembered) {
        assert(h->state == LEASE_ENDED && h->n_refs == 0);
        assert(h->table->n_ended[h->lost] > 0);
        h->remembered = false;
        TAILQ_REMOVE(&h->table->ended[h->lost], h, in_ended);
        h->table->n_ended[h->lost]--;
    }
    h->n_refs++;
}

void lease_unref(struct lease *h)
{
    assert(h->n_refs > 0);
    h->n_refs--;
    if (h->n_refs == 0 && h->state == LEASE_ENDED)
        lease_retire(h);
}
