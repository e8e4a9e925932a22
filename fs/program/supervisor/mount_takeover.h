/* Lets a new mount.holdfast process take over the mount of one that is still running, for example
 * when a new container replaces an old one.
 *
 *     new program                                    old supervisor (supervisor.h)
 *       | --- a socket, via MOUNT_TAKEOVER_FD -------> |
 *       |                                              | kills its daemon
 *       | <-- /dev/fuse and the saved state ---------- |
 *       | validates the state, starts a daemon         |
 *       | --- ready ---------------------------------> | closes the mount, waits to be stopped
 *
 * - MOUNT_TAKEOVER_FD is a descriptor of the old supervisor.  Only a process that may trace the
 *   supervisor can copy it (pidfd_getfd(2)).
 * - If the new program exits before it is ready, the old one restarts its daemon.  The new daemon
 *   also holds the socket, so EOF arrives only when no process can write to the records any more.
 * - Both programs must see each other's pids, and the mount at the same path. */
#ifndef HOLDFAST_FS_PROGRAM_SUPERVISOR_MOUNT_TAKEOVER_H
#define HOLDFAST_FS_PROGRAM_SUPERVISOR_MOUNT_TAKEOVER_H

#include "fs/program/supervisor/live_upgrade.h"

/* The descriptor number at which a supervisor accepts takeover requests. It is higher than any
 * other descriptor that the supervisor opens by itself. */
#define MOUNT_TAKEOVER_FD 200
/* Descriptor at which the supervisor keeps a copy of its listening socket for the new program.  The
 * socket is not sent in the takeover messages, which must stay compatible with version 1.0.0. */
#define MOUNT_TAKEOVER_SOCKET_FD 201

/* ---- The old program ---- */

/* Accept takeover requests.
 * Return: a descriptor that becomes readable when a request arrives; -1 on failure. */
int mount_takeover_offer(void);

/* Make `socket_fd` the listening socket that a new program inherits in a takeover; -1 for none. */
void mount_takeover_offer_socket(int offer_fd, int socket_fd);

/* Close the takeover descriptors in a forked daemon, which does not use them. */
void mount_takeover_forget(int offer_fd);

/* Receive a takeover request.
 * Return: the requester's socket, which the caller must close; -1 if there is no valid request. */
int mount_takeover_accept(int offer_fd);

/* Send the mount's descriptors to the new program.  Return: 0, or a negative errno. */
int mount_takeover_give(int requester_fd, int fuse_fd, int records_fd);

/* Read the outcome of a takeover once the requester's socket is readable.
 * Return: true if the new program is ready; false if it has exited. */
bool mount_takeover_is_done(int requester_fd);

/* ---- The new program ---- */

/* Return true if a process serves the mount at `dir`.  @ret_id: receives its live session, or 0. */
bool mount_takeover_session(const char *dir, uint64_t *ret_id);

/* Take over the mount at `dir`, retrying while the old program is starting or stopping.
 *
 * @ret: receives the descriptors.  Unchanged if there is no running mount or the takeover fails; a
 * failure is logged. */
void mount_takeover_take(const char *dir, struct live_upgrade *ret);

/* Notify the old program that the new daemon is serving. */
void mount_takeover_ready(struct live_upgrade *h);

#endif
