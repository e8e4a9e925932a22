/* Tracks a FUSE request that waits for the cluster, and handles its timeout and interruption.
 *
 * After an interrupt (any signal, including SIGKILL), the response in flight gets a short grace
 * period.  For a handled signal, such as a shell's SIGCHLD, and a request that waits for no lock, it
 * lasts until the request is FUSE_REQUEST_UNINTERRUPTED_MS old.  When
 * that period ends, the request fails with EINTR and `on_interrupt` cancels what it can.  The
 * cluster's callback still runs, finds fuse_request_waiting() false, and must release any grant.
 *
 * EINTR means that the call had no effect, so a request that is *committed* to a command waits for
 * the result instead. */
#ifndef HOLDFAST_FS_STATE_FUSE_FUSE_REQUEST_H
#define HOLDFAST_FS_STATE_FUSE_FUSE_REQUEST_H

#include "fs/state/core/fs.h"

struct fuse_request {
    struct fs *fs;
    fuse_req_t req;         /* NULL after the reply. */
    uint64_t unique;        /* The kernel's request ID, which is never reused. */
    struct fuse_ctx caller; /* Thread ID, uid, gid and umask; still valid after the reply. */
    uint64_t until_mono_ns; /* Deadline: arrival time plus timeout=. */
    enum walk_state walk;   /* The calling thread's state on arrival (timed_out_walk.h). */
    uv_timer_t *grace;      /* Runs after an interrupt; otherwise NULL. */
    void (*on_interrupt)(struct fuse_request *r); /* Cancels the operation; may be NULL. */
    bool is_committed;
    bool waits_for_lock;
    bool is_flush;  /* The request is a FLUSH, whose caller must not be looked up in /proc. */
    bool is_fenced; /* The change is to a file that its caller has locked. */
    /* Called instead of `on_interrupt` while the request is committed; may be NULL. */
    void (*try_cancel)(struct fuse_request *r);
    struct cluster_command *command; /* The command in flight (cluster_rpc.h), or NULL. */
};

#define FUSE_REQUEST_INTERRUPT_GRACE_MS 20u
#define FUSE_REQUEST_UNINTERRUPTED_MS   2000u

/* Return the daemon's state for a libfuse request. */
struct fs *fuse_request_fs(fuse_req_t request);

/* Take ownership of a libfuse request and register for its interrupt.  The caller provides `r`
 * zeroed, and frees it after the reply. */
void fuse_request_init(struct fuse_request *r,
                       fuse_req_t request,
                       void (*on_interrupt)(struct fuse_request *r));

/* Let no interrupt fail the request, because its command may have an effect that cannot be undone.
 * @try_cancel: cancels the command if that is still possible, without replying; may be NULL. */
void fuse_request_commit(struct fuse_request *r, void (*try_cancel)(struct fuse_request *r));

/* Make the request interruptible again.  A pending interrupt takes effect after `grace_ms`. */
void fuse_request_uncommit(struct fuse_request *r, uint64_t grace_ms);

/* Return true if the mount has lost an flock or fcntl lock since the request arrived. */
bool fuse_request_saw_loss(const struct fuse_request *r);

/* Return whether the kernel is still waiting for the reply. */
bool fuse_request_waiting(const struct fuse_request *r);

/* Mark the request as replied and return it.  The caller must send the reply.
 *
 * Return: NULL if the request has already failed with EINTR. */
fuse_req_t fuse_request_take(struct fuse_request *r);

/* Like fuse_request_take(), for a caller that continues the request with another operation.  The
 * request becomes the current one, so that fuse_request_init() keeps its deadline. */
fuse_req_t fuse_request_hand_over(struct fuse_request *r);

/* Reply with an errno, or 0 for success, if the kernel is still waiting. */
void fuse_request_reply_errno(struct fuse_request *r, int error);

/* Record that the reply just sent for `r` grants a lock.  If the daemon dies before the reply
 * reaches the kernel, the next daemon checks that the lock is still held before it resends it. */
void fuse_request_set_grant(const struct fuse_request *r, struct reply_grant grant);

/* Return the time that remains until the request's deadline, at least 1 ms. */
uint64_t fuse_request_timeout_ms(const struct fuse_request *r);

/* Identify the calling process, or that process and its ancestors.  An unknown caller yields pid 0
 * or an empty lineage. */
struct process_id fuse_request_process(const struct fuse_request *r);
void fuse_request_lineage(const struct fuse_request *r, struct lineage *ret_lineage);

/* Return whether the calling process may renew or release the lease without its token. */
bool fuse_request_owns(const struct fuse_request *r, const struct lease *lease);

#endif
