#include "fs/report/watch/inotify_replies.h"

#include "fs/locks/file/tree_lock.h"
#include "fs/report/attr/attr.h"
#include "fs/report/watch/inotify.h"
#include "fs/report/watch/state.h"
#include "fs/state/fuse/fuse_request.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/buf.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

bool inotify_is_replay_request(fuse_req_t req)
{
    struct fs *fs = fuse_request_fs(req);
    pid_t caller = fuse_req_ctx(req)->pid;
    if (!inotify_thread_is_caller(fs->watch->inotify_thread, caller))
        return mount_state_had_notifier(fs, caller);
    mount_state_set_notifier(fs, caller);
    return true;
}

/* Return true if `name` in directory `parent` is `path`. */
static bool names(struct fs *fs, fuse_ino_t parent, const char *name, const char *path)
{
    char *joined = NULL;
    if (path == NULL || tree_lock_child(fs, parent, name, NULL, &joined) < 0)
        return false;
    bool same = strcmp(joined, path) == 0;
    free(joined);
    return same;
}

/* Return the inode that the replayed change `n` refers to, with a reference. */
static struct inode *subject(struct fs *fs, const struct notice *n)
{
    struct inode *i = inode_get(&fs->inodes, n->number);
    if (i != NULL)
        inode_ref(i);
    else if ((n->number & INODE_HOLD_BIT) != 0)
        i = inode_hold(&fs->inodes, n->number & ~INODE_HOLD_BIT, n->path);
    else
        i = inode_free_lock(&fs->inodes, n->path);
    if (i->n_lookups == 0) { /* Placeholder attributes until the first real lookup. */
        inode_set_type(i, n->mode);
        uint32_t perm = n->mode == S_IFLNK ? 0777 : 0600;
        inode_store_ownership(i, (struct ownership){n->uid, i->gid, perm});
        inode_touch(i, 0);
    }
    return i;
}

static void reply_entry(fuse_req_t req, struct inode *i, bool as_ours)
{
    struct fs *fs = fuse_request_fs(req);
    struct fuse_entry_param e = {.ino = i->number};
    attr_inode(i, &e.attr);
    if (as_ours) { /* Pass the kernel's permission check, and make this the last link. */
        e.attr.st_uid = geteuid();
        e.attr.st_nlink = i->type == S_IFDIR ? 2 : 1;
    }
    inode_looked_up(i);
    if (fs_reply_entry(req, &e) < 0)
        inode_forget(&fs->inodes, i->number, 1);
}

/* Return the inode of an intermediate directory in the path of a replayed change, or NULL. */
static struct inode *directory_of(struct fs *fs, fuse_ino_t parent, const char *name)
{
    char *path = NULL;
    if (inode_child(&fs->inodes, parent, name, NULL, &path) < 0)
        return NULL;
    struct inode *i = inode_directory_at(&fs->inodes, path);
    free(path);
    return i;
}

static bool is_open(const struct inode *i)
{
    return i != NULL && i->n_open > 0;
}

/* Return true if a process has opened the name of a probe since the mount chose it for eviction. */
static bool is_reopened(struct fs *fs, const struct notice *probe)
{
    const struct lease *own = leases_find_live(&fs->leases, probe->path);
    return is_open(inode_get(&fs->inodes, probe->number)) ||
           is_open(inode_free_lock_at(&fs->inodes, probe->path)) ||
           (own != NULL && is_open(inode_of_lease(&fs->inodes, own->token)));
}

void inotify_reply_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct fs *fs = fuse_request_fs(req);
    const struct notice *n = inotify_thread_current(fs->watch->inotify_thread);
    if (parent == INODE_ROOT &&
        strcmp(name, inotify_thread_secret(fs->watch->inotify_thread)) == 0) {
        (void)fs_reply_err(req, INOTIFY_THREAD_SECRET_ERRNO);
    } else if (n != NULL && n->type == NOTICE_PROBE && names(fs, parent, name, n->path)) {
        (void)fs_reply_err(req, is_reopened(fs, n) ? INOTIFY_THREAD_KEEP_ERRNO : ENOENT);
    } else if (n != NULL && names(fs, parent, name, n->path)) {
        bool gone = n->type == NOTICE_CREATED || inotify_is_obsolete(fs, n);
        struct inode *i = gone ? NULL : subject(fs, n);
        if (i == NULL) {
            (void)fs_reply_err(req, ENOENT);
            return;
        }
        reply_entry(req, i, n->type == NOTICE_DELETED);
        inode_unref(&fs->inodes, i);
    } else if (n != NULL && names(fs, parent, name, n->to)) {
        (void)fs_reply_err(req, ENOENT);
    } else {
        struct inode *directory = directory_of(fs, parent, name);
        if (directory != NULL)
            reply_entry(req, directory, false);
        else
            (void)fs_reply_err(req, ENOENT);
    }
}

void inotify_reply_getattr(fuse_req_t req, fuse_ino_t ino)
{
    const struct inode *i = inode_get(&fuse_request_fs(req)->inodes, ino);
    if (i == NULL) {
        (void)fs_reply_err(req, ESTALE);
        return;
    }
    attr_reply(req, i, 0);
}

void inotify_reply_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t type)
{
    struct fs *fs = fuse_request_fs(req);
    const struct notice *n = inotify_thread_current(fs->watch->inotify_thread);
    if (n == NULL || n->type != NOTICE_CREATED || n->mode != type ||
        !names(fs, parent, name, n->path)) {
        (void)fs_reply_err(req, EIO);
        return;
    }
    struct inode *i = subject(fs, n);
    if (i->type == type)
        reply_entry(req, i, false);
    else
        (void)fs_reply_err(req, EIO);
    inode_unref(&fs->inodes, i);
}

/* The replayed change is in the past, so only the cluster knows the directory's times. */
static void expire_times(struct fs *fs, fuse_ino_t number)
{
    struct inode *directory = inode_get(&fs->inodes, number);
    if (directory != NULL)
        directory->asked_mono_ns = 0;
}

void inotify_reply_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct fs *fs = fuse_request_fs(req);
    const struct notice *n = inotify_thread_current(fs->watch->inotify_thread);
    bool is = n != NULL && n->type == NOTICE_DELETED && names(fs, parent, name, n->path);
    if (is) {
        inotify_replayed(fs, n->number);
        expire_times(fs, parent);
    }
    (void)fs_reply_err(req, is ? 0 : EIO);
}

void inotify_reply_rename(fuse_req_t req,
                          fuse_ino_t parent,
                          const char *name,
                          fuse_ino_t new_parent,
                          const char *new_name)
{
    struct fs *fs = fuse_request_fs(req);
    const struct notice *n = inotify_thread_current(fs->watch->inotify_thread);
    bool is = n != NULL && n->type == NOTICE_RENAMED && names(fs, parent, name, n->path) &&
              names(fs, new_parent, new_name, n->to);
    if (is) {
        expire_times(fs, parent);
        expire_times(fs, new_parent);
    }
    (void)fs_reply_err(req, is ? 0 : EIO);
}
