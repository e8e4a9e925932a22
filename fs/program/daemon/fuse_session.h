/* Runs the FUSE session on the event loop: mounts, reads requests from /dev/fuse, and unmounts.
 *
 * All requests and replies pass through fs/program/recovery/inflight.h.  A reply is written after the event
 * that caused it has been handled, at the latest before the loop blocks again. */
#ifndef HOLDFAST_FS_PROGRAM_DAEMON_FUSE_SESSION_H
#define HOLDFAST_FS_PROGRAM_DAEMON_FUSE_SESSION_H

#include "fs/program/daemon/busy_mount.h"
#include "fs/program/recovery/inflight.h"
#include "fs/state/core/fs.h"

struct channel_owner {
    void (*on_usable)(void *arg); /* Called when the mount is usable and can survive a restart. */
    void (*on_gone)(void *arg);   /* Called after an external unmount or a read error. */
    void *arg;
};

struct fuse_channel {
    /* Checked before each reply is sent.  The daemon sets it once the mount is usable. */
    struct heartbeat *heartbeat;
    struct fs *fs;
    uv_loop_t *loop;
    struct fuse_session *session; /* Decodes requests and calls their handlers. */
    int reply_fd; /* Read end of the pipe to which `session` writes libfuse's own replies. */
    /* Upper bound of the interrupts that libfuse has queued.  Before each later request, it replies
     * EAGAIN to one of them. */
    unsigned n_interrupts;
    /* The session that mounted and owns `fd`; NULL unless this daemon mounted through libfuse. */
    struct fuse_session *mounter;
    struct inflight *inflight; /* Owned; NULL before mounting. */
    int fd;                    /* /dev/fuse. */
    struct fuse_stats *stats;  /* Counts requests and replies. */
    uv_poll_t poll;
    uv_prepare_t before_wait; /* Commits state and writes replies before the loop blocks. */
    uint64_t n_turns;         /* Number of loop iterations. */
    uint64_t read_turn;       /* The last iteration in which /dev/fuse was readable. */
    /* Grows by 1 for each request that is read, and passes all goals of fs.driver.take_requests() when the
     * kernel's queue is found empty. */
    uint64_t position;
    uint64_t taking_ns; /* Time spent in fs.driver.take_requests() in this iteration. */
    bool keeps_mount;   /* Closing leaves a dead mount, which hides the local directory. */
    bool mounted;
    bool greeting; /* The saved FUSE_INIT request is being replayed to libfuse. */
    enum replay_isolation isolation;
    /* Ticks of the `trial` timer for which an isolated request may still wait for its reply. */
    unsigned n_ticks;
    uv_timer_t trial;
    struct busy_mount busy;
    uint64_t init_unique; /* ID of the FUSE_INIT request until it has a reply; otherwise 0. */
    struct channel_owner owner;
};

/* Check, without mounting, that the installed libfuse accepts the options and processes a request.
 *
 * @ret_message: receives a malloc()ed error message on failure.
 * Return: 0, or -EIO. */
int fuse_channel_check(const struct options *options, char **ret_message);

/* Mount the file system at the absolute path `dir` and start serving requests.
 *
 * @ret_message: receives a malloc()ed error message on failure.
 * Return: 0, or -EIO. */
int fuse_channel_open(struct fuse_channel *c,
                      struct fs *fs,
                      const char *dir,
                      struct channel_owner owner,
                      char **ret_message);

/* Resume a previous daemon's mount after fs_restore().  Call fuse_channel_replay() next.
 *
 * @fd: /dev/fuse; ownership is transferred.
 * @killed: the previous daemon died of SIGKILL, or of another cause than a FUSE request.
 * Return: 0; -EBADMSG if the saved requests are corrupt; another negative errno. */
int fuse_channel_adopt(struct fuse_channel *c,
                       struct fs *fs,
                       int fd,
                       enum replay_isolation isolation,
                       bool killed,
                       struct channel_owner owner);

/* Replay the requests that the previous daemon left without a reply, then start reading new ones. */
void fuse_channel_replay(struct fuse_channel *c);

/* Commit the changed state, then write the queued replies. */
void fuse_channel_settle(struct fuse_channel *c);

/* Unmount lazily, so that open files do not prevent it, and close the loop handles.  The kernel
 * fails all pending requests, but their objects stay valid until fuse_channel_deinit(). */
void fuse_channel_close(struct fuse_channel *c);

/* Unmount a file system that no libfuse session owns.  If it is already unmounted, `dir` is left
 * alone, because a new mount may be there.
 *
 * @fd: /dev/fuse; closed by this call. */
void fuse_channel_unmount(int fd, const char *dir);

/* Free the session.  Call only when no libfuse request is referenced any more. */
void fuse_channel_deinit(struct fuse_channel *c);

#endif
