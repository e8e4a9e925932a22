/* Mounts on a directory, changes the flags of the mount, and protects the directory underneath.
 *
 * While nothing is mounted, a program that locks a file in that directory gets a local lock, which
 * does not exclude other hosts.  To prevent files from being created there, the directory is made
 * permanently immutable (chattr +i) if privileges and the file system allow it.  The flag does not
 * affect a file system mounted on the directory. */
#ifndef HOLDFAST_FS_HOST_SYS_MOUNT_POINT_H
#define HOLDFAST_FS_HOST_SYS_MOUNT_POINT_H

#include "fs/host/config/options.h"

/* Make `dir` immutable before mounting, as `guard` specifies.  GUARD_LASTING skips a directory that
 * root does not own or that is below a world-writable directory such as /tmp, because scripts
 * remove such mount points.
 *
 * @ret_hidden: the number of entries that the mount will hide, excluding lost+found.  A directory
 * with entries is not made immutable.
 * Return: 0.  With GUARD_REQUIRED, a negative errno on failure: -ENOTEMPTY if `dir` has entries. */
int mount_point_prepare(const char *dir, enum guard_mode guard, unsigned *ret_hidden);

/* Mount on `dir` with mount(2), which needs CAP_SYS_ADMIN.
 * Return: the mount's descriptor of /dev/fuse, which the caller owns, or a negative errno. */
int mount_point_mount(const char *dir, const struct options *o);

/* Change the kernel's flags of an existing mount.
 *
 * @options: comma-separated list of ro, noexec, noatime, sync and dirsync.  Omitted flags are
 * cleared.
 * Return: 0; -ENOENT if `dir` is not a Holdfast mount; another negative errno. */
int mount_point_remount(const char *dir, struct bytes options);

#endif
