#include "fs/locks/flock/request_state.h"

#include <assert.h>

#define STEP(name) (1u << STEP_##name)
#define LOCKING    (STEP(TRY_UPGRADE) | STEP(ACQUIRE))
#define SENDING    (LOCKING | STEP(DROP_SHARED) | STEP(UNLOCK))
/* A close restarts the request, and a failure or an interrupt rolls it back. */
#define ABORTING (STEP(WAIT_FOR_CANCEL) | STEP(UNDO))

/* The steps that may follow each step.  A request can finish in any step. */
static const unsigned next_steps[] = {
    [STEP_WAIT_FOR_CANCEL] = ABORTING | LOCKING | STEP(UNLOCK),
    [STEP_TRY_UPGRADE] = ABORTING | LOCKING | STEP(RETRY) | STEP(SESSION) | STEP(DROP_SHARED),
    [STEP_DROP_SHARED] = ABORTING | STEP(ACQUIRE),
    [STEP_ACQUIRE] = ABORTING | LOCKING | STEP(RETRY) | STEP(SESSION) | STEP(AWAIT_RESTART),
    [STEP_RETRY] = ABORTING | LOCKING,
    [STEP_SESSION] = ABORTING | STEP(ACQUIRE),
    [STEP_UNLOCK] = ABORTING,
    [STEP_AWAIT_RESTART] = STEP(ACQUIRE) | STEP(UNDO),
    [STEP_UNDO] = 0,
};

void lock_request_set_step(struct lock_request *r, enum step step)
{
    assert((next_steps[r->step] & 1u << step) != 0);
    if (r->step == STEP_RETRY) {
        TAILQ_REMOVE(&r->retry_file->retry, r, retry_link);
        r->retry_file = NULL;
    }
    r->step = step;
}

void lock_request_set_orphan(struct lock_request *r, enum orphan_state state)
{
    r->lock_owner->n_orphans -= is_orphan(r);
    r->orphan = state;
    r->lock_owner->n_orphans += is_orphan(r);
    lock_owner_changed(r->lock_owner);
}

void lock_request_apply(const struct lock_request *r)
{
    if (r->want.mode != RANGE_NONE)
        lock_owner_link(r->lock_owner, r->handle);
    lock_owner_set(r->lock_owner, r->want.start, r->want.end, r->want.mode);
}

static bool is_in(const struct lock_request *r, unsigned steps)
{
    return (steps & 1u << r->step) != 0;
}

/* Check that the step suits the call, and that some event will continue the request. */
static void check_step(const struct lock_request *r)
{
    bool may_upgrade = r->want.kind == LOCK_OWNER_FLOCK && r->want.mode == RANGE_EXCLUSIVE;
    assert(r->sent == is_in(r, SENDING));
    assert((r->retry_file != NULL) == (r->step == STEP_RETRY));
    assert(r->retried || r->step != STEP_RETRY);
    assert(r->n_undo == 0 || r->step == STEP_UNDO);
    assert(!lock_request_is_dropped(r) || is_in(r, SENDING | STEP(UNDO)));
    assert(is_in(r, ABORTING) || (r->want.mode == RANGE_NONE) == (r->step == STEP_UNLOCK));
    assert(may_upgrade || !is_in(r, STEP(TRY_UPGRADE) | STEP(DROP_SHARED)));
}

/* Check that a request that has had its FUSE reply is an orphan, unless it cannot leave a grant. */
static void check_caller(const struct lock_request *r)
{
    bool is_queued_unlock = r->step == STEP_WAIT_FOR_CANCEL && r->want.mode == RANGE_NONE;
    if (fuse_request_waiting(&r->request))
        assert(!is_orphan(r));
    else
        assert(is_orphan(r) || is_queued_unlock || lock_request_is_dropped(r));
    assert(r->sent || is_orphan(r) == is_in(r, STEP(AWAIT_RESTART) | STEP(UNDO)));
    assert(r->orphan != ORPHAN_IN_PLACE || r->timer.data != NULL);
    assert(r->step == STEP_ACQUIRE ||
           (r->orphan == ORPHAN_IN_PLACE) == (r->step == STEP_AWAIT_RESTART));
}

/* Check the flags that describe a grant which the caller has not received. */
static void check_grant(const struct lock_request *r)
{
    assert(!r->is_granted || !is_in(r, STEP(WAIT_FOR_CANCEL) | STEP(RETRY)));
    assert(r->may_hold || (r->doubted_token == 0 && r->step != STEP_AWAIT_RESTART));
    assert(is_in(r, LOCKING) || (r->doubted_token == 0 && r->lease == NULL));
    assert(!r->has_downgraded || r->want.mode == RANGE_SHARED);
    assert(r->want.mode != RANGE_NONE || !(r->by_name || r->began_idle || r->retried));
}

static void check_owner(const struct lock_owner *l)
{
    const struct lock_request *r;
    unsigned n_orphans = 0;
    TAILQ_FOREACH(r, &l->requests, link) {
        assert(r->lock_owner == l);
        n_orphans += is_orphan(r);
    }
    assert(l->n_orphans == n_orphans);
}

void flock_check_requests(const struct fs *fs)
{
    const struct lock_request *r;
    LIST_FOREACH(r, &fs->flock->lock_requests, in_fs) {
        check_step(r);
        check_caller(r);
        check_grant(r);
        if (r == TAILQ_FIRST(&r->lock_owner->requests))
            check_owner(r->lock_owner);
    }
}
