/* The table of FUSE operations, and the short handlers of INIT, MKNOD and POLL. */
#include "fs/calls/ops/ops.h"
#include "fs/locks/file/handle.h"
#include "fs/report/watch/inotify.h"
#include "fs/report/watch/inotify_replies.h"
#include "fs/report/watch/poller.h"
#include "fs/state/fuse/reply.h"

#include <errno.h>

static void on_init(void *userdata, struct fuse_conn_info *conn)
{
    struct fs *fs = userdata;
    /* libfuse silently drops a capability that the kernel lacks. The kernel would then grant these
     * locks itself, whatever other hosts hold. */
    if ((conn->capable & FUSE_CAP_FLOCK_LOCKS) == 0 ||
        (conn->capable & FUSE_CAP_POSIX_LOCKS) == 0) {
        fs->fuse.locks_stay_local = true;
        fuse_session_exit(fs->fuse.session);
        return;
    }
    /* The daemon receives requests with read(2) into a single buffer. */
    conn->want &= ~(unsigned)(FUSE_CAP_SPLICE_READ | FUSE_CAP_SPLICE_WRITE | FUSE_CAP_SPLICE_MOVE |
                              FUSE_CAP_AUTO_INVAL_DATA);
    /* A written command must arrive in one request. The kernel splits a write when it runs out of
     * pages, and each writev(2) segment uses one or two pages, however short. libfuse's buffer is
     * this large anyway. */
    conn->max_write = 1u << 20;
    /* RELEASE is a background request, and by default the kernel sends only 12 of those at a time.  A
     * thread's next OPEN would overtake its RELEASE, and queue behind the lock that it has closed. */
    conn->max_background = 1024;
    inotify_start(fs);
}

/* FUSE handler for MKNOD. Only the daemon's own thread may use it, to generate inotify events.
 *
 * Devices, sockets and FIFOs are not supported. Regular files arrive as CREATE. */
static void
ops_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t device)
{
    (void)device;
    if (inotify_is_replay_request(req))
        inotify_reply_create(req, parent, name, mode & S_IFMT);
    else
        (void)fs_reply_err(req, EPERM);
}

/* Handle poll(2) on an open file. Replies immediately from local state, without a query. */
static void
ops_poll(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct fuse_pollhandle *wake_by)
{
    struct handle *h = handle_of(req, fi);
    (void)ino;
    if (h != NULL)
        (void)fs_reply_poll(req, poll_events(h, wake_by != NULL)); /* Fails only after unmount. */
    if (wake_by != NULL)
        fuse_pollhandle_destroy(wake_by);
}

const struct fuse_lowlevel_ops fs_ops = {
    .init = on_init,
    .lookup = ops_lookup,
    .forget = ops_forget,
    .forget_multi = ops_forget_multi,
    .getattr = ops_getattr,
    .setattr = ops_setattr,
    .mknod = ops_mknod,
    .mkdir = ops_mkdir,
    .unlink = ops_unlink,
    .rmdir = ops_rmdir,
    .symlink = ops_symlink,
    .readlink = ops_readlink,
    .rename = ops_rename,
    .link = ops_link,
    .create = ops_create,
    .open = ops_open,
    .read = ops_read,
    .write = ops_write,
    .flush = ops_flush,
    .release = ops_release,
    .fsync = ops_fsync,
    .opendir = ops_opendir,
    .readdir = ops_readdir,
    .releasedir = ops_releasedir,
    .statfs = ops_statfs,
    .getxattr = ops_getxattr,
    .listxattr = ops_listxattr,
    .setxattr = ops_setxattr,
    .removexattr = ops_removexattr,
    .flock = ops_flock,
    .poll = ops_poll,
    .getlk = ops_getlk,
    .setlk = ops_setlk,
};
