/* Lets a path walk reach the caller's own lease after a timeout, so that the mount learns of a
 * release.
 *
 * The kernel sends UNLINK or RMDIR only if every LOOKUP and GETATTR of the walk has succeeded, and
 * those requests do not identify their system call.  If one of them times out on the way to a lease
 * that the caller may release, it therefore gets the last known result, which the kernel may not
 * cache, and the thread is marked.  A call that /proc identifies as another kind fails instead.
 *
 * That result may be stale, so it must not lead to another lock or to a change.  For
 * TIMED_OUT_WALK_MS, the queries and commands of a marked thread fail with ETIMEDOUT without being
 * sent, so the call waits only once.  A release then continues in the background, as after any
 * timeout.  A later request may belong to a new call and is sent, but a LOOKUP that gets a response
 * fails with ESTALE, so that the kernel starts the walk again. */
#ifndef HOLDFAST_FS_STATE_FUSE_TIMED_OUT_WALK_H
#define HOLDFAST_FS_STATE_FUSE_TIMED_OUT_WALK_H

#include <stdint.h>

#define TIMED_OUT_WALK_MS   250u
#define TIMED_OUT_WALKS_MAX 256u /* A further mark replaces the oldest one. */

struct fuse_request;
struct inode;

enum walk_state {
    WALK_CURRENT,   /* The thread is not marked. */
    WALK_TIMED_OUT, /* The thread was marked within the last TIMED_OUT_WALK_MS. */
    WALK_STALE,     /* The thread was marked earlier. */
};

/* The marked threads.  A zeroed struct is empty. */
struct timed_out_walks {
    unsigned n;
    struct timed_out_walk {
        uint32_t thread;
        uint64_t since_ms; /* Loop time. */
    } list[TIMED_OUT_WALKS_MAX];
};

/* Return the state of the thread that sent a new request. */
enum walk_state timed_out_walk_state(const struct fuse_request *r);

/* Handle the timeout of a LOOKUP of `path` in `directory`.
 * Return: the inode to reply with, without a reference; NULL if the request must fail. */
struct inode *timed_out_walk_lookup(const struct fuse_request *r,
                                    const struct inode *directory,
                                    const char *path);

/* Handle the timeout of a GETATTR.
 * Return: true to reply with the last known attributes; false if the request must fail. */
bool timed_out_walk_getattr(const struct fuse_request *r, const struct inode *inode);

/* Remove the thread's mark, because the reply to `r` ends its walk. */
void timed_out_walk_end(const struct fuse_request *r);

#endif
