/* A FUSE request that waits for the cluster.
 *
 * States: WAITING (the kernel's request is open) -> ANSWERED.  An interrupt (a signal, SIGKILL
 * too) leaves the answer that is on its way a short grace, since a signal that the program merely
 * handles (a shell's SIGCHLD) should not turn an open() into EINTR; then it is EINTR,
 * `on_interrupt` cancels what can be canceled, and the callback that still comes finds fuse_request_waiting()
 * false: what was granted meanwhile it must undo.
 *
 * | event                    | WAITING                   | ANSWERED           |
 * |--------------------------|---------------------------|--------------------|
 * | cluster's answer         | reply -> ANSWERED, free   | undo a grant, free |
 * | interrupt, grace is over | EINTR, cancel -> ANSWERED | cannot happen      |
 */
#ifndef HOLDFAST_FS_CORE_FUSE_REQUEST_H
#define HOLDFAST_FS_CORE_FUSE_REQUEST_H

#include "fs/core/fs.h"

struct fuse_request {
    struct fs *fs;
    fuse_req_t req;         /* NULL once it is answered. */
    uint64_t unique;        /* The kernel's number of it; none ever comes twice. */
    struct fuse_ctx caller; /* Thread id, uid, gid, umask; valid throughout. */
    uint64_t until_mono_ns; /* End of timeout=, counted from the request. */
    uv_timer_t *grace;      /* Runs after an interrupt; NULL else. */
    void (*on_interrupt)(struct fuse_request *r); /* Cancel; may be NULL. */
};

#define FUSE_REQUEST_INTERRUPT_GRACE_MS 20u

/* The daemon's state, from a request. */
struct fs *fuse_request_fs(fuse_req_t request);

/* Begin: take the request over and register for its interrupt. `r` is zeroed memory of the
 * caller's, which frees it after the answer. */
void fuse_request_init(struct fuse_request *r,
                       fuse_req_t request,
                       void (*on_interrupt)(struct fuse_request *r));

/* Is the kernel still waiting? */
bool fuse_request_waiting(const struct fuse_request *r);

/* Hand the request out to be answered: from now on it counts as answered.
 *
 * Return: NULL when the interrupt was answered before. */
fuse_req_t fuse_request_take(struct fuse_request *r);

/* Answer with an errno (0: success), if the kernel is still waiting. */
void fuse_request_reply_errno(struct fuse_request *r, int error);

/* How long the cluster may take: what is left of timeout=, at least 1. */
uint64_t fuse_request_timeout_ms(const struct fuse_request *r);

/* Who calls: the process, and its lineage (n = 0 when it can't be told). */
struct process_id fuse_request_process(const struct fuse_request *r);
void fuse_request_lineage(const struct fuse_request *r, struct lineage *ret_lineage);

#endif
