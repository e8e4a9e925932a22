#include "fs/calls/command/small_file_ops.h"

#include "fs/calls/command/lease_renew_release.h"
#include "fs/calls/command/lease_text.h"
#include "fs/calls/command/small_file_change.h"
#include "fs/calls/command/write_draft.h"
#include "fs/host/sys/open_files.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/file/permission.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/name_lock.h"
#include "fs/report/attr/attr.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/inode/lease_kind.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

/* Return true if a holder's change has missed its lock, because a concurrent rename has moved the
 * lock from the name to a file.  A retry addresses that file, so there is at most one. */
static bool has_missed_rename(const struct file_change *c)
{
    if (c->code != LOCK_NOT_HELD || c->holder == NULL)
        return false;
    /* A replay gets the result of the previous daemon's command, which may predate the file. */
    bool has_gained_file = (c->target.file_id == 0 || c->is_replayed) && c->inode->file_id != 0;
    bool still_holds = lock_owner_holds(c->holder) && !c->holder->lost;
    return has_gained_file && still_holds && fuse_request_waiting(&c->request);
}

/* Limit a change by name to a file that another mount may have stored. */
static void store_no_file(Hf__Command *command)
{
    command->flags &= ~LOCK_F_MAKE;
    command->uid = command->gid = command->perm = UINT32_MAX;
}

/* ---- WRITE -------------------------------------------------------------------------------- */

static void on_noted(struct lease_change *a, int error)
{
    struct handle *handle = handle_find(a->request.fs, a->context);
    if (error != 0 && handle != NULL)
        handle_discard_line(handle);
    /* The lease has ended.  A descriptor of the name stays valid if the lease was not the caller's. */
    if (error == ENOENT)
        fuse_request_reply_errno(&a->request,
                                 a->command.only != 0 || a->token != 0 ? ESTALE : EPERM);
    fuse_req_t request = error == 0 ? fuse_request_take(&a->request) : NULL;
    if (request != NULL)
        (void)fs_reply_write(request, a->note.size);
}

/* Return true if the cluster may have refused a write because the name is held as a lease. */
static bool may_be_leased(const struct file_change *c)
{
    return c->code == LOCK_CONFLICT || (c->code == LOCK_NOT_FOUND && inode_is_lease(c->inode));
}

static void on_written(struct file_change *c, int error)
{
    struct fs *fs = c->request.fs;
    if (error == 0) {
        name_lock_bind_ended_lease(fs, c->inode, c->file_id, c->index);
        file_change_take_id(c);
        if (c->inode->file_id == c->file_id)
            name_access_granted(c->handle, NEEDS_WRITE);
        inode_touch(c->inode, 0);
        fuse_req_t request = fuse_request_take(&c->request);
        if (request != NULL)
            (void)fs_reply_write(request, c->context);
    } else if (has_missed_rename(c)) {
        small_file_ops_write(fuse_request_hand_over(&c->request), c->handle, buf_bytes(&c->text),
                             c->offset, c->offset < 0, false);
    } else if (may_be_leased(c) && !fs->options->files && fuse_request_waiting(&c->request)) {
        struct target target = target_of_inode(c->inode);
        bool is_of_lease = inode_is_lease(c->inode) && lock_owner_of_handle(c->handle) == NULL;
        /* The name is held as a lease, perhaps the caller's from an earlier mount. Store the data
         * as that lease's note instead of as file content. */
        struct written_command note = {.verb = COMMAND_NOTE,
                                       .only = is_of_lease ? c->inode->id : 0,
                                       .note = buf_bytes(&c->text)};
        lease_change_start(fuse_request_hand_over(&c->request), &target, c->handle, &note,
                           c->handle->number, on_noted);
    } else {
        handle_discard_line(c->handle);
        if (c->code == LOCK_CONFLICT)
            fuse_request_reply_errno(&c->request, EPERM);
        else if (c->code == LOCK_NOT_FOUND || c->code == LOCK_NO_PARENT) /* The file was removed. */
            fuse_request_reply_errno(&c->request, ESTALE);
    }
}

/* Return true if the caller has lost a lease at `path`.  Its touch(1) is then a renewal, and must
 * not store a file that looks as if the lease still existed. */
static bool caller_lost_lease(const struct fuse_request *r, const char *path)
{
    struct fs *fs = r->fs;
    struct lineage caller;
    if (!leases_know(&fs->leases, path))
        return false;
    fuse_request_lineage(r, &caller);
    return leases_remembered(&fs->leases, path, r->caller.uid, &caller);
}

/* Address the small file that the inode's lease may have become.  Without a token, the cluster
 * rejects the command while the lease exists, instead of changing the lease's contents. */
static void address_file_of_lease(struct file_change *c, Hf__Command *command)
{
    command->token = 0;
    command->flags &= ~LOCK_F_ANYWHERE;
    command->flags |= LOCK_F_OR_NAME; /* Never write to a replacement of the file. */
    c->target.file_id = c->target.file_id != 0 ? c->target.file_id : c->inode->id;
}

static void on_late_text_written(struct file_change *c, int error)
{
    if (c->code == LOCK_NOT_FOUND)
        LOG_WARN_LIMITED(
            "write refused: the lock is no longer held; stop the work, and acquire the lock again",
            "path=%s pid=%d", log_quote(bytes_str(c->target.path)), c->request.caller.pid);
    on_written(c, error);
}

void small_file_ops_write(fuse_req_t req,
                          struct handle *handle,
                          struct bytes text,
                          off_t off,
                          bool is_append,
                          bool is_late)
{
    Hf__Command command = HF__COMMAND__INIT;
    uint64_t at = off > 0 ? (uint64_t)off : 0;
    if (!is_append && at >= LOCK_FILE_BYTES_MAX) {
        (void)fs_reply_err(req, EFBIG);
        return;
    }
    size_t room = LOCK_FILE_BYTES_MAX - (is_append ? 0 : (size_t)at);
    if (text.size > room)
        text.size = room; /* A short write; the next write fails with EFBIG. */
    struct target target = target_of_inode(handle->inode);
    struct file_change *c = file_change_new(req, &target, handle->inode, handle,
                                            is_late ? on_late_text_written : on_written);
    c->context = text.size;
    c->offset = is_append ? -1 : (off_t)at;
    buf_add(&c->text, text.data, text.size);
    int error = file_change_fence(c, &command);
    if (error != 0) {
        file_change_end(c, error);
        return;
    }
    file_change_fill(c, &command);
    if (inode_is_lease(handle->inode) && !handle->fs->options->files &&
        (command.flags & LOCK_F_MAKE) == 0)
        address_file_of_lease(c, &command); /* on_written() retries a rejected write as a note. */
    if (is_late)
        store_no_file(&command);
    command.flags |= is_append ? LOCK_F_APPEND : 0;
    command.start = is_append ? 0 : at;
    file_change_send(c, &command);
}

/* ---- OPEN with O_TRUNC -------------------------------------------------------------------- */

static void reply_open(struct file_change *c, int error)
{
    struct fs *fs = c->request.fs;
    fuse_req_t request = fuse_request_take(&c->request);
    if (error == 0) {
        inode_set_size(c->inode, 0);
        if (fs_reply_open(request, &c->fi) == 0)
            return;
    } else {
        (void)fs_reply_err(request, error);
    }
    handle_unref(fs, c->handle); /* No RELEASE follows a failed OPEN. */
}

static void on_size_shown(void *arg, const struct client_reply *reply)
{
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    if (node != NULL)
        error = node->file != NULL && node->file->size > 0 ? ESTALE : 0;
    file_change_end(arg, error);
}

static void on_emptied(struct file_change *c, int error)
{
    /* If the file was removed since the lookup, the open counts as preceding the removal. */
    if ((c->code == LOCK_NOT_FOUND && !c->bypasses_name_lock) || c->code == LOCK_NOT_HELD)
        error = 0;
    if (error != ESTALE || !fuse_request_waiting(&c->request)) {
        reply_open(c, error);
        return;
    }
    /* A former holder may reopen an empty lock file with `>` in order to lock it again.  The inode
     * cannot tell whether the file is empty, because another host may have written it. */
    struct file_change *query = file_change_new(fuse_request_hand_over(&c->request), &c->target,
                                                c->inode, c->handle, reply_open);
    query->fi = c->fi;
    fuse_request_commit(&query->request, NULL);
    cluster_show(&query->request, query->target, SHOW_BRIEF, on_size_shown);
}

bool small_file_ops_truncate(fuse_req_t req, struct handle *handle, const struct fuse_file_info *fi)
{
    const struct inode *i = handle->inode;
    Hf__Command command = HF__COMMAND__INIT;
    bool has_text =
        inode_is_lease(i) ? handle->fs->options->files && !i->admits_waiters : i->file_id != 0;
    if ((fi->flags & O_TRUNC) == 0 || !has_text || tree_lock_is_at(i->path))
        return false;
    struct target target = target_of_inode(i);
    struct file_change *c = file_change_new(req, &target, handle->inode, handle, on_emptied);
    c->fi = *fi;
    file_change_fill(c, &command);
    command.flags |= LOCK_F_CUT;
    file_change_send(c, &command);
    return true;
}

/* ---- SETATTR ------------------------------------------------------------------------------ */

/* Copy the attributes that the cluster has stored into the inode, for the reply. */
static void apply_attributes(const struct file_change *c)
{
    struct inode *i = c->inode;
    struct ownership o = inode_ownership(i);
    if ((c->to_set & FUSE_SET_ATTR_MODE) != 0)
        o.perm = c->attr.st_mode & 0777u;
    if ((c->to_set & FUSE_SET_ATTR_UID) != 0)
        o.uid = c->attr.st_uid;
    if ((c->to_set & FUSE_SET_ATTR_GID) != 0)
        o.gid = c->attr.st_gid;
    inode_store_ownership(i, o);
    if ((c->to_set & FUSE_SET_ATTR_SIZE) != 0)
        inode_set_size(i, c->attr.st_size);
    inode_set_times(i, c->mtime_ns != 0 ? c->mtime_ns : i->time_ns, clock_wall_ns(clock_system()));
}

void small_file_ops_setattr_done(struct file_change *c, int error)
{
    struct lease *left = leases_find(&c->request.fs->leases, c->context);
    /* True if the command was sent to turn the caller's lease into an ordinary file. */
    bool was_lease = left != NULL && left->left;
    bool is_pinned = was_lease && c->code == LOCK_EXISTS; /* Another client has renewed it. */
    if (was_lease && error != 0) {
        lease_ref(left);
        leases_not_released(left);
        if (is_pinned)
            leases_pin(left);
        lease_unref(left);
    }
    if (is_pinned ? fuse_request_waiting(&c->request) : !was_lease && has_missed_rename(c)) {
        fuse_req_t req = fuse_request_hand_over(&c->request);
        if (!small_file_ops_setattr(req, c->inode, c->handle, &c->attr, c->to_set))
            (void)fs_reply_err(req, error);
        return;
    }
    if (error != 0) {
        if (c->code == LOCK_NOT_FOUND)
            /* The file was removed after the open. */
            fuse_request_reply_errno(&c->request, ESTALE);
        if (c->code == LOCK_CONFLICT) /* Another process has leased the name since. */
            fuse_request_reply_errno(&c->request, EPERM);
        return;
    }
    struct ownership before = inode_ownership(c->inode);
    apply_attributes(c);
    if (was_lease) {
        leases_left(left);
        bind_inode_to_file(c->request.fs, c->inode, c->file_id);
        referent_set_leased(c->inode, false);
    }
    file_change_take_id(c);
    if ((c->to_set & (FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID)) != 0 &&
        c->handle == NULL && c->inode->file_id == c->file_id)
        name_access_keep(c->inode, before, &c->credentials);
    attr_reply(fuse_request_take(&c->request), c->inode, 0);
}

/* A name that is free or leased has no contents to truncate. */
static void on_name_emptied(struct file_change *c, int error)
{
    if (c->code == LOCK_NOT_FOUND || c->code == LOCK_NO_PARENT || c->code == LOCK_CONFLICT ||
        c->code == LOCK_IS_DIR)
        attr_reply(fuse_request_take(&c->request), c->inode, 0);
    else
        small_file_ops_setattr_done(c, error);
}

/* Return true if the calling process itself acquired the lease, not an ancestor or descendant. The
 * kernel does not report which descriptor a mode change uses. */
static bool is_creator(const struct file_change *c, const struct lease *lease)
{
    struct lineage caller;
    fuse_request_lineage(&c->request, &caller);
    return lease->n_successors > 0 && caller.n > 0 &&
           process_equal(lease->successors[0], caller.ids[0]);
}

uint64_t small_file_ops_mtime(const struct stat *attr, int to_set)
{
    int64_t s = attr->st_mtim.tv_sec;
    if ((to_set & FUSE_SET_ATTR_MTIME_NOW) != 0 ||
        (to_set & (FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_ATIME_NOW)) == FUSE_SET_ATTR_ATIME_NOW)
        return clock_wall_ns(clock_system());
    if ((to_set & FUSE_SET_ATTR_MTIME) == 0)
        return 0;
    if (s < 0 || s > INT64_MAX / (int64_t)NS_PER_S - 1) /* Clamp, as local file systems do. */
        return s < 0 ? 1 : (uint64_t)INT64_MAX;
    uint64_t ns = (uint64_t)s * NS_PER_S + (uint64_t)attr->st_mtim.tv_nsec;
    return ns > 0 ? ns : 1;
}

static void
fill_attributes(struct file_change *c, const struct stat *attr, int to_set, Hf__Command *command)
{
    if ((to_set & FUSE_SET_ATTR_MODE) != 0)
        command->perm = attr->st_mode & 0777u;
    if ((to_set & FUSE_SET_ATTR_UID) != 0)
        command->uid = attr->st_uid;
    if ((to_set & FUSE_SET_ATTR_GID) != 0)
        command->gid = attr->st_gid;
    if ((to_set & FUSE_SET_ATTR_SIZE) != 0) {
        command->start = (uint64_t)attr->st_size;
        command->flags |= LOCK_F_CUT;
    }
    bool sets_time =
        (to_set & (FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_MTIME_NOW)) == FUSE_SET_ATTR_MTIME;
    if (c->handle == NULL &&
        (sets_time || (to_set & (FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID)) != 0))
        file_change_require(c, NEEDS_OWNER, command);
    c->attr = *attr;
    c->to_set = to_set;
    c->mtime_ns = command->mtime_ns = small_file_ops_mtime(attr, to_set);
}

static void on_lease_truncated(struct file_change *c, int error)
{
    if (error == 0)
        name_lock_bind_ended_lease(c->request.fs, c->inode, c->file_id, c->index);
    if (c->code == LOCK_NOT_FOUND || c->code == LOCK_NOT_HELD)
        fuse_request_reply_errno(&c->request, EPERM);
    else
        small_file_ops_setattr_done(c, error);
}

/* Truncate another mount's lease, which succeeds only if it has become a small file. */
static void
truncate_remote_lease(fuse_req_t req, struct handle *handle, const struct stat *attr, int to_set)
{
    Hf__Command command = HF__COMMAND__INIT;
    struct target target = target_of_inode(handle->inode);
    struct file_change *c =
        file_change_new(req, &target, handle->inode, handle, on_lease_truncated);
    file_change_fill(c, &command);
    address_file_of_lease(c, &command);
    fill_attributes(c, attr, to_set, &command);
    file_change_send(c, &command);
}

/* Return true if a SETATTR request changes nothing, which any user may do. Requests replayed after
 * a daemon restart are excluded, because the inode may already show the effect of their command. */
static bool
is_no_op(const struct fs *fs, const struct inode *i, const struct stat *attr, int to_set)
{
    bool changes_uid = (to_set & FUSE_SET_ATTR_UID) != 0 && attr->st_uid != i->uid;
    bool changes_gid = (to_set & FUSE_SET_ATTR_GID) != 0 && attr->st_gid != i->gid;
    bool sets_more = (to_set & ~(FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID | FUSE_SET_ATTR_CTIME)) != 0;
    return fs->pending_commands == NULL && !changes_uid && !changes_gid && !sets_more;
}

/* Return true if the caller's descriptor of the inode holds a lock.  The kernel does not report which
 * descriptor fchmod(2), fchown(2) or futimens(2) uses. */
static bool has_locked(fuse_req_t req, const struct inode *inode, const struct handle *handle)
{
    struct fs *fs = fuse_request_fs(req);
    struct target name = target_of_inode(inode);
    struct lineage caller;
    if (handle != NULL || lock_file_find(fs, &name) == NULL)
        return handle != NULL && lock_owner_of_handle(handle) != NULL;
    (void)process_identify(fs->processes, (uint32_t)fuse_req_ctx(req)->pid, &caller);
    if (lock_owner_of_lease_inode(fs, inode, fuse_req_ctx(req)->uid, &caller) != NULL)
        return true;
    const struct lock_owner *l =
        lock_owner_find_authorized(fs, &name, fuse_req_ctx(req)->uid, &caller);
    return l != NULL && lock_owner_uses_inode(l, inode);
}

/* Return true if the caller's descriptor of the inode has lost its lock. */
static bool has_lost_lock(fuse_req_t req, const struct inode *inode)
{
    struct fs *fs = fuse_request_fs(req);
    const struct lock_file *f = lock_file_of(fs, inode);
    struct lineage caller;
    if (f == NULL)
        return false;
    (void)process_identify(fs->processes, (uint32_t)fuse_req_ctx(req)->pid, &caller);
    FOREACH_OWNER(l, f) {
        if (l->lost && l->notice != NOTICE_DISMISSED && lock_owner_uses_inode(l, inode) &&
            lock_owner_authorized(l, fuse_req_ctx(req)->uid, &caller))
            return !lock_owner_check(l);
    }
    return false;
}

/* With `-o files`, a leased file is an ordinary file on every mount except the one that holds the
 * lease. */
static bool is_ordinary_here(const struct fs *fs, const struct inode *i, const struct lease *lease)
{
    return fs->options->files && i->file_id != 0 && (lease == NULL || lease->left);
}

/* Return true if a request without a descriptor has reached an unlinked inode or a lost lock. */
static bool is_stale_for_caller(fuse_req_t req, struct inode *inode, bool is_file)
{
    if (name_lock_hide_unlinked(fuse_request_fs(req), inode) && !has_locked(req, inode, NULL))
        return true;
    return !is_file && has_lost_lock(req, inode);
}

static bool sets_only_times(int to_set)
{
    return (to_set &
            (FUSE_SET_ATTR_SIZE | FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID)) == 0;
}

bool small_file_ops_setattr(
    fuse_req_t req, struct inode *inode, struct handle *handle, const struct stat *attr, int to_set)
{
    struct fs *fs = fuse_request_fs(req);
    struct lease *lease = inode_is_lease(inode) ? leases_find(&fs->leases, inode->id) : NULL;
    bool is_file = !inode_is_lease(inode) || has_locked(req, inode, handle) ||
                   is_ordinary_here(fs, inode, lease);
    if (is_file)
        lease = NULL;
    bool prepares = (to_set & FUSE_SET_ATTR_MODE) != 0 ||
                    (fs->options->files && (to_set & (FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID)) != 0);
    bool cuts = (to_set & FUSE_SET_ATTR_SIZE) != 0 &&
                (fs->options->files || (lease_text_is_possible(lease) && !draft_is_kept(lease) &&
                                        permission_for_lease(req, lease)));
    Hf__Command command = HF__COMMAND__INIT;
    if (handle == NULL && is_stale_for_caller(req, inode, is_file)) {
        (void)fs_reply_err(req, file_change_lost_errno(fs));
        return true;
    }
    /* A stored file still gets a new ctime. */
    if ((inode_is_lease(inode) || inode->file_id == 0 || inode->n_links == 0) &&
        is_no_op(fs, inode, attr, to_set)) {
        attr_reply(req, inode, 0);
        return true;
    }
    bool truncates_remote =
        !is_file && lease == NULL && !cuts && (to_set & FUSE_SET_ATTR_SIZE) != 0;
    if (truncates_remote && handle != NULL && !handle_lost(handle)) {
        truncate_remote_lease(req, handle, attr, to_set);
        return true;
    }
    if (!is_file && (lease == NULL || !prepares) && !cuts)
        return false;
    bool empties_name =
        is_file && inode->file_id == 0 && (to_set & FUSE_SET_ATTR_SIZE) != 0 && attr->st_size == 0;
    if ((to_set & FUSE_SET_ATTR_SIZE) != 0 && attr->st_size > (off_t)LOCK_FILE_BYTES_MAX) {
        (void)fs_reply_err(req, EFBIG);
        return true;
    }
    struct target target = target_of_inode(inode);
    struct file_change *c = file_change_new(
        req, &target, inode, handle, empties_name ? on_name_emptied : small_file_ops_setattr_done);
    int error = file_change_fence(c, &command);
    bool is_unlocked_name = is_file && inode->file_id == 0 && c->holder == NULL;
    if (error == 0 && is_unlocked_name && sets_only_times(to_set) &&
        caller_lost_lease(&c->request, c->target.path)) {
        error = ESTALE;
        /* The close of the descriptor that touch(1) has opened must store no file either. */
        for (struct handle *h = LIST_FIRST(&inode->handles); h != NULL; h = LIST_NEXT(h, in_inode))
            referent_apply(h, ON_USE);
    }
    if (error != 0) {
        file_change_end(c, error);
        return true;
    }
    file_change_fill(c, &command);
    if (empties_name)
        store_no_file(&command);
    if (prepares && lease != NULL) {
        if (handle_lease(handle) != lease && !fuse_request_owns(&c->request, lease)) {
            file_change_end(c, EPERM);
            return true;
        }
        /* A process that sets the mode or owner of a file that it created with O_EXCL is preparing
         * the file for others, as install(1) does, so the lease becomes an ordinary file. A script
         * that runs chmod(1) in a child process only shares its lock file, and keeps the lease. */
        if (is_creator(c, lease) && lease_becomes_file(fs->options, lease, CALL_CHMOD)) {
            if (lease->draft_state == DRAFT_TOO_LONG) {
                file_change_end(c, EFBIG);
                return true;
            }
            leases_leaving(lease);
            c->context = command.token = lease->token;
            command.flags |= LOCK_F_LEAVE | LOCK_F_ANYWHERE | LOCK_F_UNPINNED;
        }
    }
    fill_attributes(c, attr, to_set, &command);
    if ((command.flags & LOCK_F_LEAVE) != 0 && draft_is_kept(lease)) {
        buf_add(&c->text, lease->draft.data, lease->draft.size);
        command.flags |= LOCK_F_CUT;
        if (command.mtime_ns == 0) /* cp -p has already set the time. */
            command.mtime_ns = inode->time_ns;
    } else if (lease != NULL && !lease->stores_text && lease_text_is_possible(lease)) {
        command.flags |= LOCK_F_CUT; /* The cluster would otherwise make the note the contents. */
        command.mtime_ns = command.mtime_ns != 0 ? command.mtime_ns : inode->time_ns;
    }
    file_change_send(c, &command);
    return true;
}

/* ---- FLUSH -------------------------------------------------------------------------------- */

static void on_made(struct file_change *c, int error)
{
    referent_apply(c->handle, ON_STORED);
    if (error == 0)
        file_change_take_id(c);
    /* The other errors come from a change that could have followed the creation on a disk, such as
     * another host's file or the removal of the directory. */
    if (error != ETIMEDOUT && error != ENOSPC)
        fuse_request_reply_errno(&c->request, 0);
}

bool small_file_ops_flush(fuse_req_t req, struct handle *handle)
{
    struct inode *i = handle->inode;
    Hf__Command command = HF__COMMAND__INIT;
    if (!referent_is(handle, REFERENT_NEW_NAME))
        return false;
    /* Do not store the file while the program that opened it still has it open. A shell's `exec
     * 9>FILE` closes a duplicate of the descriptor immediately and locks the file later. Each
     * command that runs in between also closes a duplicate. */
    uint32_t tid = (uint32_t)fuse_req_ctx(req)->pid;
    if ((handle->creator_pid != 0 && !process_has_thread(handle->creator_pid, tid)) ||
        open_files_has(tid, i->path))
        return false;
    referent_apply(handle, ON_CLOSE);
    struct target target = target_of_inode(i);
    struct file_change *c = file_change_new(req, &target, i, handle, on_made);
    c->request.is_flush = true;
    file_change_fill(c, &command);
    command.flags |= LOCK_F_CREATE;
    command.mtime_ns = i->time_ns;
    file_change_send(c, &command);
    return true;
}

void small_file_ops_release(const struct handle *handle)
{
    const struct inode *i = handle->inode;
    Hf__Command command = HF__COMMAND__INIT;
    struct target target = target_of_inode(i);
    ProtobufCBinaryData path;
    if (!referent_is(handle, REFERENT_NEW_NAME) || handle->fs->closed)
        return;
    command.op = LOCK_OP_WRITE;
    command.flags = LOCK_F_MAKE | LOCK_F_CREATE;
    target_command(&target, &command, &path);
    command.mtime_ns = i->time_ns;
    command.uid = handle->ownership.uid;
    command.gid = handle->ownership.gid;
    command.perm = handle->ownership.perm;
    /* The file is closed, so an error cannot be reported. */
    (void)cluster_command(handle->fs, &command, handle->fs->options->timeout_ms, NULL, NULL);
}
