/* The FUSE handlers of wait directories.  Each passes other nodes on to the wrapped handler. */
#include "fs/calls/wait/internal.h"

#include "fs/locks/fence/fence.h"
#include "fs/locks/file/caller_check.h"
#include "fs/locks/file/open_limit.h"
#include "fs/state/fuse/fuse_request.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>

#define ENTRY_S 1.0 /* Short, because a live upgrade can turn wait directories off. */
#define ATTR_S  3600.0

static const struct fuse_lowlevel_ops *next(fuse_req_t req)
{
    return &fuse_request_fs(req)->wait->next;
}

/* ---- Names ---- */

/* These modes let every user through, because opening.c checks access to the real directory. */
static struct stat stat_of(fuse_req_t req, fuse_ino_t ino)
{
    struct stat st = {.st_ino = inode_public_number(ino), .st_mode = S_IFDIR | 0111, .st_nlink = 1};
    if ((ino & INODE_WAIT_DIRECTORY_BIT) == 0) {
        st.st_mode = S_IFREG | 0666;
        st.st_size = (off_t)wait_name_size(fuse_request_fs(req), ino);
    }
    return st;
}

static void reply_entry(fuse_req_t req, uint64_t directory, const char *path)
{
    uint64_t number = wait_node_look_up(fuse_request_fs(req), directory, path)->number;
    struct fuse_entry_param entry = {.ino = number,
                                     .attr = stat_of(req, number),
                                     .attr_timeout = ATTR_S,
                                     .entry_timeout = ENTRY_S};
    (void)fs_reply_entry(req, &entry);
}

static void look_up_name(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    const struct wait_node *directory = wait_node_use(fuse_request_fs(req), parent);
    if (directory == NULL || strlen(name) > LOCK_COMPONENT_BYTES_MAX) {
        (void)fs_reply_err(req, directory == NULL ? ESTALE : ENAMETOOLONG);
        return;
    }
    char *path = xasprintf("%s/%s", directory->path, name);
    reply_entry(req, directory->directory, path);
    free(path);
}

static void on_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct fs *fs = fuse_request_fs(req);
    struct wait_spec spec;
    if (inode_is_wait_node(parent)) {
        look_up_name(req, parent, name);
    } else if (!inode_name_is_reserved(&fs->inodes, name) ||
               inode_get(&fs->inodes, parent) == NULL) {
        next(req)->lookup(req, parent, name);
    } else if (wait_spec_parse(name, &spec)) {
        reply_entry(req, parent, name);
    } else {
        LOG_WARN_LIMITED("lookup refused: malformed wait directory; use " WAIT_SPEC_FORM,
                         "name=%s uid=%u pid=%d", log_quote(bytes_str(name)),
                         fuse_req_ctx(req)->uid, fuse_req_ctx(req)->pid);
        (void)fs_reply_err(req, ENOENT);
    }
}

static void on_forget(fuse_req_t req, fuse_ino_t ino, uint64_t n_lookups)
{
    wait_node_forget(fuse_request_fs(req), ino, n_lookups);
    next(req)->forget(req, ino, n_lookups);
}

static void on_forget_multi(fuse_req_t req, size_t count, struct fuse_forget_data *forgets)
{
    for (size_t i = 0; i < count; i++)
        wait_node_forget(fuse_request_fs(req), forgets[i].ino, forgets[i].nlookup);
    next(req)->forget_multi(req, count, forgets);
}

static void on_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    if (!inode_is_wait_node(ino)) {
        next(req)->getattr(req, ino, fi);
        return;
    }
    struct stat st = stat_of(req, ino);
    (void)fs_reply_attr(req, &st, ATTR_S);
}

static void
on_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *attr, int to_set, struct fuse_file_info *fi)
{
    if (!inode_is_wait_node(ino))
        next(req)->setattr(req, ino, attr, to_set, fi);
    else if ((to_set & FUSE_SET_ATTR_SIZE) != 0 && attr->st_size == 0) /* As for O_TRUNC. */
        on_getattr(req, ino, fi);
    else
        (void)fs_reply_err(req, EPERM);
}

static void on_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    if (!inode_is_wait_node(ino))
        next(req)->open(req, ino, fi);
    else if ((fi->flags & O_ACCMODE) != O_WRONLY && (fi->flags & O_ACCMODE) != O_RDWR)
        (void)fs_reply_err(req, EACCES); /* Neither cat(1) nor a read-only volume may lock. */
    else if (!caller_refuse(req) && !open_limit_refuse(req))
        opening_begin(req, wait_node_use(fuse_request_fs(req), ino), (fi->flags & O_TRUNC) != 0);
}

/* ---- The descriptor ---- */

/* Return the descriptor's handle, or NULL after replying ESTALE. */
static struct handle *begin_call(fuse_req_t req, const struct fuse_file_info *fi)
{
    fence_note_call(req);
    return handle_of(req, fi);
}

static void
on_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi)
{
    if (!inode_is_wait_node(ino)) {
        next(req)->read(req, ino, size, off, fi);
        return;
    }
    struct handle *h = begin_call(req, fi);
    /* All holders of a name share its page cache.  After EINVAL, programs fall back to read(2). */
    if (h != NULL && report_snapshot_serves(fi))
        (void)fs_reply_err(req, EINVAL);
    else if (h != NULL)
        wait_descriptor_read(req, ino, h, size, (uint64_t)off);
}

static void on_write(fuse_req_t req,
                     fuse_ino_t ino,
                     const char *data,
                     size_t size,
                     off_t off,
                     struct fuse_file_info *fi)
{
    struct handle *h;
    if (!inode_is_wait_node(ino))
        next(req)->write(req, ino, data, size, off, fi);
    else if ((h = begin_call(req, fi)) != NULL)
        wait_descriptor_write(req, ino, h, bytes_of(data, size), (uint64_t)off);
}

static void on_fsync(fuse_req_t req, fuse_ino_t ino, int datasync, struct fuse_file_info *fi)
{
    const struct handle *h;
    if (!inode_is_wait_node(ino))
        next(req)->fsync(req, ino, datasync, fi);
    else if ((h = begin_call(req, fi)) != NULL)
        (void)fs_reply_err(req, wait_descriptor_holds(h) ? 0 : ESTALE);
}

static void on_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct handle *h;
    if (!inode_is_wait_node(ino))
        next(req)->flush(req, ino, fi);
    else if ((h = begin_call(req, fi)) != NULL)
        wait_descriptor_flush(req, ino, h);
}

static void on_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, int op)
{
    struct handle *h;
    if (!inode_is_wait_node(ino))
        next(req)->flock(req, ino, fi, op);
    else if ((op & LOCK_UN) == 0)
        (void)fs_reply_err(req, ENOLCK);
    else if ((h = handle_of(req, fi)) != NULL)
        wait_descriptor_unlock(req, ino, h);
}

/* ---- Refused operations ---- */

static bool refuse(fuse_req_t req, fuse_ino_t ino, int error)
{
    if (inode_is_wait_node(ino))
        (void)fs_reply_err(req, error);
    return inode_is_wait_node(ino);
}

static void on_opendir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    if (!refuse(req, ino, EACCES))
        next(req)->opendir(req, ino, fi);
}

static void on_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t parent, const char *name)
{
    if (!refuse(req, ino, EPERM))
        next(req)->link(req, ino, parent, name);
}

static void on_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock)
{
    if (!refuse(req, ino, ENOLCK))
        next(req)->getlk(req, ino, fi, lock);
}

static void
on_setlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock, int sleep)
{
    if (!refuse(req, ino, ENOLCK))
        next(req)->setlk(req, ino, fi, lock, sleep);
}

void wait_install(struct fs *fs, struct fuse_lowlevel_ops *ops)
{
    fs->wait->next = *ops;
    ops->lookup = on_lookup;
    ops->forget = on_forget;
    ops->forget_multi = on_forget_multi;
    ops->getattr = on_getattr;
    ops->setattr = on_setattr;
    ops->open = on_open;
    ops->read = on_read;
    ops->write = on_write;
    ops->fsync = on_fsync;
    ops->flush = on_flush;
    ops->opendir = on_opendir;
    ops->link = on_link;
    ops->flock = on_flock;
    ops->getlk = on_getlk;
    ops->setlk = on_setlk;
}
