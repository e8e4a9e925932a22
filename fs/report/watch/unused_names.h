/* Bounds the number of names that the mount remembers although no process uses them.
 *
 * The daemon must keep an inode until the kernel sends FORGET, which the kernel otherwise does only
 * under memory pressure.  inotify.h evicts some files, but no empty directories, and before Linux 6.18
 * at most 2,000 in a second.  Once a table has grown by UNUSED_NAMES_MAX, the mount therefore asks
 * the kernel to evict all unused names (inotify_thread_reclaim()).
 *
 * The kernel must choose the names, because only it knows about working directories, bind mounts,
 * O_PATH descriptors and inotify watches.  kernel_cache_drop_entry() would also drop a name in use,
 * so that getcwd(3) fails there and a file system that is mounted on the name is detached. */
#ifndef HOLDFAST_FS_REPORT_WATCH_UNUSED_NAMES_H
#define HOLDFAST_FS_REPORT_WATCH_UNUSED_NAMES_H

#include "fs/report/watch/inotify_thread.h"
#include "fs/report/watch/state.h"
#include "fs/state/core/fs.h"

#define UNUSED_NAMES_MAX 4096u

/* Request an eviction if a table of inodes has grown too much.  Call whenever the table may grow.
 *
 * @n: the size of the table.
 * @n_lowest: its lowest size since the last request, initially 0; updated.  Names that survive an
 * eviction are in use, so they do not count toward the next one. */
static inline void unused_names_limit(struct fs *fs, unsigned n, unsigned *n_lowest)
{
    bool is_due = n >= *n_lowest + UNUSED_NAMES_MAX;
    if (is_due)
        inotify_thread_reclaim(fs->watch->inotify_thread);
    if (is_due || n < *n_lowest)
        *n_lowest = n;
}

static inline void unused_names_limit_inodes(struct fs *fs)
{
    unused_names_limit(fs, HASH_COUNT(fs->inodes.by_number), &fs->watch->n_inodes_lowest);
}

#endif
