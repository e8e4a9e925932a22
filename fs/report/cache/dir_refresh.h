/* Queries busy directories in the background, so that a path walk finds their attributes cached.
 *
 * Each LOOKUP in a directory counts as a use, because the kernel's cache hides other uses.  A
 * directory is busy once its uses span one period, which is dircache=.  It stays
 * busy for twice that span after its last use, and for at most DIR_REFRESH_IDLE_PERIODS.  An
 * isolated short operation therefore causes no refresh, and an idle mount sends none.
 *
 * A walk that passes through a directory looks up its name, which fetches the attributes too.  Uses
 * within one period of such a lookup do not count, so only directories in which walks start are
 * refreshed: the root, working directories and those of openat(2).
 *
 * Refreshing stops during an outage, and while a read takes half a period or more.  Nothing here is
 * saved for a restarted daemon. */
#ifndef HOLDFAST_FS_REPORT_CACHE_DIR_REFRESH_H
#define HOLDFAST_FS_REPORT_CACHE_DIR_REFRESH_H

#include "fs/state/core/fs.h"

#define DIR_REFRESH_MAX          32u   /* Directories that are tracked at a time. */
#define DIR_REFRESH_PER_S        1000u /* Limit on the background reads of a mount. */
#define DIR_REFRESH_IDLE_PERIODS 4u

/* Create the state.  Call dir_refresh_close() at shutdown, and free(3) it after the loop has run. */
struct dir_refresh *dir_refresh_new(struct fs *fs);
void dir_refresh_close(struct dir_refresh *r);

/* Count a LOOKUP in `directory` as a use.
 * @sends_query: the LOOKUP queries the cluster, so a refresh now needs no extra system call. */
void dir_refresh_on_use(struct dir_refresh *r, const struct inode *directory, bool sends_query);

/* Update the latency estimate after the response to a read that was sent at `asked_mono_ns`. */
void dir_refresh_on_read(struct dir_refresh *r, uint64_t asked_mono_ns);

#endif
