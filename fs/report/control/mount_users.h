/* Samples each user's open files and stalled readers (fs/state/fuse/user_calls.h). */
#ifndef HOLDFAST_FS_REPORT_CONTROL_MOUNT_USERS_H
#define HOLDFAST_FS_REPORT_CONTROL_MOUNT_USERS_H

/* The callback for user_report_open().  @arg: the struct fs. */
void mount_users_sample(void *arg);

#endif
