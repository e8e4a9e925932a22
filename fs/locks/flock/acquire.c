/* The state machine of a flock or fcntl request: sends its commands to the cluster and handles the
 * responses. The states are described in request.h. */

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/locks/cluster/quota_log.h"
#include "fs/locks/cluster/target.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/locks/flock/lease_lock.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/locks/flock/related_lock.h"
#include "fs/locks/flock/request_internal.h"
#include "raftstore/base/protocol.h"
#include "raftstore/client/session_retry.h"
#include "raftstore/wire/pack.h"

#include "fs/locks/flock/handle_locks.h"
#include "fs/state/fuse/reply.h"

#include <errno.h>
#include <string.h>

static void on_response(void *arg, const struct client_result *result);

/* ---- Commands ---- */

/* If the caller created the file with O_EXCL, make the command replace that lease with the
 * requested lock. The file remains, the program does not conflict with its own lease, and the lock
 * lasts until it is unlocked. */
static void take_lease(struct lock_request *r, Hf__Command *command)
{
    if (r->ignores_lease && handle_lease(r->handle) == NULL)
        return;
    struct lease *lease = lease_lock_find_replaced(r->handle, r->request.caller.uid, r->process);
    if (lease == NULL)
        return;
    lease_ref(lease);
    r->lease = lease;
    r->lock_owner->origin = lease->origin;
    lock_owner_changed(r->lock_owner);
    leases_leaving(lease);
    if (r->handle->lease == lease)
        referent_apply(r->handle, ON_CONVERT);
    command->token = lease->token;
    command->flags |= LOCK_F_LEAVE | LOCK_F_UNPINNED;
    /* The creator relies on holding the name without a gap. */
    if (r->handle->lease == lease) {
        command->held_token = lease->token;
        return;
    }
    /* The command waits only if it cannot replace the lease, which may then be lost.  The mount
     * learns that from the response.  The time is not 0, because a restarted daemon recognizes the
     * command of a blocking call by it. */
    if (command->wait_ms != 0)
        command->wait_ms = 1;
}

/* A lease that ends before the grant leaves no file, and its descriptors then lock the name.  The
 * creator's descriptor is the exception: it must report the loss, so the grant does not fit it. */
static bool needs_file_of_lease(const struct lock_request *r, const Hf__Result *grant)
{
    return grant->file_id != 0 || is_converting(r);
}

/* Finish an attempt to replace the caller's O_EXCL lease with a flock or fcntl lock. Mark the lease
 * as ended if the lock was granted or the outcome is unknown; otherwise it stays valid.
 * @grant: the result that granted the lock, or NULL. */
static void settle_lease(struct lock_request *r, const Hf__Result *grant, bool unknown)
{
    bool granted = grant != NULL;
    struct lease *lease = r->lease;
    if (lease == NULL)
        return;
    r->lease = NULL;
    if (is_orphan(r))
        lock_owner_changed(r->lock_owner);
    if (!granted)
        handle_end_conversion(r->handle, unknown);
    if (unknown ? lease->state == LEASE_ENDED
                : granted && is_orphan(r)) /* The job has neither the lease nor the lock. */
        lease_report(lease, loss_cause(LOSS_UNCONFIRMED));
    if (unknown)
        lease_end(lease, loss_cause(LOSS_UNCONFIRMED));
    else if (granted && is_orphan(r))
        lease_end(lease, loss_cause(LOSS_NONE));
    else if (granted)
        leases_left(lease);
    else
        leases_not_released(lease);
    struct inode *i = inode_of_lease(&lock_request_fs(r)->inodes, lease->token);
    if (granted && i != NULL && tree_lock_is_at(i->path)) {
        /* A tree lock (a lock on a whole directory) has no file to bind the inode to. stat(2) now
         * shows the new lock under another inode number, so drop the cached attributes. */
        fs_notify_attr_changed(lock_request_fs(r), i->number);
    } else if (granted && i != NULL && needs_file_of_lease(r, grant)) {
        bind_inode_to_file(lock_request_fs(r), i, lease->file_id);
        referent_set_leased(i, false);
    }
    lease_unref(lease);
}

/* Return true if the grant would make an exclusive range shared, which no rollback can undo. */
static bool is_downgrade(const struct lock_request *r)
{
    uint64_t end;
    for (uint64_t at = r->want.start;; at = end + 1) {
        if (byte_ranges_piece(&r->lock_owner->ranges, at, r->want.end, &end) > r->want.mode)
            return true;
        if (end == r->want.end)
            return false;
    }
}

/* Return true if a grant gives up a lease or an exclusive range, which a rollback cannot restore. */
static bool is_irreversible(const struct lock_request *r)
{
    return r->lease != NULL || is_converting(r) || r->has_downgraded || is_downgrade(r);
}

bool lock_request_send(struct lock_request *r, enum step step, const Hf__Command *command)
{
    if (is_orphan(r) || r->step == STEP_DROP_SHARED || step == STEP_DROP_SHARED)
        lock_owner_changed(r->lock_owner);
    lock_request_set_step(r, step);
    struct send_options options = {.timeout_ms = CLIENT_NO_TIMEOUT, .is_lock = true};
    int status = cluster_send(lock_request_fs(r), command, options, on_response, r, &r->command);
    if (status != 0) {
        settle_lease(r, NULL, false);
        lock_request_finish(r, errno_of_status(status));
        return false;
    }
    r->sent = true;
    r->is_granted |= is_converting(r) && r->lease == NULL; /* Before a daemon restart. */
    if (step == STEP_ACQUIRE && is_irreversible(r))
        fuse_request_commit(&r->request, lock_request_try_cancel);
    return true;
}

void lock_request_send_step(struct lock_request *r, enum step step)
{
    struct lock_owner *l = r->lock_owner;
    Hf__Command command;
    ProtobufCBinaryData path;
    bool releases = step == STEP_DROP_SHARED || step == STEP_UNLOCK;
    lock_command_fill(&command, &path, l, releases ? LOCK_OP_RELEASE : LOCK_OP_ACQUIRE,
                      r->want.start, r->want.end);
    if (!releases) {
        command.mode = (uint32_t)r->want.mode;
        command.wait_ms = step == STEP_ACQUIRE && r->want.sleep ? UINT64_MAX : 0;
        command.limit = r->handle->wait.spec.limit;
        command.entry_id = r->handle->wait.entry_id;
        command.agent = lock_request_agent(r);
        command.pid = r->want.pid;
        command.uid = r->request.caller.uid;
        command.gid = r->request.caller.gid;
        command.perm = r->handle->ownership.perm;
        name_access_require(r->handle, NEEDS_LOCK, &command);
        r->by_name = command.file_id == 0;
        if (r->by_name && l->scope == SCOPE_FILE) {
            l->scope = SCOPE_FILE_BY_NAME;
            lock_owner_changed(l);
        }
        r->began_idle = l->ranges.n == 0;
        take_lease(r, &command);
        /* A restarted daemon does not know what happened after the first attempt. */
        r->is_doubted = lock_request_fs(r)->pending_commands != NULL && !is_converting(r);
        if (command.token == 0 && command.wait_ms == 0)
            command.token =
                related_lock_token(lock_request_fs(r), l->path, command.uid, r->process);
        cluster_command_set_names(lock_request_fs(r), &command, command.uid, r->process);
    }
    /* Record the calling process only after sending the command, so that reading /proc overlaps
     * with the Raft commit. */
    if (lock_request_send(r, step, &command) && !releases)
        lock_owner_set_process(l, r->request.caller.uid, r->process);
}

struct lock_request *lock_request_new(struct fs *fs)
{
    struct lock_request *r = xcalloc(1, sizeof *r);
    r->may_hold = r->is_doubted = fs->pending_commands != NULL; /* It is restored or replayed. */
    LIST_INSERT_HEAD(&fs->flock->lock_requests, r, in_fs);
    return r;
}

void lock_request_join(struct lock_request *r, struct lock_owner *l)
{
    if (l->ranges.n == 0 && TAILQ_EMPTY(&l->requests) && !r->may_hold) {
        l->origin = (struct job_origin){0}; /* A new job begins. */
        l->mark = (struct job_mark){0};
        lock_owner_changed(l);
    }
    r->lock_owner = l;
    lock_owner_ref(l);
    TAILQ_INSERT_TAIL(&l->requests, r, link);
}

/* Return true if the request needs no command to the cluster. That is the case when a process has
 * both a flock and an fcntl lock on one descriptor, and the two share one exclusive whole-file
 * hold. Starts that sharing if the process already has a suitable lock of the other kind. */
static bool is_covered(struct lock_request *r, bool alone)
{
    struct lock_owner *l = r->lock_owner;
    if (l->covered_by != NULL || l->covers != NULL)
        return true;
    if (!alone || l->ranges.n > 0 || r->want.mode == RANGE_NONE)
        return false;
    struct lock_owner *on = lock_owner_find_covering(r->handle, l->kind, r->process);
    if (on == NULL || on->covers != NULL || !TAILQ_EMPTY(&on->requests) ||
        !client_session_live(lock_request_fs(r)->client))
        return false;
    lock_owner_cover(l, on);
    lock_owner_set_process(l, r->request.caller.uid, r->process);
    return true;
}

/* Complete a request of an owner that shares a hold.  If the hold shrinks, the caller waits for an
 * unlock command, which follows that release. */
static void change_covered(struct lock_request *r)
{
    struct lock_owner *l = r->lock_owner;
    bool shrinks = false;
    lock_request_apply(r);
    if (l->covered_by != NULL && l->ranges.n == 0) {
        shrinks = !byte_ranges_all(&l->covered_by->ranges);
        flock_uncover(l);
    }
    if (shrinks)
        lock_request_send_step(r, STEP_UNLOCK);
    else
        lock_request_finish(r, 0);
}

/* Return true if the lock owner holds nothing, locally or possibly in the cluster. */
static bool is_idle(const struct lock_owner *l)
{
    bool shares_hold = l->adopted != NULL || l->covered_by != NULL || l->covers != NULL;
    return l->ranges.n == 0 && !shares_hold && l->handle != NULL && !flock_has_sent_command(l);
}

/* Return true if the request begins as a flock upgrade.  A replayed one must repeat its command,
 * although another thread may have changed the owner's mode since. */
static bool tries_upgrade(const struct lock_request *r, enum range_mode mode)
{
    if (r->want.kind != LOCK_OWNER_FLOCK || r->want.mode != RANGE_EXCLUSIVE)
        return false;
    if (r->want.sleep && lock_request_was_begun(r))
        return !lock_request_was_sent(r, true);
    return mode == RANGE_SHARED;
}

/* Record the thread for which a rollback downgrades the owner's holds.  If several threads use the
 * owner, record none, because naming the wrong one could cause a false EDEADLK. */
static void record_agent(const struct lock_request *r, bool alone)
{
    struct lock_owner *l = r->lock_owner;
    if (r->want.mode == RANGE_NONE || l->agent == lock_request_agent(r))
        return;
    l->agent = alone && l->ranges.n == 0 ? lock_request_agent(r) : 0;
    lock_owner_changed(l);
}

void lock_request_begin(struct lock_request *r)
{
    struct lock_owner *l = r->lock_owner;
    const struct lock_want *want = &r->want;
    uint64_t end;
    enum range_mode mode = byte_ranges_piece(&l->ranges, want->start, want->end, &end);
    bool already_has_mode = mode == want->mode && end == want->end;
    bool alone = TAILQ_FIRST(&l->requests) == r && TAILQ_NEXT(r, link) == NULL;
    bool has_lost_lease = r->awaited_lease != NULL && handle_lost(r->handle);
    lease_lock_stop_waiting(r);
    if (is_idle(l) && !lock_request_was_begun(r))
        lock_owner_retarget(l, r->handle); /* The file may have been renamed since the last lock. */
    kept_lock_on_request(r);
    if (!has_lost_lease && lease_lock_begin(r))
        return;
    record_agent(r, alone);
    /* An unlock that was interrupted or timed out while queued counts as done for the program. It
     * must therefore be sent even if the mount's session may have expired, because the session may
     * resume. */
    bool late = !fuse_request_waiting(&r->request);
    if (late)
        lock_request_set_orphan(r, ORPHAN_FINAL);
    if (!late && (has_lost_lease || r->handle->lost || !lock_owner_check(l))) {
        lock_request_fail(r, ESTALE);
    } else if (l->adopted != NULL) {
        lock_request_apply(r);
        lock_request_finish(r, 0);
    } else if (alone && !late && already_has_mode && !lock_request_was_begun(r)) {
        lock_request_apply(r);
        lock_request_finish(r, 0);
    } else if (is_covered(r, alone)) {
        change_covered(r);
    } else if (want->mode == RANGE_NONE) {
        lock_request_send_step(r, STEP_UNLOCK);
    } else if (tries_upgrade(r, mode)) {
        lock_request_send_step(r, STEP_TRY_UPGRADE);
    } else {
        lock_request_send_step(r, STEP_ACQUIRE);
    }
}

void lock_request_granted(struct lock_request *r)
{
    struct lock_owner *l = r->lock_owner;
    if (lock_request_fs(r)->closed) {
        lock_request_finish(r, EIO); /* Closing the session releases the lock. */
    } else if (r->orphan == ORPHAN_IN_PLACE) {
        lock_request_set_step(r, STEP_AWAIT_RESTART);
        lock_owner_changed(l);
    } else if (is_orphan(r)) {
        lock_request_undo(r);
    } else if (l->lost) {
        /* The owner has lost its locks, so release the new range, unless it may overlap a hold that
         * must last until the grace period ends. */
        if (!lock_owner_holds(l) || !lock_owner_awaits_job(l))
            flock_send_release(l, r->want.start, r->want.end);
        (void)lock_owner_check(l); /* A resumed session must not make the ranges valid again. */
        lock_request_finish(r, ESTALE);
    } else if (lock_request_fs(r)->jobs.ending == LOSS_UNMOUNTED && l->ranges.n == 0 &&
               !is_converting(r)) {
        lock_request_fail(r, ENOTCONN); /* The mount would have to stop the new holder. */
    } else if (is_converting(r) && !client_session_live(lock_request_fs(r)->client)) {
        lock_request_fail(r, ETIMEDOUT);
    } else if (!client_session_live(lock_request_fs(r)->client)) {
        lock_request_set_step(r, STEP_SESSION);
    } else {
        lock_request_apply(r);
        lock_request_finish(r, 0);
    }
}

/* ---- Responses ---- */

void lock_request_retry(struct lock_request *r)
{
    bool upgrades = r->want.kind == LOCK_OWNER_FLOCK && r->want.mode == RANGE_EXCLUSIVE &&
                    r->lock_owner->ranges.n > 0;
    lock_request_send_step(r, upgrades ? STEP_TRY_UPGRADE : STEP_ACQUIRE);
}

static void retry_after_releases(struct lock_request *r, struct lock_file *f)
{
    r->retried = true;
    if (LIST_EMPTY(&f->releases)) {
        lock_request_retry(r);
        return;
    }
    lock_request_set_step(r, STEP_RETRY);
    r->retry_file = f;
    TAILQ_INSERT_TAIL(&f->retry, r, retry_link);
}

/* Return true if the mount may already be releasing a hold, although its program has not unlocked it. */
static bool is_given_up(const struct fs *fs, const Hf__Result *conflict)
{
    struct bytes holder = pack_bytes(conflict->holder);
    const struct lock_owner *l = lock_owner_with_text(fs, holder);
    return conflict->holder_deadline_ns == 0 &&
           (lock_owner_is_closed(fs, holder) || (l != NULL && l->n_orphans > 0));
}

/* Retry a request if the conflicting hold may belong to a closed file or to an abandoned wait.
 * Return: false if the conflict stands. */
static bool retry_conflict(struct lock_request *r, const Hf__Result *result)
{
    struct bytes holder = pack_bytes(result->holder);
    /* A lock on a name can conflict with one that this mount knows under another file. */
    struct lock_file *f = lock_owner_releasing(lock_request_fs(r), holder);
    /* No local release ends another client's hold, and a retry would probe that client again. */
    if (f == NULL && holder.size > 0 && !owner_is_of(&lock_request_fs(r)->namer, holder))
        return false;
    if (is_orphan(r))
        return false;
    if (r->unread_goal != 0) { /* The mount reads on during the round trip. */
        lock_request_retry(r);
        return true;
    }
    /* This also applies to a retry, because a close can pass the lock to an interrupted wait. */
    struct lock_file *granted = flock_expect_release(lock_request_fs(r), holder);
    if (granted != NULL) {
        retry_after_releases(r, granted);
        return true;
    }
    f = f != NULL ? f : r->lock_owner->file;
    if (r->retried || (LIST_EMPTY(&f->releases) && !is_given_up(f->fs, result)))
        return false;
    retry_after_releases(r, f);
    return true;
}

static void handle_upgrade_failure(struct lock_request *r, const Hf__Result *result)
{
    uint32_t code = result->code;
    if (code != LOCK_CONFLICT && code != LOCK_DELAYED) {
        lock_request_fail(r, errno_of_code(ERRNO_LOCK, code));
    } else if (is_orphan(r)) {
        lock_request_fail(r, EAGAIN);
    } else if (byte_ranges_all(&r->lock_owner->ranges)) {
        lock_request_granted(r); /* Another thread has upgraded the lock since. */
    } else if (r->want.sleep || !retry_conflict(r, result)) {
        /* Like Linux, drop the old lock before acquiring the new one: see flock(2). */
        lock_owner_set(r->lock_owner, r->want.start, r->want.end, RANGE_NONE);
        lock_request_send_step(r, STEP_DROP_SHARED);
    }
}

/* A cycle may include a lock that no program holds: one whose release the request overtook when the
 * session resumed, or an unreported grant to this owner.  The first retry can in turn overtake the
 * rollback of a grant to an abandoned command, because the mount learns of that grant too late. */
#define DEADLOCK_RETRIES 2u

static void handle_deadlock(struct lock_request *r)
{
    if (r->n_deadlocks++ >= DEADLOCK_RETRIES) {
        if (!kept_lock_defers(r))
            lock_request_fail(r, EDEADLK);
    } else if (r->lock_owner->ranges.n == 0) {
        flock_release_owner(r->lock_owner); /* Restarts the request. */
    } else {
        lock_request_send_step(r, STEP_ACQUIRE);
    }
}

static void handle_shared_dropped(struct lock_request *r)
{
    if (is_orphan(r))
        lock_request_finish(r, 0);
    else if (!r->want.sleep)
        lock_request_finish(r, EAGAIN);
    else
        lock_request_send_step(r, STEP_ACQUIRE);
}

/* Handle a response that reports that the mount's session, and with it all its flock and fcntl
 * locks, has been lost. */
static void handle_session_loss(struct lock_request *r)
{
    if (r->step == STEP_UNLOCK) /* An unlocked range must not be reported as lost. */
        lock_owner_set(r->lock_owner, r->want.start, r->want.end, RANGE_NONE);
    if (is_orphan(r)) /* The session may resume, with what the request was granted earlier. */
        lock_request_fail(r, ESTALE);
    else if (r->step == STEP_UNLOCK)
        lock_request_finish(r, r->lock_owner->lost ? ESTALE : 0);
    else if ((r->lock_owner->lost && !lock_owner_check(r->lock_owner)) ||
             (r->step == STEP_TRY_UPGRADE && r->lock_owner->ranges.n > 0))
        lock_request_fail(r, ESTALE);
    else if (r->step == STEP_DROP_SHARED)
        handle_shared_dropped(r);
    else
        lock_request_send_step(r, STEP_ACQUIRE);
}

/* Drop the kernel's cached size and times of the file before the lock call returns. The previous
 * holder may have changed them, and a seek to the stale end would overwrite its data. A name
 * without a file has no such attributes and is skipped. */
static void invalidate_attributes(const struct lock_request *r)
{
    const struct inode *i = r->handle->inode;
    if (i->snapshot.n_readers > 0)
        (void)handles_drop_snapshots(lock_request_fs(r), i);
    if (handle_is_wait(r->handle))
        i = inode_of_file(i->table, i->file_id);
    if (i != NULL && (i->kind != INODE_FREE || i->file_id != 0) && !lock_request_fs(r)->closed)
        fs_notify_attr_changed(lock_request_fs(r), i->number);
}

static void handle_grant(struct lock_request *r, const Hf__Result *result)
{
    struct fs *fs = lock_request_fs(r);
    struct lock_owner *l = r->lock_owner;
    struct inode *inode = r->handle->inode;
    r->has_downgraded |= is_downgrade(r);
    lock_request_apply_downgrade(r);
    if (lock_request_doubts_grant(r, result))
        return;
    lock_owner_granted_on(l, result->file_id);
    bind_inode_to_file(fs, inode, result->file_id);
    if (inode->vacant_index < result->index)
        inode->vacant_index = result->index;
    if (inode->is_leased)
        referent_set_leased(inode, false);
    l->token = result->token;
    /* The file may have another name than the one under which the mount saw it last. */
    if (result->file_id != 0 && result->file_id == inode->file_id && result->holder_path.len > 0 &&
        !bytes_equal(pack_bytes(result->holder_path), bytes_str(l->path)))
        l->place = PLACE_MOVED;
    lock_owner_changed(l);
    invalidate_attributes(r);
    lock_request_granted(r);
}

/* Return true if the cluster has ended a wait for a reason that does not apply to its caller. */
static bool must_wait_again(const struct lock_request *r, uint32_t code)
{
    if (is_orphan(r) || r->request.grace != NULL)
        return false;
    /* A restarted daemon cannot tell this command from that of another, interrupted thread. */
    if (code == LOCK_CANCELED)
        return true;
    /* A waiter for a name follows a renamed file, whose removal says nothing about another file
     * that the owner has locked since.  The retry names that file, so there is only one. */
    if (code != LOCK_NOT_FOUND || !r->by_name || !r->want.sleep)
        return false;
    const struct lock_owner *l = r->lock_owner;
    return !l->lost && lock_owner_holds(l) && lock_owner_target(l).file_id != 0;
}

/* Start a request again whose lease another client has renewed by its token. */
static void handle_pin(struct lock_request *r, uint64_t token)
{
    struct lease *lease = leases_find(&lock_request_fs(r)->leases, token);
    if (lease != NULL)
        leases_pin(lease);
    if (is_orphan(r) || handle_lost(r->handle))
        lock_request_fail(r, ESTALE);
    else
        lock_request_restart(r);
}

static bool lock_request_doubts_removal(struct lock_request *r);

static void on_removal_shown(void *arg, const struct client_reply *reply)
{
    struct lock_request *r = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    bool exists = node != NULL && node->file != NULL && node->file->n_links > 0;
    r->sent = false;
    if (lock_request_is_dropped(r))
        lock_request_restart(r);
    else if (exists && !is_orphan(r) && !r->lock_owner->lost)
        lock_request_send_step(r, STEP_ACQUIRE);
    else if (error != ETIMEDOUT || !lock_request_doubts_removal(r))
        lock_request_fail(r, ESTALE);
}

/* Verifies that the file whose removal has ended a wait is the descriptor's file.
 *
 * A waiter for a name follows the file when that is renamed, while another call can bind its
 * descriptor to a new file at the name.  The refusal names no file, so a query decides: if the
 * descriptor's file still has a name, the request waits for that file.
 *
 * Return true if the removed file that has ended a wait may not be the descriptor's file.  The
 * request then continues. */
static bool lock_request_doubts_removal(struct lock_request *r)
{
    struct fs *fs = lock_request_fs(r);
    const struct lock_owner *l = r->lock_owner;
    struct target target = lock_owner_target(l);
    if (!r->want.sleep || is_orphan(r) || l->lost)
        return false;
    /* `r->by_name` would be more exact than the scope, but does not survive a daemon restart. */
    if (l->scope == SCOPE_FILE || target.file_id == 0)
        return false;
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__SHOW;
    query.brief = true;
    target_query(&target, &query);
    r->sent =
        client_query(fs->client, &query, fs->options->timeout_ms, false, on_removal_shown, r) >= 0;
    return r->sent;
}

static void on_response(void *arg, const struct client_result *result)
{
    struct lock_request *r = arg;
    uint32_t code = result->status == 0 ? result->result->code : LOCK_INVALID;
    bool locks = r->step == STEP_TRY_UPGRADE || r->step == STEP_ACQUIRE;
    bool has_unread = false;
    struct fs *fs = lock_request_fs(r);
    quota_log(fs, result);
    /* The conflicting lock may be a local one whose RELEASE is waiting in the kernel. */
    if (code == LOCK_CONFLICT && !fs->closed && fs->driver.take_requests != NULL &&
        owner_is_of(&fs->namer, pack_bytes(result->result->holder)))
        has_unread = !fs->driver.take_requests(fs->driver.take_arg, &r->unread_goal);
    if (!has_unread)
        r->unread_goal = 0;
    r->sent = false;
    if (code == LOCK_TIMEOUT) { /* Only take_lease() limits a wait. */
        r->ignores_lease = true;
        code = LOCK_CANCELED;
    }
    if (locks && code != LOCK_OK)
        fuse_request_uncommit(&r->request, FUSE_REQUEST_INTERRUPT_GRACE_MS);
    /* The lock replaces the caller's O_EXCL lease only if it was granted on the lease's own
     * file. */
    bool has_left = code == LOCK_OK && r->lease != NULL &&
                    (result->result->file_id == 0 || result->result->file_id == r->lease->file_id);
    /* The lock may have replaced the lease, and then ended with its session. */
    bool may_have_left =
        client_is_session_loss(code) &&
        (r->lease != NULL ? result->may_have_run || code == LOCK_SESSION_ENDED : is_converting(r));
    bool has_lost_lease = locks && code == LOCK_NOT_HELD;
    uint64_t pinned_token = code == LOCK_EXISTS && r->lease != NULL ? r->lease->token : 0;
    settle_lease(r, has_left ? result->result : NULL,
                 result->status != 0 || may_have_left || has_lost_lease);
    r->is_granted = locks && code == LOCK_OK;
    r->may_hold |= r->is_granted;
    r->has_waited = result->has_waited;
    if (code == LOCK_OK)
        lock_request_doubt_others(r);
    if (lock_request_is_dropped(r)) {
        if (r->is_granted)
            lock_request_release_grant(r, result->result->token);
        lock_request_restart(r);
    } else if (locks && result->status != 0) {
        lock_request_fail(r, errno_of_status(result->status));
    } else if (result->status != 0) {
        lock_request_finish(r, errno_of_status(result->status));
    } else if (has_lost_lease) {
        lock_request_fail(r, ESTALE);
    } else if (may_have_left) {
        lock_request_fail(r, ETIMEDOUT);
    } else if (client_is_session_loss(code)) {
        handle_session_loss(r);
    } else if (pinned_token != 0) {
        handle_pin(r, pinned_token);
    } else if (r->is_granted) {
        handle_grant(r, result->result);
    } else if (r->step == STEP_TRY_UPGRADE) {
        handle_upgrade_failure(r, result->result);
    } else if (r->step == STEP_DROP_SHARED) {
        handle_shared_dropped(r);
    } else if (r->step == STEP_UNLOCK) {
        bool gone = code == LOCK_NOT_HELD || code == LOCK_NOT_OWNER;
        lock_owner_set(r->lock_owner, r->want.start, r->want.end, RANGE_NONE);
        lock_request_finish(r, gone ? 0 : errno_of_code(ERRNO_LOCK, code));
    } else if (code == LOCK_CONFLICT || code == LOCK_DELAYED) {
        if (!retry_conflict(r, result->result))
            lock_request_fail(r, EAGAIN);
    } else if (code == LOCK_DEADLOCK && !is_orphan(r)) {
        handle_deadlock(r);
    } else if (must_wait_again(r, code)) {
        lock_request_send_step(r, STEP_ACQUIRE);
    } else if (code != LOCK_NOT_FOUND || !lock_request_doubts_removal(r)) {
        lock_request_fail(r, errno_of_code(ERRNO_LOCK, code));
    }
}
