/* Routes the FUSE requests for `.holdfast/` to fs/report/control, and all others to fs_ops. */
#include "fs/calls/ops/ops.h"
#include "fs/locks/fence/lost_walk.h"
#include "fs/report/attr/attr.h"
#include "fs/report/cache/root_getattr.h"
#include "fs/report/control/control_internal.h"
#include "fs/report/watch/inotify_replies.h"
#include "fs/state/fuse/fuse_request.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/lock_name.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>

static const char *const names[CONTROL_FILES] = {
    [CONTROL_DIRECTORY] = LOCK_COMPONENT_RESERVED,
    [CONTROL_STATUS] = "status",
    [CONTROL_METRICS] = "metrics",
    [CONTROL_EVENTS] = "events",
    [CONTROL_SESSIONS] = "sessions",
    [CONTROL_MEMBERS] = "members",
    [CONTROL_LOCKS] = "locks",
};

static bool is_ours(fuse_ino_t number)
{
    return (number & CONTROL_BIT) != 0 && number < INODE_FREE_BIT;
}

static enum control_file file_of(fuse_ino_t number)
{
    return (number & CONTROL_VIEW_BIT) != 0 ? CONTROL_LOCKS
                                            : (enum control_file)(number - CONTROL_NUMBER(0));
}

static mode_t type_of(enum control_file file)
{
    return file == CONTROL_DIRECTORY || file == CONTROL_LOCKS ? S_IFDIR : S_IFREG;
}

/* Look up the control file handle of a FUSE request. Return: NULL if it is unknown; the request has
 * then been failed with ESTALE. */
static struct control_handle *handle_from(fuse_req_t req, const struct fuse_file_info *fi)
{
    struct control_handle *h;
    HASH_FIND(hh, fuse_request_fs(req)->control->handles, &fi->fh, sizeof fi->fh, h);
    if (h == NULL)
        (void)fs_reply_err(req, ESTALE);
    return h;
}

/* ---- Attributes and entries ------------------------------------------------------------- */

static void stat_of(const struct control *c, enum control_file file, struct stat *ret_stat)
{
    struct stat st = {.st_ino = CONTROL_INO(file), .st_nlink = 1, .st_blksize = 4096};
    uint64_t ms = type_of(file) == S_IFDIR ? c->begin_wall_ms
                  : file == CONTROL_EVENTS ? c->events.time_ms
                                           : control_wall_ms();
    st.st_mode = type_of(file) | (type_of(file) == S_IFDIR ? 0555 : 0444);
    /* Listing `locks` needs the same permission as listing the root. */
    if (file == CONTROL_LOCKS) {
        const struct inode *root = inode_get(&c->fs->inodes, INODE_ROOT);
        st.st_mode = S_IFDIR | (root->perm & 0555u);
        st.st_uid = root->uid;
        st.st_gid = root->gid;
    }
    if (file == CONTROL_EVENTS)
        st.st_size = (off_t)c->events.log.end; /* `tail -f` watches the size. */
    st.st_mtim.tv_sec = (time_t)(ms / 1000);
    st.st_mtim.tv_nsec = (long)(ms % 1000 * NS_PER_MS);
    st.st_atim = st.st_ctim = st.st_mtim;
    *ret_stat = st;
}

static void reply_entry(fuse_req_t req, enum control_file file)
{
    struct fuse_entry_param e = {.ino = CONTROL_NUMBER(file)};
    stat_of(fuse_request_fs(req)->control, file, &e.attr);
    report_snapshot_on_lookup(&fuse_request_fs(req)->control->texts[file].snapshot, &e);
    (void)fs_reply_entry(req, &e); /* These inodes are permanent, so lookups are not counted. */
}

static void on_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct fs *fs = fuse_request_fs(req);
    if (lookup_repeat_must_fail(fs, (uint32_t)fuse_req_ctx(req)->pid, parent)) {
        lost_walk_end(fs, fuse_req_ctx(req));
        (void)fs_reply_err(req, ETIMEDOUT);
    } else if (parent == INODE_ROOT && strcmp(name, LOCK_COMPONENT_RESERVED) == 0) {
        reply_entry(req, CONTROL_DIRECTORY);
    } else if (!is_ours(parent)) {
        fs_ops.lookup(req, parent, name);
    } else if (file_of(parent) == CONTROL_LOCKS) {
        control_locks_lookup(req, parent, name);
    } else {
        unsigned i = CONTROL_DIRECTORY + 1;
        while (i < CONTROL_FILES && strcmp(name, names[i]) != 0)
            i++;
        if (i < CONTROL_FILES)
            reply_entry(req, (enum control_file)i);
        else
            (void)fs_reply_err(req, ENOENT);
    }
}

static void on_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct fs *fs = fuse_request_fs(req);
    struct stat st;
    lookup_repeat_on_getattr(fs, (uint32_t)fuse_req_ctx(req)->pid);
    if (ino == INODE_ROOT && !inotify_is_replay_request(req) &&
        attr_directory_fresh_s(fs, inode_get(&fs->inodes, ino)) == 0) {
        root_getattr(req);
        return;
    }
    if (!is_ours(ino)) {
        fs_ops.getattr(req, ino, fi);
        return;
    }
    if ((ino & CONTROL_VIEW_BIT) == 0)
        stat_of(fs->control, file_of(ino), &st);
    else if (!control_locks_stat(fs->control, ino, &st)) {
        (void)fs_reply_err(req, ESTALE);
        return;
    }
    const struct report_snapshot *snapshot = control_snapshot(fs->control, ino);
    if (snapshot != NULL && fi == NULL)
        (void)report_snapshot_on_getattr(snapshot, fs, ino, &st);
    (void)fs_reply_attr(req, &st, 0);
}

static void on_forget(fuse_req_t req, fuse_ino_t ino, uint64_t n_lookups)
{
    control_locks_forget(fuse_request_fs(req)->control, ino, n_lookups);
    fs_ops.forget(req, ino, n_lookups);
}

static void on_forget_multi(fuse_req_t req, size_t count, struct fuse_forget_data *forgets)
{
    for (size_t i = 0; i < count; i++)
        control_locks_forget(fuse_request_fs(req)->control, forgets[i].ino, forgets[i].nlookup);
    fs_ops.forget_multi(req, count, forgets); /* Ignores the control directory's inode numbers. */
}

/* Open a directory below `.holdfast/locks`, or a file there that lists a lock's holders. */
static void open_view(fuse_req_t req, fuse_ino_t ino)
{
    char *path = control_locks_path(fuse_request_fs(req)->control, ino);
    if (path != NULL)
        control_open(req, ino, CONTROL_LOCKS, path);
    else
        (void)fs_reply_err(req, ESTALE);
}

static void on_opendir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    if (!is_ours(ino))
        fs_ops.opendir(req, ino, fi);
    else if (file_of(ino) == CONTROL_LOCKS)
        open_view(req, ino);
    else
        (void)fs_reply_open(req, fi);
}

/* Handle READDIR.  In `.holdfast`, offsets 1 and 2 are "." and "..", and the files follow. */
static void
on_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi)
{
    char out[1024];
    size_t used = 0;
    struct control_handle *h;
    if (!is_ours(ino)) {
        fs_ops.readdir(req, ino, size, off, fi);
        return;
    }
    if (file_of(ino) == CONTROL_LOCKS) {
        if ((h = handle_from(req, fi)) != NULL)
            control_locks_readdir(req, h, size, off);
        return;
    }
    /* Some programs read every listed entry, so `locks` is listed only with -o files, where the
     * lock files do not show their holders. */
    unsigned n_listed = fuse_request_fs(req)->options->files ? CONTROL_FILES : CONTROL_LOCKS;
    size = size < sizeof out ? size : sizeof out;
    for (unsigned i = off > 0 && off < 64 ? (unsigned)off
                      : off > 0           ? 64
                                          : 0;
         i < n_listed + 1u; i++) {
        struct stat st = {.st_ino = i == 0   ? CONTROL_INO(CONTROL_DIRECTORY)
                                    : i == 1 ? INODE_ROOT
                                             : CONTROL_INO(i - 1),
                          .st_mode = i < 2 ? S_IFDIR : type_of((enum control_file)(i - 1))};
        const char *name = i == 0 ? "." : i == 1 ? ".." : names[i - 1];
        size_t n = fuse_add_direntry(req, out + used, size - used, name, &st, (off_t)i + 1);
        if (n > size - used)
            break;
        used += n;
    }
    (void)fs_reply_buf(req, out, used);
}

static void release(fuse_req_t req, const struct fuse_file_info *fi)
{
    struct control_handle *h = handle_from(req, fi);
    if (h != NULL)
        control_release(req, h);
}

static void on_releasedir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    if (!is_ours(ino))
        fs_ops.releasedir(req, ino, fi);
    else if (file_of(ino) == CONTROL_LOCKS)
        release(req, fi);
    else
        (void)fs_reply_err(req, 0);
}

/* ---- Files ------------------------------------------------------------------------------ */

static void on_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    if (!is_ours(ino))
        fs_ops.open(req, ino, fi);
    else if ((fi->flags & O_ACCMODE) != O_RDONLY || (fi->flags & O_TRUNC) != 0)
        (void)fs_reply_err(req, EROFS);
    else if (file_of(ino) == CONTROL_LOCKS)
        open_view(req, ino);
    else
        control_open(req, ino, file_of(ino), NULL);
}

/* Return true if a READ for the page cache, which all users share, could return a text that is
 * hidden from some of them. */
static bool is_unfit_for_cache(const struct control_handle *h)
{
    if (h->file == CONTROL_EVENTS)
        return h->control->events.log.has_private_line;
    return (h->file == CONTROL_STATUS || h->file == CONTROL_METRICS) && h->snapshot == nullptr;
}

static void
on_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct control_handle *h;
    if (!is_ours(ino)) {
        fs_ops.read(req, ino, size, off, fi);
        return;
    }
    if ((h = handle_from(req, fi)) == NULL)
        return;
    if (h->open_error != 0 && report_snapshot_serves(fi))
        (void)fs_reply_err(req, h->open_error);
    else if (h->snapshot != NULL && report_snapshot_serves(fi))
        control_reply_text(req, &h->snapshot->text, size, off);
    else if (report_snapshot_serves(fi) && is_unfit_for_cache(h))
        (void)fs_reply_err(req, EINVAL); /* Programs then fall back to read(2). */
    else
        control_read(req, h, size, off);
}

static void on_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    if (is_ours(ino))
        (void)fs_reply_err(req, 0);
    else
        fs_ops.flush(req, ino, fi);
}

static void on_fsync(fuse_req_t req, fuse_ino_t ino, int datasync, struct fuse_file_info *fi)
{
    if (is_ours(ino))
        (void)fs_reply_err(req, 0);
    else
        fs_ops.fsync(req, ino, datasync, fi);
}

static void on_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    if (is_ours(ino))
        release(req, fi);
    else
        fs_ops.release(req, ino, fi);
}

/* Handle FUSE POLL. Every file in `.holdfast/` except `events` is always readable. */
static void
on_poll(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct fuse_pollhandle *poll)
{
    struct control_handle *h;
    if (!is_ours(ino)) {
        fs_ops.poll(req, ino, fi, poll);
        return;
    }
    if (file_of(ino) != CONTROL_EVENTS)
        (void)fs_reply_poll(req, POLLIN | POLLRDNORM);
    else if ((h = handle_from(req, fi)) != NULL)
        control_events_poll(req, h, poll != NULL);
    if (poll != NULL)
        fuse_pollhandle_destroy(poll);
}

static void on_listxattr(fuse_req_t req, fuse_ino_t ino, size_t size)
{
    if (!is_ours(ino))
        fs_ops.listxattr(req, ino, size);
    else if (size == 0)
        (void)fs_reply_xattr(req, 0);
    else
        (void)fs_reply_buf(req, NULL, 0);
}

/* ---- Modifying operations ---- */

/* Fail the request with `error` if `number` is an inode of `.holdfast/`. Return: true if it was
 * failed. */
static bool refuse(fuse_req_t req, fuse_ino_t number, int error)
{
    if (is_ours(number))
        (void)fs_reply_err(req, error);
    return is_ours(number);
}

static void
on_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *attr, int to_set, struct fuse_file_info *fi)
{
    if (!refuse(req, ino, EROFS))
        fs_ops.setattr(req, ino, attr, to_set, fi);
}

static void on_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t device)
{
    if (!refuse(req, parent, EPERM))
        fs_ops.mknod(req, parent, name, mode, device);
}

static void on_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    if (!refuse(req, parent, EPERM))
        fs_ops.mkdir(req, parent, name, mode);
}

static void on_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    if (!refuse(req, parent, EPERM))
        fs_ops.unlink(req, parent, name);
}

static void on_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    if (!refuse(req, parent, EPERM))
        fs_ops.rmdir(req, parent, name);
}

static void on_symlink(fuse_req_t req, const char *text, fuse_ino_t parent, const char *name)
{
    if (!refuse(req, parent, EPERM))
        fs_ops.symlink(req, text, parent, name);
}

static void on_rename(fuse_req_t req,
                      fuse_ino_t parent,
                      const char *name,
                      fuse_ino_t new_parent,
                      const char *new_name,
                      unsigned flags)
{
    if (!refuse(req, parent, EPERM) && !refuse(req, new_parent, EPERM))
        fs_ops.rename(req, parent, name, new_parent, new_name, flags);
}

static void on_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t new_parent, const char *new_name)
{
    if (!refuse(req, ino, EPERM) && !refuse(req, new_parent, EPERM))
        fs_ops.link(req, ino, new_parent, new_name);
}

static void on_create(
    fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *fi)
{
    if (!refuse(req, parent, EPERM))
        fs_ops.create(req, parent, name, mode, fi);
}

static void on_setxattr(
    fuse_req_t req, fuse_ino_t ino, const char *name, const char *value, size_t size, int flags)
{
    if (!refuse(req, ino, EROFS))
        fs_ops.setxattr(req, ino, name, value, size, flags);
}

static void on_removexattr(fuse_req_t req, fuse_ino_t ino, const char *name)
{
    if (!refuse(req, ino, EROFS))
        fs_ops.removexattr(req, ino, name);
}

static void on_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, int op)
{
    if (!refuse(req, ino, ENOLCK))
        fs_ops.flock(req, ino, fi, op);
}

static void on_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock)
{
    if (!refuse(req, ino, ENOLCK))
        fs_ops.getlk(req, ino, fi, lock);
}

static void
on_setlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock, int sleep)
{
    if (!refuse(req, ino, ENOLCK))
        fs_ops.setlk(req, ino, fi, lock, sleep);
}

/* Copy the mount's FUSE handlers and wrap those that must treat `.holdfast/` specially. The other
 * handlers never see an inode of that directory, or treat all inodes alike. */
void control_operations(struct fuse_lowlevel_ops *ret_ops)
{
    *ret_ops = fs_ops;
    ret_ops->lookup = on_lookup;
    ret_ops->forget = on_forget;
    ret_ops->forget_multi = on_forget_multi;
    ret_ops->getattr = on_getattr;
    ret_ops->setattr = on_setattr;
    ret_ops->mknod = on_mknod;
    ret_ops->mkdir = on_mkdir;
    ret_ops->unlink = on_unlink;
    ret_ops->rmdir = on_rmdir;
    ret_ops->symlink = on_symlink;
    ret_ops->rename = on_rename;
    ret_ops->link = on_link;
    ret_ops->create = on_create;
    ret_ops->open = on_open;
    ret_ops->read = on_read;
    ret_ops->flush = on_flush;
    ret_ops->fsync = on_fsync;
    ret_ops->release = on_release;
    ret_ops->poll = on_poll;
    ret_ops->opendir = on_opendir;
    ret_ops->readdir = on_readdir;
    ret_ops->releasedir = on_releasedir;
    ret_ops->listxattr = on_listxattr;
    ret_ops->setxattr = on_setxattr;
    ret_ops->removexattr = on_removexattr;
    ret_ops->flock = on_flock;
    ret_ops->getlk = on_getlk;
    ret_ops->setlk = on_setlk;
}
