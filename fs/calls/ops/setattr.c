/* FUSE handler for SETATTR: touch renews a lease; chmod, chown and truncate change small files. */
#include "fs/calls/ops/ops.h"

#include "fs/calls/command/dir_command.h"
#include "fs/calls/command/lease_renew_release.h"
#include "fs/calls/command/small_file_change.h"
#include "fs/calls/command/small_file_ops.h"
#include "fs/calls/command/write_draft.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/file/permission.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/report/attr/attr.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/wire/pack.h"

#include <errno.h>

/* Return true if stat(2) of a lease shows the mtime of its file instead of the lease's. */
static bool has_own_mtime(const struct inode *inode)
{
    return inode->kind == INODE_HOLD && inode->type == S_IFREG && !tree_lock_is_at(inode->path);
}

static void on_touched(struct lease_change *a, int error)
{
    struct fs *fs = a->request.fs;
    if (error == ENOENT && a->target.file_id != 0) /* The inode's file no longer has the lease. */
        fuse_request_reply_errno(&a->request, ESTALE);
    fuse_req_t request = error == 0 ? fuse_request_take(&a->request) : NULL;
    if (request == NULL)
        return;
    struct inode *inode = inode_get(&fs->inodes, a->context);
    const struct handle *locked = a->lock_owner != NULL ? a->lock_owner->handle : NULL;
    bool is_locked = locked != NULL && locked->inode == inode;
    if (inode == NULL || (inode->kind == INODE_HOLD && inode->id != a->token && !is_locked)) {
        /* The lease has ended, and the caller holds the name through another inode. */
        (void)fs_reply_err(request, ESTALE);
        return;
    }
    inode_touch(inode, a->command.mtime_ns);
    attr_reply(request, inode, 0);
}

/* Return the errno (or 0) for truncating a lock. A lock has no content, so for its holder this is a
 * no-op. */
static int truncate_error(fuse_req_t req, const struct inode *inode, const struct handle *handle)
{
    struct fs *fs = fuse_request_fs(req);
    if (handle != NULL && handle_lost(handle))
        return ESTALE;
    if (inode->kind == INODE_FREE || handle_lease(handle) != NULL ||
        (handle != NULL && lock_owner_of_handle(handle) != NULL))
        return 0;
    const struct lease *h = leases_find(&fs->leases, inode->id);
    bool allowed = h != NULL && permission_for_lease(req, h);
    return !allowed ? EPERM : h->state == LEASE_ENDED ? ESTALE : 0;
}

/* Return the mtime to set when a lock is touched. An explicit time is kept exactly. */
static uint64_t mtime_of(const struct inode *inode, const struct stat *attr, int to_set)
{
    bool named = (to_set & FUSE_SET_ATTR_MTIME) != 0 && (to_set & FUSE_SET_ATTR_MTIME_NOW) == 0;
    if ((to_set & (FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_MTIME_NOW)) == 0 && inode->type == S_IFDIR)
        return inode->time_ns; /* Only atime is being set. */
    if (!named)
        return clock_wall_ns(clock_system());
    return small_file_ops_mtime(attr, to_set);
}

static void setattr_directory(
    fuse_req_t req, struct inode *inode, const struct stat *attr, int to_set, uint64_t mtime_ns)
{
    const int ours = FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID;
    Hf__Command command = HF__COMMAND__INIT;
    command.op = LOCK_OP_SETATTR;
    /* Change only the directory whose mode the kernel checked, not one that has replaced it. */
    command.token = inode->id;
    command.uid = (to_set & FUSE_SET_ATTR_UID) != 0 ? attr->st_uid : UINT32_MAX;
    command.gid = (to_set & FUSE_SET_ATTR_GID) != 0 ? attr->st_gid : UINT32_MAX;
    command.perm = (to_set & FUSE_SET_ATTR_MODE) != 0 ? attr->st_mode & 07777u : UINT32_MAX;
    command.mtime_ns = mtime_ns;
    struct target target = target_of_inode(inode);
    struct buf credentials = BUF_INIT;
    if ((to_set & ours) != 0) {
        name_access_caller(req, inode, NEEDS_OWNER, &credentials);
        command.credentials = pack_binary(buf_bytes(&credentials));
        command.needs = NEEDS_OWNER;
    }
    dir_command_start(req, &target, &command, ERRNO_DIRECTORY, inode->number);
    buf_deinit(&credentials);
}

void ops_setattr(
    fuse_req_t req, fuse_ino_t ino, struct stat *attr, int to_set, struct fuse_file_info *fi)
{
    const int times = FUSE_SET_ATTR_ATIME | FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_ATIME_NOW |
                      FUSE_SET_ATTR_MTIME_NOW;
    struct inode *inode = inode_get(&fuse_request_fs(req)->inodes, ino);
    struct handle *handle = fi != NULL ? handle_of(req, fi) : NULL;
    struct written_command renew = {.verb = COMMAND_RENEW};
    int error = 0;
    if (fi != NULL && handle == NULL)
        return;
    if (inode == NULL) {
        (void)fs_reply_err(req, ESTALE);
        return;
    }
    if (handle != NULL ? referent_is_removed(handle) : inode_is_detached(inode)) {
        (void)fs_reply_err(req, file_change_lost_errno(fuse_request_fs(req)));
        return;
    }
    if (handle == NULL && !name_access_may_change(req, inode)) {
        (void)fs_reply_err(req, EACCES);
        return;
    }
    uint64_t directory_mtime_ns =
        (to_set & times) != 0 ? mtime_of(inode, attr, to_set) : inode->time_ns;
    if (inode->kind == INODE_DIRECTORY) {
        setattr_directory(req, inode, attr, to_set, directory_mtime_ns);
        return;
    }
    if (inode->type == S_IFDIR &&
        (to_set & (FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID)) != 0) {
        setattr_directory(req, inode, attr, to_set, directory_mtime_ns);
        return;
    }
    if (!tree_lock_is_at(inode->path) && (inode->type == S_IFREG || inode->kind == INODE_FREE) &&
        small_file_ops_setattr(req, inode, handle, attr, to_set))
        return;
    if ((to_set & (FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID)) != 0)
        error = EPERM; /* A lock's owner and mode are fixed when it is acquired. */
    else if ((to_set & FUSE_SET_ATTR_SIZE) != 0)
        error = truncate_error(req, inode, handle);
    else if ((to_set & times) != 0) {
        renew.mtime_ns = mtime_of(inode, attr, to_set);
        renew.touches_file = has_own_mtime(inode);
        renew.only = inode->kind == INODE_HOLD ? inode->id : 0;
        struct target target = target_of_inode(inode);
        lease_change_start(req, &target, handle, &renew, ino, on_touched);
        return;
    }
    if (error != 0) {
        (void)fs_reply_err(req, error);
        return;
    }
    struct lease *lease =
        inode_is_lease(inode) ? leases_find(&fuse_request_fs(req)->leases, inode->id) : NULL;
    if ((to_set & FUSE_SET_ATTR_SIZE) != 0 && draft_is_kept(lease))
        draft_truncate(lease, (uint64_t)attr->st_size);
    attr_reply(req, inode, 0);
}
