/* The FUSE replies that are encoded but not yet written to the kernel.
 *
 * The daemon must first signal the jobs of lost leases and save its state, so
 * fs/program/recovery/inflight.h writes the replies at the end of a request or turn. */
#ifndef HOLDFAST_FS_STATE_FUSE_OUTBOX_H
#define HOLDFAST_FS_STATE_FUSE_OUTBOX_H

#include "raftstore/base/buf.h"

#include <sys/uio.h>

struct fs;

/* The lock that a FUSE reply grants.  It is saved with the reply for a restarted daemon, possibly
 * of another version, so the layout must never change. */
struct reply_grant {
    uint64_t lease; /* Fencing token of the granted lease, or 0. */
    /* ID (lock_owner.number) of the owner that was granted a flock or fcntl lock, or 0. */
    uint64_t lock_owner;
};

struct queued_reply {
    uint64_t unique;
    size_t offset; /* Offset of the reply's bytes in outbox.bytes. */
    size_t size;
    uint64_t place; /* Position of the reply's saved record; 0 if it is not saved yet. */
    struct reply_grant grant;
};

struct outbox {
    bool is_open;
    uint64_t unanswered; /* ID of the request that was read last, until it has a reply; then 0. */
    struct buf bytes;
    struct queued_reply *replies;
    size_t n_replies, n_replies_alloc;
};

/* Queue a reply.  @parts: as for writev(2), starting with the header.
 * Return: 0, or -ENOTCONN if the daemon is not connected to the kernel. */
int outbox_add(struct fs *fs, const struct iovec *parts, int n);

/* Return the queued reply to a request, or NULL. */
struct queued_reply *outbox_find(const struct outbox *o, uint64_t unique);

#endif
