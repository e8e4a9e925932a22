/* An answer that a dead daemon had decided, and perhaps could not tell any more.
 *
 * The next one tells it.  But a lock that it gives somebody may have ended meanwhile, and be another's: then its program
 * is told so instead of being let in. */
#ifndef HOLDFAST_FS_RECOVERY_REPLY_REPLAY_H
#define HOLDFAST_FS_RECOVERY_REPLY_REPLAY_H

#include "fs/core/fs.h"

/* What an answer gives; stands in its record, and never changes. */
struct answer_gives {
    uint64_t lease;  /* Token; 0: none. */
    uint64_t locker; /* By flock or fcntl: number; 0: none. */
};

/* When all locks are restored.  Return: the errno to be told instead; 0: the answer is good. */
int late_answer_error(struct fs *fs, const struct answer_gives *gives);

/* That was told: the kernel does not know of the file that the request `unique` has made. */
void late_answer_undo(struct fs *fs, const struct answer_gives *gives, uint64_t unique);

#endif
