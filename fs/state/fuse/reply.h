/* Sends FUSE replies and notifications.  Handlers use these functions instead of fuse_reply_*().
 *
 * The daemon must save its state before a reply reaches the kernel, but libfuse writes each reply as
 * soon as it has encoded it.  The functions here therefore encode the messages themselves.  A handler
 * that replies after it has returned must first call fuse_request_init() or request_id_keep().
 *
 * The fs_reply_*() functions have the arguments and results of their fuse_reply_*() counterparts. */
#ifndef HOLDFAST_FS_STATE_FUSE_REPLY_H
#define HOLDFAST_FS_STATE_FUSE_REPLY_H

#include "fs/state/core/fs.h"

int fs_reply_err(fuse_req_t req, int error);
int fs_reply_entry(fuse_req_t req, const struct fuse_entry_param *entry);
int fs_reply_create(fuse_req_t req,
                    const struct fuse_entry_param *entry,
                    const struct fuse_file_info *fi);
int fs_reply_attr(fuse_req_t req, const struct stat *attr, double timeout_s);
int fs_reply_open(fuse_req_t req, const struct fuse_file_info *fi);
int fs_reply_write(fuse_req_t req, size_t size);
int fs_reply_buf(fuse_req_t req, const char *data, size_t size);
int fs_reply_readlink(fuse_req_t req, const char *text);
int fs_reply_statfs(fuse_req_t req, const struct statvfs *stats);
int fs_reply_xattr(fuse_req_t req, size_t size);
int fs_reply_lock(fuse_req_t req, const struct flock *lock);
int fs_reply_poll(fuse_req_t req, unsigned events);

/* Count and queue a reply that is already encoded.  Arguments and result: as for outbox_add(). */
int fs_reply_encoded(struct fs *fs, const struct iovec *parts, int n);

/* Make the kernel discard its cached attributes of an inode.  No effect after unmount. */
void fs_notify_attr_changed(const struct fs *fs, fuse_ino_t ino);

/* Make the kernel drop the unused names of an inode, and the directories that only those names kept
 * in its cache.  FORGET follows unless the inode is in use or watched.  This takes no lock that a
 * request can hold, so the event loop may call it.
 * Return: 0; -EINVAL before Linux 6.18; another negative errno after unmount. */
int fs_notify_prune(const struct fs *fs, fuse_ino_t ino);

/* Wake the processes that poll a file.  No effect after unmount.
 * @poll_number: the kernel's number for the file; 0 if it was never polled. */
void fs_notify_poll(const struct fs *fs, uint64_t poll_number);

#endif
