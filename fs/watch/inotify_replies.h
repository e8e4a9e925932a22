/* Answers to the notifier's thread: what it is told makes the kernel see the change that it is at.
 *
 * Its requests never reach the cluster, change nothing that is known here, and are answered before
 * the next one is read: a directory that it has locked is unlocked at once. */
#ifndef HOLDFAST_FS_WATCH_INOTIFY_REPLIES_H
#define HOLDFAST_FS_WATCH_INOTIFY_REPLIES_H

#include "fs/core/fs.h"

/* Does this request come from the thread?  Each operation asks first, and then leaves it to the
 * function below. */
bool notifier_asks(fuse_req_t req);

void notifier_answer_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
void notifier_answer_getattr(fuse_req_t req, fuse_ino_t ino);

/* MKNOD, MKDIR, SYMLINK. */
void notifier_answer_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t type);

/* UNLINK, RMDIR. */
void notifier_answer_unlink(fuse_req_t req, fuse_ino_t parent, const char *name);
void notifier_answer_rename(fuse_req_t req,
                            fuse_ino_t parent,
                            const char *name,
                            fuse_ino_t new_parent,
                            const char *new_name);

#endif
