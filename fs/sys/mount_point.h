/* The directory below a mount.
 *
 * While nothing is mounted on it, a program that locks a file there gets a plain local lock, which excludes
 * nobody on other hosts.  So nobody may make files in it: it is made immutable (chattr +i), for good, where we may
 * do that and the file system can.  Mounts on top of it are not concerned. */
#ifndef HOLDFAST_FS_SYS_MOUNT_POINT_H
#define HOLDFAST_FS_SYS_MOUNT_POINT_H

#include "fs/config/options.h"

/* Before the mount.  GUARD_LASTING leaves alone what is not root's, and what is below a directory in which everybody
 * can write, such as /tmp: scripts remove such mount points themselves.
 *
 * @ret_hidden: how many entries the mount will hide, besides lost+found; they keep the directory from being made
 *              immutable.
 * Return: 0; with GUARD_REQUIRED also a negative errno: it is not immutable.  -ENOTEMPTY: for its entries. */
int mount_point_prepare(const char *dir, enum guard_mode guard, unsigned *ret_hidden);

/* Change the kernel's part of a mount that is there.
 *
 * @options: ro, noexec, noatime, sync, dirsync, with commas between; what is not among them is switched off.
 * Return: 0; -ENOENT no Holdfast mount is there; another negative errno. */
int mount_point_remount(const char *dir, struct bytes options);

#endif
