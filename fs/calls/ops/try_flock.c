#include "fs/calls/ops/try_flock.h"

#include "fs/calls/ops/state.h"
#include "fs/locks/file/handle.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/state/fuse/fuse_request.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/request_id.h"
#include "raftstore/base/log.h"

#include <errno.h>
#include <string.h>
#include <sys/file.h>

/* Return true if the descriptor can never lock again, so that a caller that retries must stop.
 * Unlike handle_lost(), this changes no lock, because the reply is sent while one is updated. */
static bool has_lost_lock(const struct handle *h)
{
    const struct lock_owner *l;
    if (h == NULL || h->lost) /* Without a handle, a restarted daemon has lost the descriptor. */
        return true;
    if (h->lease != NULL && (!h->lease->left || h->lease->is_leaving) && lease_is_over(h->lease))
        return true;
    FOREACH_LINKED_OWNER(l, h) {
        if (l->adopted != NULL ? lease_is_over(l->adopted) : l->lost && l->ranges.n > 0)
            return true;
    }
    return false;
}

/* @arg: the handle, which the call keeps open; or NULL. */
static int on_reply(fuse_req_t req, int error, void *arg)
{
    struct fs *fs = fuse_request_fs(req);
    const struct handle *h = arg;
    /* EINTR makes the kernel or the runtime repeat the call.  A file without a handle that refuses
     * all locks is in `.holdfast/`, and .NET must still be able to read it. */
    if (error == 0 || error == EWOULDBLOCK || error == EINTR || (h == NULL && error == ENOLCK))
        return fs_reply_err(req, error);
    if (error == ESTALE && !fs->options->files && has_lost_lock(h))
        return fs_reply_err(req, error);
    fuse_stats_try_flock_error(&fs->fuse.stats, (uint32_t)error);
    LOG_WARN_LIMITED(
        "a non-blocking flock has failed, and reports a busy lock; see ERRORS in holdfast-files(7)",
        "path=%s pid=%d errno=%s error=\"%s\"",
        log_quote(bytes_str(h != NULL ? h->inode->path : "")), fuse_req_ctx(req)->pid,
        strerrorname_np(error), strerror(error));
    return fs_reply_err(req, EWOULDBLOCK);
}

static void on_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, int op)
{
    struct fs *fs = fuse_request_fs(req);
    struct handle *h = handle_find(fs, fi->fh);
    /* The request for a private inode stands for an open in a wait directory. */
    bool is_try = (op & (LOCK_NB | LOCK_UN)) == LOCK_NB && !inode_is_private(ino);
    if (h != NULL && h->has_tried_flock != is_try) {
        h->has_tried_flock = is_try;
        handle_changed(h);
    }
    /* A request that `rate=` refuses must not leave a file either. */
    if (h != NULL && (op & LOCK_UN) == 0)
        referent_apply(h, ON_USE);
    if (is_try)
        request_id_redirect(req, (struct reply_redirect){on_reply, h});
    fs->ops->plain_flock(req, ino, fi, op);
}

void try_flock_install(struct fs *fs, struct fuse_lowlevel_ops *ops)
{
    fs->ops->plain_flock = ops->flock;
    ops->flock = on_flock;
}
