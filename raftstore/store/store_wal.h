/* Checks a write-ahead log (WAL) for corruption before SQLite opens it.
 *
 * SQLite silently ends a WAL at the first invalid frame, because a crash leaves one there. A
 * flipped bit looks the same and would lose all later entries. The audit reports corruption in two
 * cases:
 *
 * First, the bad frame is followed by a commit frame with the same salts, and then by another such
 * frame. With synchronous=FULL, a transaction is written only after the previous one is durable, so
 * a crash can tear only the last transaction.
 *
 * Second, flipping one bit before its checksum makes the frame valid, and a commit frame follows.  A
 * stale header has other salts, so a torn write cannot cause that.
 *
 * Other damage to the last transaction of an uncleanly closed file is indistinguishable from a torn
 * write, because a stale sector of a reused file can differ from the new one by a single bit.  The
 * node then behaves as if it had crashed just before that commit.  A clean close checkpoints the file
 * and leaves no such transaction.
 *
 * In one frame of 64, the commit mark is in another sector than the salts and can be stale.  The audit
 * recovers it from the checksum or, if further sectors are damaged, infers it from the order of pages.
 * A stale mark that passes that test too is reported as corruption. */
#ifndef HOLDFAST_STORE_STORE_WAL_H
#define HOLDFAST_STORE_STORE_WAL_H

#include <stdint.h>

#define WAL_HEADER_BYTES       32u
#define WAL_FRAME_HEADER_BYTES 24u

struct wal_audit {
    uint64_t frames_committed; /* Frames up to the last commit: what SQLite will see. */
    uint64_t size_bytes;       /* Size of the file. */
};

/* Read and check a WAL file.
 * Return: 0; -EBADMSG if it is corrupt, missing or has no valid header; another negative errno. */
[[nodiscard]] int wal_audit(const char *path, struct wal_audit *ret_audit, char **ret_message);

#endif
