/* Keeps the mount busy, so that umount(8) fails with EBUSY.
 *
 * An open file does that for a flock or fcntl lock.  A lease has none, so an unmount would succeed and
 * stop the lease's job, which is often the very shell that runs `umount`.  While the mount renews a
 * lease, the daemon therefore holds an O_PATH descriptor of its root.  Opening and closing that
 * descriptor sends no FUSE request. */
#ifndef HOLDFAST_FS_PROGRAM_DAEMON_BUSY_MOUNT_H
#define HOLDFAST_FS_PROGRAM_DAEMON_BUSY_MOUNT_H

#include "fs/state/core/fs.h"

struct busy_mount {
    const struct fs *fs;
    bool is_wanted;
    int fd;           /* The mount's root, or -1. */
    uv_timer_t timer; /* Detects a lazy unmount, which the descriptor must not delay. */
};

void busy_mount_init(struct busy_mount *b, const struct fs *fs);

/* Open or close the descriptor if the mount has begun or ceased to renew leases.  Call this before
 * each reply, because the caller may unmount next. */
void busy_mount_update(struct busy_mount *b);

/* Call when the kernel has aborted the connection.  `umount -f` does that first, and then fails
 * because of the descriptor, so this completes the unmount. */
void busy_mount_on_abort(struct busy_mount *b);

void busy_mount_close(struct busy_mount *b);

#endif
