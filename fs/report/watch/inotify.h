/* Decides which inotify events to generate on this mount for changes that the kernel did not see.
 *
 * Lock files get IN_DELETE_SELF when their hold ends, on any host and for any reason. The kernel
 * does not report which files are watched. A file counts as watched if it is not open, the kernel
 * still caches it INOTIFY_AGE_MS after its last lookup or close, and it survives an eviction:
 * fs_notify_prune(), or inotify_thread_probe() before Linux 6.18. While that is so, the mount
 * subscribes to the path's events, unless the hold is its own. Files that were only looked up cost
 * the cluster nothing. A lock directory is not evicted, so it counts as watched while the kernel
 * caches it. As on a local disk, an open file gets the event after its last close.
 *
 * Directories get events with `-o dirwatch`, which subscribes to all paths. IN_CREATE, IN_DELETE
 * and IN_MOVED_* report the locks of other clients, and local locks that end without an unlink.
 * IN_CREATE and IN_DELETE report small files that other clients create and remove; IN_CREATE also
 * reports the first change to a file that this mount has not seen. Only directories that the kernel
 * caches can be watched, so others are skipped. The kernel itself reports system calls on this
 * mount, and those events are not duplicated.
 *
 * No event is generated for a released lock whose file remains, for writes (IN_MODIFY), for
 * directories created or removed elsewhere, or for missed cluster events, except on watched files.
 * inotify_thread.h delivers the events. */
#ifndef HOLDFAST_FS_REPORT_WATCH_INOTIFY_H
#define HOLDFAST_FS_REPORT_WATCH_INOTIFY_H

#include "fs/report/watch/inotify_thread.h"
#include "fs/state/core/fs.h"

#define INOTIFY_AGE_MS   50u
#define INOTIFY_PROBE_MS 10000u /* Interval between checks that a file is still watched. */

struct inotify_state;

struct inotify_state *inotify_new(struct fs *fs);
void inotify_start(struct fs *fs); /* Call once the file system is mounted. */
void inotify_close(struct inotify_state *w);
void inotify_free(struct inotify_state *w);

/* After a daemon restart, inotify_restore() loads the record of delivered events and returns 0.
 * Once the mount is serving, inotify_restored() looks for watched files. */
int inotify_restore(struct fs *fs);
void inotify_restored(struct fs *fs);

/* Note that the kernel has looked up or closed this file, so a process may now be watching it. */
void inotify_add_candidate(struct fs *fs, struct inode *inode);

/* Handle an event of the mount's own session. */
void inotify_on_own_event(struct fs *fs, const Hf__Event *event);

/* Record that the kernel has removed the name of inode `number`, because a program unlinked it or
 * because the inotify thread replayed the removal. */
void inotify_unlinked(struct fs *fs, uint64_t number);
void inotify_replayed(struct fs *fs, uint64_t number);

/* Callback for each change or probe that the inotify thread has processed. */
void inotify_on_done(void *fs, const struct notice *n);

/* Return true if the kernel has already seen the removal of the file that the queued change `n`
 * refers to, so that the change needs no replay. */
bool inotify_is_obsolete(struct fs *fs, const struct notice *n);

#endif
