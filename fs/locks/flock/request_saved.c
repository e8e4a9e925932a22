/* Restores the flock and fcntl requests that are still in progress although the kernel no
 * longer waits for them.
 *
 * After a daemon restart, every request that the kernel still waits for is replayed, and its
 * command is matched by content (fs/locks/cluster/pending_commands.h). Only the other requests are saved, in
 * their lock owner's record. */
#include "fs/locks/flock/request_internal.h"

#include "fs/locks/cluster/pending_commands.h"
#include "raftstore/base/protocol.h"

/* Reattach a restored request, which the kernel no longer waits for, to its pending command. If the
 * client has no such command, undo the request. */
static void reattach_command(struct lock_request *r)
{
    Hf__Command command;
    ProtobufCBinaryData path;
    lock_command_fill(&command, &path, r->lock_owner, LOCK_OP_ACQUIRE, r->want.start, r->want.end);
    command.mode = (uint32_t)r->want.mode;
    command.wait_ms = r->want.sleep ? UINT64_MAX : 0;
    command.agent = lock_request_agent(r);
    if (pending_commands_find_lock(lock_request_fs(r), &command) == NULL) {
        if (r->lease != NULL) {
            lease_end(r->lease, loss_cause(LOSS_UNCONFIRMED));
            lease_unref(r->lease);
        }
        r->lease = NULL;
        lock_request_undo(r);
        return;
    }
    if (!lock_request_send(r, STEP_ACQUIRE, &command))
        return;
    if (r->orphan == ORPHAN_IN_PLACE)
        lock_request_set_timer(r, FLOCK_RESTART_WAIT_MS);
    else
        lock_request_cancel_orphan(r);
}

/* If a rename of the locked name was pending when the previous daemon died, also release the lock
 * under the new name, to which it may have moved. The owner string is unique, so this release
 * cannot affect another lock. */
static void release_renamed(const struct lock_request *r)
{
    struct fs *fs = lock_request_fs(r);
    const struct pending_command *renamed =
        pending_commands_find(fs, LOCK_OP_RENAME, r->lock_owner->path, NULL);
    Hf__Command command;
    ProtobufCBinaryData path;
    if (renamed == NULL || renamed->command->n_paths < 2 || r->lock_owner->file->file_id != 0)
        return;
    lock_command_fill(&command, &path, r->lock_owner, LOCK_OP_RELEASE, r->want.start, r->want.end);
    path = renamed->command->paths[1];
    command.parent_id = renamed->command->parent2_id;
    /* Best effort: the lock is also released when the session closes or expires. */
    (void)lock_command_send_release(fs, &command, NULL, NULL);
}

void flock_orphan_restore(struct lock_owner *l, const Saved__Orphan *m)
{
    struct fs *fs = l->file->fs;
    struct lock_request *r = lock_request_new(fs);
    r->request.fs = fs;
    r->request.caller = (struct fuse_ctx){.uid = l->uid, .pid = (pid_t)m->thread};
    r->handle = l->handle;
    handle_ref(r->handle);
    r->process = l->process;
    r->want = (struct lock_want){.kind = l->kind, .sleep = m->sleeps, .end = RANGE_END};
    if (m->want != NULL) {
        r->want.mode = (enum range_mode)m->want->mode;
        r->want.start = m->want->start;
        r->want.end = UINT64_MAX - m->want->end_inverted;
    }
    lock_request_join(r, l);
    lock_request_set_orphan(r, m->in_place ? ORPHAN_IN_PLACE : ORPHAN_FINAL);
    r->lease = m->lease != 0 ? leases_find(&fs->leases, m->lease) : NULL;
    if (r->lease != NULL)
        lease_ref(r->lease);
    if (m->doubted_token != 0) {
        lock_request_set_step(r, STEP_ACQUIRE);
        r->has_downgraded = r->orphan == ORPHAN_IN_PLACE;
        if (r->orphan == ORPHAN_IN_PLACE)
            lock_request_set_timer(r, FLOCK_RESTART_WAIT_MS);
        lock_request_check_place(r, m->doubted_token);
    } else if (m->step == SAVED_STEP_RELEASE) {
        r->want.mode = RANGE_NONE;
        release_renamed(r);
        lock_request_send_step(r, STEP_UNLOCK);
    } else if (m->step == SAVED_STEP_ACQUIRE) {
        reattach_command(r);
    } else if (m->step == SAVED_STEP_AWAIT_RESTART && r->orphan == ORPHAN_IN_PLACE) {
        lock_request_set_step(r, STEP_ACQUIRE); /* The previous daemon received the grant. */
        lock_request_set_step(r, STEP_AWAIT_RESTART);
        lock_request_set_timer(r, FLOCK_RESTART_WAIT_MS);
    } else {
        lock_request_undo(r);
    }
}
