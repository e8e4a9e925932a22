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
 * Second, flipping one bit makes the bad frame valid, and a commit frame follows. The frame was
 * then written completely and changed later; a torn write differs by whole sectors. A stale sector
 * in a recycled file can also differ by one bit (the page count in page 1), but then no commit
 * frame follows, unless power failed after the disk reordered writes. That case is conservatively
 * reported as corruption.
 *
 * Multi-bit corruption in the last transaction of an uncleanly closed file is indistinguishable
 * from a torn write: the node behaves as if it had crashed just before that commit. A clean close
 * checkpoints the file and leaves no such transaction. */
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
int wal_audit(const char *path, struct wal_audit *ret_audit, char **ret_message);

#endif
