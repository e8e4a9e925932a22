/* Counts the FUSE requests, refusals and open files of each user (telemetry/user_counts.h).
 *
 * The cluster counts the requests that pass through the mount's socket.  A restarted daemon starts
 * from zero, and does not count the files that were opened before. */
#ifndef HOLDFAST_FS_CONTROL_MOUNT_USERS_H
#define HOLDFAST_FS_CONTROL_MOUNT_USERS_H

#include "fs/core/fs.h"

/* Count a request before it is processed.  @message: the whole request. */
void mount_users_on_request(struct fs *fs, struct bytes message);

/* Count a reply.  @parts: as for writev(2), starting with the header. */
void mount_users_on_reply(struct fs *fs, const struct iovec *parts, int n);

/* Count the open files, for user_report_open().  @arg: the struct fs. */
void mount_users_sample(void *arg);

void mount_users_deinit(struct fs *fs);

#endif
