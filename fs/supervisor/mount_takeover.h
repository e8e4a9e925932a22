/* A program goes on with the mount of another one that still runs, as where a new container takes the place of an old one.
 *
 *     new program                                      keeper (supervisor.h) of the old one
 *       | --- a socket, through SUCCESSION_FD ---------> |
 *       |                                                | kills its daemon
 *       | <-- /dev/fuse, and the records (fs/state/record.h) ----- |
 *       | judges them, starts a daemon                   |
 *       | --- ready -----------------------------------> | lets go of the mount, and waits for its own end
 *
 * - SUCCESSION_FD is a number of the old keeper's.  Who may trace that process can copy what is there (pidfd_getfd(2)), and
 *   nobody else.
 * - A new program that ends before it is ready changes nothing: the old one starts a daemon again.  The new one's daemon
 *   has the socket, too: so it shows its end only when nobody is left who writes to the records.
 * - Both must see each other by their process ids, and the mount under the same path. */
#ifndef HOLDFAST_FS_SUPERVISOR_MOUNT_TAKEOVER_H
#define HOLDFAST_FS_SUPERVISOR_MOUNT_TAKEOVER_H

#include "fs/supervisor/live_upgrade.h"

#define SUCCESSION_FD 200 /* Above all that a keeper opens. */
/* A copy of the listening socket.  It is not part of the protocol, which version 0.2.0 shares. */
#define SUCCESSION_SOCKET_FD 201

/* ---- The old program's side ---- */

/* Return: a descriptor that is readable when somebody asks; -1: that is not possible here. */
int succession_offer(void);

/* Offer this listening socket instead of the previous one.  @socket_fd: -1: none. */
void succession_offer_socket(int offer_fd, int socket_fd);

/* In the daemon, which has nothing to do with it. */
void succession_forget(int offer_fd);

/* Return: the socket of who asks, to be closed; -1: it has gone. */
int succession_asked(int offer_fd);

/* Return: 0; negative errno. */
int succession_give(int asker_fd, int fuse_fd, int records_fd);

/* Return: true: the new program is ready; false: it has ended.  For when `asker_fd` is readable. */
bool succession_is_done(int asker_fd);

/* ---- The new program's ---- */

/* Ask for the mount at `dir`.  An old program that is just starting or ending is waited for.
 *
 * @ret: gets the descriptors; unchanged if there is no living mount, or if it can't be gone on with: the log says why. */
void succession_take(const char *dir, struct handover *ret);

/* Its daemon serves. */
void succession_ready(struct handover *h);

#endif
