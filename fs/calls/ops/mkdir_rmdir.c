/* FUSE handlers for MKDIR and RMDIR, for both replicated directories and locks
 * that appear as directories.
 *
 * The kernel has already checked the permission bits (default_permissions). */
#include "fs/calls/ops/ops.h"

#include "fs/calls/command/dir_command.h"
#include "fs/calls/command/lease_acquire.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/locks/file/permission.h"
#include "fs/report/watch/inotify_replies.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/request_progress.h"
#include "fs/state/inode/name_kind.h"
#include "fs/state/inode/path.h"
#include "raftstore/base/protocol.h"
#include "raftstore/client/resume.h"

#include <errno.h>
#include <stdlib.h>

static void mkdir_directory(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode);

/* Fall back to creating an ordinary directory when mkdir(2) cannot acquire a lease because of a
 * conflict. A lock on an enclosing directory blocks new locks, but not new directories. */
static void on_draft_refused(struct lease_acquire *a)
{
    request_progress_set(a->request.fs, a->request.unique, DIR_STEP_DIRECTORY);
    mkdir_directory(fuse_request_hand_over(&a->request), a->parent, path_name(a->path), a->mode);
    lease_acquire_done(a, 0);
}

/* Acquire a lease that appears as an empty directory, for programs that lock with mkdir(2). */
static void mkdir_lock(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    uint32_t kind = path_names_lock(name) ? LOCK_KIND_MKDIR : LOCK_KIND_DIRECTORY;
    struct lease_acquire *a =
        lease_acquire_new(req, parent, name, kind, mode, lease_acquire_reply_entry);
    if (a == NULL)
        return;
    a->mtime_ns = clock_wall_ns(clock_system());
    a->on_conflict = kind == LOCK_KIND_DIRECTORY ? on_draft_refused : NULL;
    lease_acquire_start(a);
}

void ops_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    const struct fs *fs = fuse_request_fs(req);
    bool is_lock = name_kind_after(fs->options, NAME_FREE, CALL_MKDIR, name) != NAME_FILE;
    /* A replayed call must continue as it began. */
    bool was_sent =
        request_progress(fs) != 0 ||
        client_claimable_of_call(fs->client, fs->fuse.current.unique, LOCK_OP_MKDIR) != 0;
    if (inotify_is_replay_request(req))
        inotify_reply_create(req, parent, name, S_IFDIR);
    else if (!was_sent && is_lock)
        mkdir_lock(req, parent, name, mode);
    else
        mkdir_directory(req, parent, name, mode);
}

static void mkdir_directory(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    struct inode *directory;
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    Hf__Command command = HF__COMMAND__INIT;
    char *path;
    int r = inode_child(&fuse_request_fs(req)->inodes, parent, name, &directory, &path);
    if (r < 0) {
        (void)fs_reply_err(req, -r);
        return;
    }
    directory->asked_mono_ns = 0; /* The parent's cached times become stale. */
    command.op = LOCK_OP_MKDIR;
    command.uid = caller->uid;
    command.gid = inode_group_for(directory, caller->gid);
    command.perm = ((uint32_t)mode & 07777u) | (directory->perm & S_ISGID);
    struct target target = target_of_name(directory, path);
    dir_command_start(req, &target, &command, ERRNO_MKDIR, parent);
    free(path);
}

/* Remove a directory, or release a lock that appears as one. A name that ends in .lock or .lck is
 * tried as a lock first, and any other as a directory. Both are tried because a renamed lock can
 * have any name. */
void ops_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct fs *fs = fuse_request_fs(req);
    struct inode *directory;
    char *path;
    if (inotify_is_replay_request(req)) {
        inotify_reply_unlink(req, parent, name);
        return;
    }
    int r = inode_child(&fs->inodes, parent, name, &directory, &path);
    if (r < 0) {
        (void)fs_reply_err(req, -r);
        return;
    }
    directory->asked_mono_ns = 0; /* The parent's cached times become stale. */
    /* A former lease has evidently become this directory, which a later query would not find. */
    struct lease *former = leases_find(&fs->leases, fs_entry_at(fs, path) ^ LOCK_LEASE_DIRECTORY);
    if (former != NULL && former->is_provisional_dir && former->state == LEASE_LIVE) {
        lease_end(former, loss_cause(LOSS_NONE));
    } else if (former != NULL) {
        former->may_be_directory = false;
        lease_changed(former);
    }
    uint64_t step = request_progress(fs);
    struct target target = target_of_name(directory, path);
    if (step == DIR_STEP_LOCK || (step == 0 && path_names_lock(name)))
        dir_command_release(req, &target);
    else if (leases_find_live(&fs->leases, path) != NULL || permission_to_remove_in(req, directory))
        dir_command_remove(req, &target);
    else
        (void)fs_reply_err(req, EPERM);
    free(path);
}
