/* Replies to the FUSE requests of the inotify thread, so that the kernel sees the change that the
 * thread is replaying.
 *
 * These requests never reach the cluster and change no lock state. Each gets its reply before the
 * next request is read, so a directory that the thread has locked is unlocked immediately. */
#ifndef HOLDFAST_FS_REPORT_WATCH_INOTIFY_REPLIES_H
#define HOLDFAST_FS_REPORT_WATCH_INOTIFY_REPLIES_H

#include "fs/state/core/fs.h"

/* Return true if the request comes from the inotify thread. Each FUSE handler checks this first,
 * and then delegates to one of the functions below. */
bool inotify_is_replay_request(fuse_req_t req);

void inotify_reply_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
void inotify_reply_getattr(fuse_req_t req, fuse_ino_t ino);

/* Reply to MKNOD, MKDIR or SYMLINK. */
void inotify_reply_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t type);

/* Reply to UNLINK or RMDIR. */
void inotify_reply_unlink(fuse_req_t req, fuse_ino_t parent, const char *name);
void inotify_reply_rename(fuse_req_t req,
                          fuse_ino_t parent,
                          const char *name,
                          fuse_ino_t new_parent,
                          const char *new_name);

#endif
