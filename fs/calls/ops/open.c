/* FUSE handlers for CREATE, OPEN, FLUSH, RELEASE and FSYNC. */
#include "fs/calls/command/small_file_create.h"

#include "fs/calls/command/create_reply.h"
#include "fs/calls/command/lease_acquire.h"
#include "fs/calls/command/lease_text.h"
#include "fs/calls/command/report_open.h"
#include "fs/calls/command/small_file_change.h"
#include "fs/calls/command/small_file_ops.h"
#include "fs/calls/command/write_draft.h"
#include "fs/calls/ops/ops.h"
#include "fs/calls/ops/write.h"
#include "fs/locks/fence/fence.h"
#include "fs/locks/file/caller_check.h"
#include "fs/locks/file/handle.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/file/open_limit.h"
#include "fs/locks/file/permission.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/name_lock.h"
#include "fs/locks/flock/request.h"
#include "fs/report/attr/attr.h"
#include "fs/report/cache/absent_name.h"
#include "fs/report/loss/job_signal.h"
#include "fs/report/loss/lock_lost.h"
#include "fs/report/loss/stop_confirm.h"
#include "fs/report/watch/inotify.h"
#include "fs/report/watch/poller.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/inode/name_kind.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/base/protocol.h"

#include <errno.h>
#include <fcntl.h>

/* Reply to CREATE with a new handle. Return: false if the kernel no longer waits for the reply. */
static bool reply_create(struct lease_acquire *a, struct inode *inode, struct lease *l)
{
    struct fs *fs = a->request.fs;
    fuse_req_t request = fuse_request_take(&a->request);
    if (request == NULL)
        return false;
    struct handle *handle = handle_new(fs, a->request.unique, inode, l);
    /* Opening a name stores no file in the cluster, but closing it without a lock request does. */
    if (l == NULL && !tree_lock_is_at(inode->path)) {
        referent_apply(handle, ON_CREATE);
        handle->creator_pid = fuse_request_process(&a->request).pid;
    }
    if (fs->options->files)
        referent_apply(handle, ON_NARROW);
    if (l != NULL && !l->stores_text)
        draft_begin(l);
    return create_reply(request, handle, a->fi, attr_timeout_s(fs, inode));
}

/* Handle O_CREAT without O_EXCL: open the name without locking it. Nothing is sent to the cluster
 * yet. */
static void create_free(struct lease_acquire *a)
{
    struct fs *fs = a->request.fs;
    struct inode *inode = inode_name(&fs->inodes, inode_get(&fs->inodes, a->parent), a->path);
    if (inode->n_lookups == 0)
        inode_touch(inode, 0);
    inode_set_ownership(inode, (struct ownership){a->request.caller.uid, a->gid, a->perm});
    name_lock_share_number(fs, inode);
    inode->opening_tid = (uint32_t)a->request.caller.pid;
    (void)reply_create(a, inode, NULL); /* A failure leaves nothing to undo. */
    inode_unref(&fs->inodes, inode);
    lease_acquire_done(a, 0);
}

static void start_create(
    fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *fi)
{
    const struct fs *fs = fuse_request_fs(req);
    if (caller_refuse(req) || open_limit_refuse(req))
        return;
    /* A default mount stores no file before it knows whether the caller only locks the name. */
    bool stores_file = (fi->flags & O_EXCL) != 0
                           ? name_kind_after(fs->options, NAME_FREE, CALL_EXCL, name) == NAME_FILE
                           : fs->options->files && strcmp(name, LOCK_COMPONENT_RESERVED) != 0;
    if (stores_file) {
        small_file_create_regular(req, parent, name, mode, fi);
        return;
    }
    struct lease_acquire *a =
        lease_acquire_new(req, parent, name, LOCK_KIND_EXCL, mode, reply_create);
    if (a == NULL)
        return;
    a->fi = *fi;
    fence_note_call(req);
    if ((fi->flags & O_EXCL) != 0)
        lease_acquire_start(a);
    else
        create_free(a);
}

void ops_create(
    fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *fi)
{
    struct fs *fs = fuse_request_fs(req);
    start_create(req, parent, name, mode, fi);
    /* This comes last because any reply ends the cheap access to the caller's files in /proc. */
    absent_name_on_create(fs, parent);
}

/* Open an existing file. The kernel has already looked up the name and checked the mode. O_TRUNC
 * empties the file's content, but does not affect the status report that a held lock shows. */
void ops_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct fs *fs = fuse_request_fs(req);
    struct inode *inode = inode_get(&fs->inodes, ino);
    if (inode == NULL) {
        (void)fs_reply_err(req, ESTALE);
        return;
    }
    if ((fi->flags & O_ACCMODE) != O_RDONLY && !inode_is_lease(inode) && caller_refuse(req))
        return;
    if (open_limit_refuse(req))
        return;
    if ((fi->flags & O_TRUNC) == 0)
        fence_note_call(req);
    inode_reattach(inode); /* The name may have been removed since the lookup. */
    struct handle *handle = handle_new(fs, fs->fuse.current.unique, inode, NULL);
    handle_set_user(handle, fuse_req_ctx(req)->uid);
    if (fs->options->files || !inode->is_name_lock)
        referent_apply(handle, ON_NARROW);
    int error = name_access_open(req, handle, fi->flags);
    if (error != 0) {
        handle_unref(fs, handle);
        (void)fs_reply_err(req, error);
        return;
    }
    struct lease *lease = inode_is_lease(inode) ? leases_find(&fs->leases, inode->id) : NULL;
    bool has_text =
        !handle_is_plain(handle) && (draft_is_kept(lease) || lease_text_is_possible(lease));
    if ((fi->flags & O_TRUNC) != 0 && has_text && permission_for_lease(req, lease))
        draft_truncate(lease, 0);
    /* Attributes of an open file must not be cached. */
    if (inode->n_open == 1 && attr_changes_remotely(fs, inode))
        fs_notify_attr_changed(fs, inode->number);
    handle->is_writable = (fi->flags & O_ACCMODE) != O_RDONLY;
    if (inode->snapshot.n_readers > 0 && lock_owners_on_inode(fs, inode))
        (void)handles_drop_snapshots(fs, inode);
    handle->seen = inode->state; /* From the lookup that preceded this open. */
    job_signal_on_open(handle, (uint32_t)fuse_req_ctx(req)->pid);
    poll_on_open(handle, fi->flags);
    handle_changed(handle);
    fi->fh = handle->number;
    /* Bypass the page cache. Only sendfile and splice still use it (fs/state/inode/report_snapshot.h). */
    fi->direct_io = 1;
    if (!small_file_ops_truncate(req, handle, fi) && !snapshot_open(req, handle, fi) &&
        fs_reply_open(req, fi) < 0)
        handle_unref(fs, handle);
}

/* As POSIX requires, closing any descriptor releases the process's fcntl locks on the file. The
 * reply does not wait for the release, because that would delay the caller's exit. Other hosts see
 * no conflict in the meantime, because the leader first asks this mount whether the lock is still
 * in use: see holder_probe_respond(). */
void ops_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct handle *h = handle_of(req, fi);
    (void)ino;
    if (h == NULL)
        return;
    fence_note_call(req);
    uint32_t job = job_signal_on_flush(h, (uint32_t)fuse_req_ctx(req)->pid);
    if (h->fs->flock->lock_files != NULL)
        flock_flush(h, fi->lock_owner, job);
    if (handle_lease(h) != NULL)
        lease_file_closing(handle_lease(h), (uint32_t)fuse_req_ctx(req)->pid);
    if (!write_on_flush(req, h, fi->lock_owner) && !small_file_ops_flush(req, h) &&
        !lease_text_flush(req, h))
        (void)fs_reply_err(req, 0);
}

static void release(struct handle *h)
{
    small_file_ops_release(h);
    flock_release_handle(h);
    handle_closed(h);
    poll_free(h);
    inotify_add_candidate(h->fs, h->inode);
    handle_unref(h->fs, h);
}

void ops_release_after_jobs(struct fs *fs)
{
    struct handle *h, *next;
    LIST_FOREACH_SAFE(h, &fs->files->handles, link, next) {
        handle_ref(h);
        if (!flock_awaits_job(h, false) && h->awaits_job) {
            h->awaits_job = false;
            release(h);
        }
        next = LIST_NEXT(h, link); /* A released lock owner can free another handle. */
        handle_unref(fs, h);
    }
    lock_lost_after_jobs(fs);
}

/* The last close releases the file's flock and fcntl locks, but not a lease acquired with
 * O_EXCL. */
void ops_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct handle *h = handle_of(req, fi);
    (void)ino;
    if (h == NULL)
        return;
    stopping_note_release(&h->fs->jobs.stopping, h->number);
    stop_confirm_check(h->fs);
    h->awaits_job = flock_awaits_job(h, true);
    if (h->awaits_job)
        handle_changed(h);
    else
        release(h);
    (void)fs_reply_err(req, 0);
}

void ops_fsync(fuse_req_t req, fuse_ino_t ino, int datasync, struct fuse_file_info *fi)
{
    struct handle *h = handle_of(req, fi);
    (void)ino;
    (void)datasync;
    fence_note_call(req);
    if (h == NULL)
        return;
    int error = handle_lost(h) || referent_is(h, REFERENT_RELEASED) ? ESTALE : 0;
    if (error != 0 || !write_on_fsync(req, h))
        (void)fs_reply_err(req, error);
}
