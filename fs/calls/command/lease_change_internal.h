/* Declarations shared by the three files that implement lease_renew_release.h.
 *
 * A "lease change" is one FUSE request that renews, annotates, renames, links or releases a lock,
 * such as a write of `renew` to a lock file, or its unlink(2).  The lock is a lease, or a flock or
 * fcntl lock; the cluster calls either a "hold".  The request passes through these files:
 *
 *     lease_renew_release.c  finds the hold, and checks that the caller may change it
 *     lease_change_send.c    sends the command to the cluster
 *     lease_change_result.c  applies the result to the mount's state, and replies to the kernel */
#ifndef HOLDFAST_FS_CALLS_COMMAND_LEASE_CHANGE_INTERNAL_H
#define HOLDFAST_FS_CALLS_COMMAND_LEASE_CHANGE_INTERNAL_H

#include "fs/calls/command/lease_renew_release.h"

/* ---- lease_renew_release.c ---- */

/* If the caller has written `renew` or `keep` to a lock file, return the lease that it used to hold
 * there, for example one that was lost.  Return NULL for other requests, or if there was none. */
const struct lease *lease_change_former_lease(const struct lease_change *a);

/* ---- lease_change_send.c ---- */

/* Return true for RENAME and LINK, which take two paths. */
bool lease_change_has_two_paths(const struct lease_change *a);

/* Return true if the command applies to its hold under any name.  For example, a renewal must
 * succeed during a concurrent rename, but an unlink(2) applies only to the name that it was given. */
bool lease_change_follows_rename(const struct lease_change *a);

/* Return true if the cluster knows which holds are in use, and accepts LOCK_F_IDLE. */
bool lease_change_cluster_checks_use(const struct fs *fs);

/* Return this mount's record of the lease that the command acts on, or NULL if it has none.  The
 * result is cached in a->lease, which holds a reference. */
struct lease *lease_change_hold(struct lease_change *a);

/* Send the command for the hold whose fencing token is a->token. */
void lease_change_send(struct lease_change *a);

/* After a daemon restart, wait for the command that the previous daemon sent for this request,
 * which may already have released or moved the hold. Renewals need no such handling, because they
 * can be sent again.
 *
 * Return: false if the previous daemon left no such command. */
bool lease_change_inherit(struct lease_change *a);

/* ---- lease_change_result.c ---- */

/* Call a->on_done, reply to the kernel, and free `a`.  `error` is 0 or a positive errno. */
void lease_change_done(struct lease_change *a, int error);

/* Fail a release by token, because another client works under the hold.  Frees `a`. */
void lease_change_refuse_in_use(struct lease_change *a);

/* Handle the cluster's response to the command.  `arg` is the struct lease_change. */
void lease_change_on_result(void *arg, const struct client_result *r);

#endif
