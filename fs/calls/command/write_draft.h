/* The draft of a lease: the bytes that its owners have written, as a file on a disk would have them.
 *
 * cp -p, install and tar create a file with O_EXCL, write it, and then set its mode, which turns the
 * lease into a small file.  Until then, a default mount reads their writes as notes, which lose line
 * ends and replace each other.  The file therefore gets the draft instead of the note.
 *
 * A draft that exceeds a small file, or its user's memory (fs/host/sys/user_usage.h), is dropped.  The lease
 * remains valid, but a call that would turn it into a file fails with EFBIG. */
#ifndef HOLDFAST_FS_CALLS_COMMAND_WRITE_DRAFT_H
#define HOLDFAST_FS_CALLS_COMMAND_WRITE_DRAFT_H

#include "fs/state/lease/lease_table.h"
#include "raftstore/base/protocol.h"

#define DRAFT_BYTES_MAX LOCK_FILE_BYTES_MAX

/* Return true if the lease can still become a small file with its draft.  @lease: may be NULL. */
static inline bool draft_is_kept(const struct lease *lease)
{
    return lease != NULL && lease->draft_state != DRAFT_NONE && lease->use == LEASE_UNPINNED;
}

/* Return true if the draft has a write or truncation that the lease's file lacks. */
static inline bool draft_is_changed(const struct lease *lease)
{
    return lease->draft.size > 0 || lease->is_draft_truncated ||
           lease->draft_state == DRAFT_TOO_LONG;
}

/* Give a new lease an empty draft. */
void draft_begin(struct lease *lease);

/* Apply an owner's successful truncation or write.  Truncation to 0 also starts a draft. */
void draft_truncate(struct lease *lease, uint64_t size);
void draft_write(struct lease *lease, struct bytes data, uint64_t offset, bool is_append);

/* Write `data` to `text` at `offset`, as to a file. */
void draft_overwrite(struct buf *text, struct bytes data, uint64_t offset);

/* Forget the draft, because the lease's file has the text. */
void draft_drop(struct lease *lease);

#endif
