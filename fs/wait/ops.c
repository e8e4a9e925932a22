/* The FUSE handlers of wait directories.  Each passes other nodes on to the wrapped handler. */
#include "fs/wait/internal.h"

#include "fs/flock/handle_locks.h"
#include "fs/fuse/fuse_request.h"
#include "fs/fuse/reply.h"
#include "fs/loss/fence.h"
#include "fs/loss/job_signal.h"
#include "fs/ops/write_lines.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define ENTRY_S 1.0 /* Short, because a live upgrade can turn wait directories off. */
#define ATTR_S  3600.0

static const struct fuse_lowlevel_ops *next(fuse_req_t req)
{
    return &fuse_request_fs(req)->wait->next;
}

/* ---- Names ---- */

/* These modes let every user through, because opening.c checks access to the real directory. */
static struct stat stat_of(fuse_ino_t ino)
{
    return (struct stat){.st_ino = inode_public_number(ino),
                         .st_mode = (ino & INODE_WAIT_DIRECTORY_BIT) != 0 ? S_IFDIR | 0111
                                                                          : S_IFREG | 0666,
                         .st_nlink = 1};
}

static void reply_entry(fuse_req_t req, uint64_t directory, const char *path)
{
    uint64_t number = wait_node_look_up(fuse_request_fs(req), directory, path)->number;
    struct fuse_entry_param entry = {
        .ino = number, .attr = stat_of(number), .attr_timeout = ATTR_S, .entry_timeout = ENTRY_S};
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
    struct stat st = stat_of(ino);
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
    else if ((fi->flags & O_ACCMODE) == O_WRONLY || (fi->flags & O_ACCMODE) == O_RDWR)
        opening_begin(req, wait_node_use(fuse_request_fs(req), ino));
    else /* Neither cat(1) nor a read-only volume may lock. */
        (void)fs_reply_err(req, EACCES);
}

/* ---- The descriptor ---- */

/* Return the descriptor's lock, or NULL after replying ESTALE. */
static const struct lock_owner *lock_of(fuse_req_t req, const struct fuse_file_info *fi)
{
    const struct handle *h = handle_find(fuse_request_fs(req), fi->fh);
    fence_note_call(req);
    const struct lock_owner *l = h != NULL && !handle_lost(h) ? lock_owner_of_handle(h) : NULL;
    if (l == NULL)
        (void)fs_reply_err(req, ESTALE);
    return l;
}

static void read_token(fuse_req_t req, const struct lock_owner *l, size_t size, uint64_t off)
{
    struct handle *h = l->handle;
    char text[24];
    size_t n = (size_t)snprintf(text, sizeof text, "%" PRIu64 "\n", l->token);
    size_t start = (size_t)MIN(off >= h->report_start ? off - h->report_start : off, n);
    if (size >= n - start && h->reading != POLL_READING_DONE) {
        h->reading = POLL_READING_DONE;
        handle_changed(h);
    }
    (void)fs_reply_buf(req, text + start, MIN(size, n - start));
}

static void
on_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi)
{
    const struct lock_owner *l;
    if (!inode_is_wait_node(ino))
        next(req)->read(req, ino, size, off, fi);
    else if ((l = lock_of(req, fi)) != NULL)
        read_token(req, l, size, (uint64_t)off);
}

/* Return true if a write has only `renew` lines, of which the last may be incomplete. */
static bool only_renews(const struct write_plan *plan)
{
    const struct buf *rest = &plan->next.text;
    for (size_t i = 0; i < plan->n_steps; i++) {
        const struct written_command *c = &plan->steps[i];
        if (c->verb != COMMAND_RENEW || c->ttl_ms != 0 || c->token != 0)
            return false;
    }
    return plan->error == 0 && !plan->ends_in_note &&
           (plan->next.state != LINE_WAITING || rest->size == 0 ||
            strncasecmp((const char *)rest->data, "renew\r", rest->size) == 0);
}

static void write_renew(fuse_req_t req, struct handle *h, struct bytes data, uint64_t off)
{
    struct write_plan plan;
    write_plan_of_write(&h->line, data, (struct write_context){.is_for_lease = true}, &plan);
    open_line_deinit(&h->line);
    h->line = (struct open_line){0};
    handle_changed(h);
    if (only_renews(&plan)) {
        h->line = plan.next;
        plan.next = (struct open_line){0};
        h->report_start = off + data.size;
        (void)fs_reply_write(req, data.size);
    } else {
        LOG_WARN_LIMITED("write refused: a descriptor from a wait directory accepts only `renew`; "
                         "close it to release the lock",
                         "path=%s pid=%d", log_quote(bytes_str(h->inode->path)),
                         fuse_req_ctx(req)->pid);
        (void)fs_reply_err(req, EINVAL);
    }
    write_plan_deinit(&plan);
}

static void on_write(fuse_req_t req,
                     fuse_ino_t ino,
                     const char *data,
                     size_t size,
                     off_t off,
                     struct fuse_file_info *fi)
{
    const struct lock_owner *l;
    if (!inode_is_wait_node(ino))
        next(req)->write(req, ino, data, size, off, fi);
    else if ((l = lock_of(req, fi)) != NULL)
        write_renew(req, l->handle, bytes_of(data, size), (uint64_t)off);
}

static void on_fsync(fuse_req_t req, fuse_ino_t ino, int datasync, struct fuse_file_info *fi)
{
    if (!inode_is_wait_node(ino))
        next(req)->fsync(req, ino, datasync, fi);
    else if (lock_of(req, fi) != NULL)
        (void)fs_reply_err(req, 0);
}

/* To the kernel this is another file than DIR/NAME, so the caller keeps its fcntl locks on that. */
static void on_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct handle *h;
    if (!inode_is_wait_node(ino)) {
        next(req)->flush(req, ino, fi);
    } else if ((h = handle_of(req, fi)) != NULL) {
        fence_note_call(req);
        (void)job_signal_on_flush(h, (uint32_t)fuse_req_ctx(req)->pid);
        (void)fs_reply_err(req, 0);
    }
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

static void on_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, int op)
{
    if (!refuse(req, ino, ENOLCK))
        next(req)->flock(req, ino, fi, op);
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
