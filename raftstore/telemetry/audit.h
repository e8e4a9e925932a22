/* The audit log: one line for each security-relevant event, written by a background thread.
 *
 *     ts=2026-11-24T08:00:00.120Z event=grant path=job owner=db1/5f0c21aa/4242.81733/1 token=17 ...
 *
 * Lines consist of key=value pairs (base/fields.h), escaped so that no value can forge a line or a
 * pair. They are appended to a file or written to standard error.
 *
 * The caller never blocks: a line enters a bounded queue and is written a few milliseconds later.
 * Lines are dropped if they do not fit into the queue, cannot be written, or would use the disk
 * space that is reserved for a node's data.  Their count is recorded as soon as possible:
 *
 *     ts=... event=dropped dropped=3
 *
 * Queued lines are lost on kill -9. A line may carry a position (index= and n=), and audit_open()
 * returns the last position in the file, so that a node can rewrite the lost lines
 * (raftstore/node/node_audit.c). */
#ifndef HOLDFAST_TELEMETRY_AUDIT_H
#define HOLDFAST_TELEMETRY_AUDIT_H

#include "raftstore/base/buf.h"
#include "raftstore/base/fields.h"

#include <stdint.h>

#define AUDIT_QUEUE_BYTES_MAX ((size_t)4 * 1024 * 1024)

struct audit;

/* The position of an audit line in the Raft log: the n-th audited effect of entry `index`. */
struct audit_position {
    uint64_t index; /* Index of the Raft log entry; 0 = no position. */
    uint64_t n;
    uint64_t term; /* Term of the entry; 0 = unknown. */
};

/* Open or create (mode 0640) the audit file, and start the writer thread.
 *
 * @file: "-" = standard error.
 * @queue_bytes_max: 0 = AUDIT_QUEUE_BYTES_MAX.
 * @ret_last: the last position in the file; its index is 0 if there is none.
 * Return: 0, or a negative errno with an error message in *ret_message, which the caller frees. */
[[nodiscard]] int audit_open(const char *file,
                             size_t queue_bytes_max,
                             struct audit **ret,
                             struct audit_position *ret_last,
                             char **ret_message);

/* Reopen the audit file before the next write, for log rotation. On failure, the error is logged
 * and the old file stays in use. */
void audit_reopen(struct audit *a);

/* Flush the queue for at most two seconds, and close the audit log. Accepts NULL. */
void audit_close(struct audit *a);

/* Start an audit line. Add pairs with the field_*() functions of base/fields.h, then call
 * audit_end(). Only one line can be in progress at a time.
 *
 * @event: the event name, a single word.
 * Return: a buffer owned by `a` that already contains ts= and event=. */
struct buf *audit_begin(struct audit *a, const char *event);
void audit_end(struct audit *a);

/* Append a key=value pair, unless the value is empty or 0. */
void audit_bytes(struct buf *line, const char *key, struct bytes value);
void audit_text(struct buf *line, const char *key, const char *value);
void audit_u64(struct buf *line, const char *key, uint64_t value);

struct audit_counts {
    uint64_t lines;   /* Lines written. */
    uint64_t dropped; /* Lines lost to a full queue, a write error or the disk's reserve. */
};
struct audit_counts audit_counts(struct audit *a); /* Returns zeros for NULL. */

#endif
