/* Rolls back the grants that no caller receives, because it was interrupted or has failed. */
#include "fs/locks/flock/request_internal.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "raftstore/base/protocol.h"

static void on_undone(void *arg, const struct client_result *result)
{
    struct lock_request *r = arg;
    const struct lock_owner *l = r->lock_owner;
    /* The release by a close can overtake a downgrade, which then acquires the range again. */
    if (result->status == 0 && result->result->token != 0 && l->handle == NULL && l->covers == NULL)
        flock_send_release(l, 0, RANGE_END);
    if (--r->n_undo == 0)
        lock_request_finish(r, 0);
}

/* Return true if the request may still report a grant to its caller. */
static bool may_be_granted(const struct lock_request *r)
{
    return r->want.mode != RANGE_NONE && r->step != STEP_WAIT_FOR_CANCEL &&
           r->orphan != ORPHAN_FINAL;
}

/* Return the mode in which the owner must keep the bytes from `at` to *ret_end.  The cluster merges
 * an owner's holds, so a release would also remove a grant to another thread that is in flight. */
static enum range_mode mode_to_keep(const struct lock_request *r, uint64_t at, uint64_t *ret_end)
{
    enum range_mode mode = byte_ranges_piece(&r->lock_owner->ranges, at, r->want.end, ret_end);
    struct lock_request *other;
    TAILQ_FOREACH(other, &r->lock_owner->requests, link) {
        if (!may_be_granted(other) || other->want.end < at || other->want.start > *ret_end)
            continue;
        if (other->want.start > at) {
            *ret_end = other->want.start - 1;
            continue;
        }
        other->may_hold = true;
        other->is_doubted |= r->by_name; /* It may be waiting with a file that has left the name. */
        mode = other->want.mode > mode ? other->want.mode : mode;
        *ret_end = other->want.end < *ret_end ? other->want.end : *ret_end;
    }
    return mode;
}

/* A downgrade replaces the hold, so it must name the holder again. */
static void describe_holder(const struct lock_request *r, Hf__Command *command)
{
    const struct lock_owner *l = r->lock_owner;
    command->agent = l->agent;
    command->pid = l->process.pid;
    command->uid = l->uid;
    command->gid = r->handle->ownership.gid;
    command->perm = r->handle->ownership.perm;
    cluster_command_set_names(lock_request_fs(r), command, l->uid, l->process);
}

static void send_undo(struct lock_request *r)
{
    uint64_t at = r->want.start, end;
    r->n_undo = 1;
    for (;; at = end + 1) {
        enum range_mode mode = mode_to_keep(r, at, &end);
        Hf__Command command;
        ProtobufCBinaryData path;
        lock_command_fill(&command, &path, r->lock_owner,
                          mode == RANGE_NONE ? LOCK_OP_RELEASE : LOCK_OP_ACQUIRE, at, end);
        command.mode = (uint32_t)mode;
        if (mode != RANGE_NONE)
            describe_holder(r, &command);
        if (mode != RANGE_EXCLUSIVE && mode != r->want.mode &&
            lock_command_send_release(lock_request_fs(r), &command, on_undone, r) == 0)
            r->n_undo++;
        if (end == r->want.end)
            break;
    }
    if (--r->n_undo == 0)
        lock_request_finish(r, 0);
}

bool flock_restore_rollback(struct lock_owner *l, const Hf__Command *command)
{
    uint64_t last = UINT64_MAX - command->end_inverted, end;
    struct lock_request *r = TAILQ_FIRST(&l->requests);
    while (r != NULL && r->n_undo == 0)
        r = TAILQ_NEXT(r, link);
    bool is_downgrade =
        command->op == LOCK_OP_ACQUIRE && command->wait_ms == 0 && command->mode == LOCK_SHARED;
    if (r == NULL || !is_downgrade)
        return false;
    if (byte_ranges_piece(&l->ranges, command->start, last, &end) != RANGE_SHARED || end != last)
        return false;
    if (lock_command_send_release(l->file->fs, command, on_undone, r) != 0)
        return false;
    r->n_undo++;
    return true;
}

/* A downgrade by name that follows a rename would lock the vacated name. */
static bool may_undo(const struct lock_owner *l)
{
    return !l->file->is_moving || !lock_owner_holds(l);
}

void flock_resume_rollbacks(struct fs *fs)
{
    struct lock_request *r = LIST_FIRST(&fs->flock->lock_requests);
    while (r != NULL) {
        if (r->step != STEP_UNDO || r->n_undo > 0 || !may_undo(r->lock_owner)) {
            r = LIST_NEXT(r, in_fs);
            continue;
        }
        send_undo(r); /* May free any request of the owner. */
        r = LIST_FIRST(&fs->flock->lock_requests);
    }
}

void lock_request_undo(struct lock_request *r)
{
    lock_request_set_step(r, STEP_UNDO);
    /* A restarted call must not mistake this request for a grant. */
    lock_request_set_orphan(r, ORPHAN_FINAL);
    /* A closed mount resumes no rollback later, so the request ends now. */
    const struct fs *fs = lock_request_fs(r);
    if (fs->closed || (fs->pending_commands == NULL && may_undo(r->lock_owner)))
        send_undo(r);
}

void lock_request_abandon(struct lock_request *r, int error)
{
    handle_end_conversion(r->handle, true);
    fuse_request_reply_errno(&r->request, error);
    if (!is_orphan(r))
        lock_request_set_orphan(r, ORPHAN_FINAL);
}

void lock_request_fail(struct lock_request *r, int error)
{
    /* If a lease or an exclusive range has ended, the call has had an effect. */
    if ((is_converting(r) || r->has_downgraded) && error != ESTALE)
        error = ETIMEDOUT;
    if (!r->may_hold) {
        lock_request_finish(r, error);
        return;
    }
    lock_request_abandon(r, error);
    lock_request_undo(r);
}
