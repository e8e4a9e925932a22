/* The standby: a process that signals the holders of lost locks (lost_signal.h) after the supervisor
 * has passed the mount to a new program, which may fail or never start.
 *
 * The standby sends one request to the mount, and exits when any daemon replies, so the new program
 * may be of any version.  It holds no descriptor of /dev/fuse, so the kernel fails the request when
 * the mount ends, and the standby then signals all holders. */
#ifndef HOLDFAST_FS_PROGRAM_SUPERVISOR_STANDBY_H
#define HOLDFAST_FS_PROGRAM_SUPERVISOR_STANDBY_H

#include "fs/program/supervisor/lost_signal.h"

/* Start a standby for the mount at `dir`, if any lock holder may need a signal.  Call this only
 * after the daemon has exited.  The standby is not a child of the caller.
 *
 * Return: false, after logging an error, if the caller must not pass the mount on. */
bool standby_start(struct holders *holders, const char *dir);

#endif
