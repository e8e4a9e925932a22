/* The FUSE session on the loop: /dev/fuse is read when it is readable, until it would block.
 *
 * What the kernel asks, and what it is answered, goes through fs/recovery/inflight.h: answers leave when the event that led to them
 * has been dealt with, at the latest before the loop waits again. */
#ifndef HOLDFAST_FS_DAEMON_FUSE_SESSION_H
#define HOLDFAST_FS_DAEMON_FUSE_SESSION_H

#include "fs/core/fs.h"

struct inflight;

struct channel {
    struct heartbeat *heartbeat; /* Set by the daemon once the mount is usable. */
    struct fs *fs;
    uv_loop_t *loop;
    struct fuse_session *session;
    struct inflight *inflight; /* Owned; NULL: not mounted yet. */
    int fd;                    /* Of /dev/fuse: the session's, or adopted. */
    struct fuse_stats *stats;  /* Counts requests and their answers. */
    uv_poll_t poll;
    uv_prepare_t before_wait; /* Settles what the loop's other events have led to. */
    uint64_t n_turns;         /* Of the loop, */
    uint64_t read_turn;       /* and the last one with a request. */
    bool mounted;
    bool adopted;     /* Another daemon has mounted it. */
    bool greeting;    /* libfuse is told the kernel's first message once more. */
    bool careful;     /* Daemons before us have died in a row. */
    unsigned n_ticks; /* So long the request has been tried that is tried alone. */
    uv_timer_t trial;
    void (*on_gone)(void *arg); /* The file system was unmounted by somebody else, or failed. */
    void *arg;
};

/* Mount and begin to answer.
 *
 * @dir: absolute.  @source, @allow_other, @extra: see mount_arguments() in fuse_session.c.
 * @ret_message: on failure, malloc()ed.
 * Return: 0; -EIO. */
int channel_open(struct channel *c,
                 struct fs *fs,
                 const char *dir,
                 void (*on_gone)(void *arg),
                 void *arg,
                 char **ret_message);

/* Go on with a mount that another daemon had, whose state fs_restore() has brought back: its requests are dealt with
 * before this returns.
 *
 * @fd: of /dev/fuse; taken over.
 * @careful: others have died before it in a row.
 * @killed: the last one of them by SIGKILL.
 * Return: 0; -EBADMSG: it can't be gone on with; other negative errno. */
int channel_adopt(struct channel *c,
                  struct fs *fs,
                  int fd,
                  bool careful,
                  bool killed,
                  void (*on_gone)(void *arg),
                  void *arg);

/* Commit what was changed, and write the answers that it led to. */
void channel_settle(struct channel *c);

/* Unmount (lazily, so that open files don't stop it) and free; what is unanswered gets an error
 * from the kernel, but the requests themselves stay valid until channel_deinit(). */
void channel_close(struct channel *c);

/* Unmount what another daemon has mounted; nothing where somebody else has done so, perhaps to mount there anew.
 *
 * @fd: of /dev/fuse; closed. */
void channel_unmount(int fd, const char *dir);

/* Free the session: only when no request is held any more. */
void channel_deinit(struct channel *c);

#endif
