/* Defers a lock request, link or rename until the cluster has the text of the lease that it affects
 * (fs/calls/command/lease_text.h).  Each of these calls would otherwise make the lease's note the
 * contents of a file, although a note has only the last write, and no final newline.
 *
 * The lease's record shows whether the text is stored, so a restarted daemon needs no other state
 * to continue with the right step. */
#ifndef HOLDFAST_FS_CALLS_OPS_DEFERRED_CALL_H
#define HOLDFAST_FS_CALLS_OPS_DEFERRED_CALL_H

#include "fs/locks/flock/request.h"

/* The arguments of a handler. */
struct deferred_call {
    enum { DEFERRED_LOCK, DEFERRED_LINK, DEFERRED_RENAME } op;
    struct handle *handle; /* LOCK: the kernel keeps it open until the reply. */
    uint64_t owner;        /* LOCK */
    struct lock_want want; /* LOCK */
    fuse_ino_t ino;        /* LINK: the source.  RENAME: its directory. */
    const char *name;      /* RENAME */
    fuse_ino_t new_parent; /* LINK, RENAME */
    const char *new_name;  /* LINK, RENAME */
    unsigned flags;        /* RENAME */
};

/* If `lease`, which may be NULL, has pending text, store it and then run the handler again.
 *
 * @call: copied, with its names.
 * Return: false if the caller must handle the request now. */
bool deferred_call_start(fuse_req_t req, struct lease *lease, const struct deferred_call *call);

#endif
