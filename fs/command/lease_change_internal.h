/* The three steps of a lease change: authorize it, send its command, and apply the result. */
#ifndef HOLDFAST_FS_COMMAND_LEASE_CHANGE_INTERNAL_H
#define HOLDFAST_FS_COMMAND_LEASE_CHANGE_INTERNAL_H

#include "fs/command/lease_renew_release.h"

/* ---- lease_renew_release.c ---- */

/* Return the ended lease that a written `renew` or `keep` is meant for, or NULL. */
const struct lease *lease_change_former_lease(const struct lease_change *a);

/* ---- lease_change_send.c ---- */

/* Return true for RENAME and LINK, which take two paths. */
bool lease_change_has_two_paths(const struct lease_change *a);

/* Return true if the command must find its hold under any name, even if the hold is being renamed.
 * A command that removes a name applies only to that name. */
bool lease_change_follows_rename(const struct lease_change *a);

/* Return the local lease that the command acts on, or NULL. Caches it in a->lease. */
struct lease *lease_change_hold(struct lease_change *a);

/* Send the command for the hold that a->token identifies. */
void lease_change_send(struct lease_change *a);

/* After a daemon restart, wait for the command that the previous daemon sent for this request,
 * which may already have released or moved the hold. Renewals need no such handling, because they
 * can be sent again.
 *
 * Return: false if the previous daemon left no such command. */
bool lease_change_inherit(struct lease_change *a);

/* ---- lease_change_result.c ---- */

/* Reply to the caller, and free `a`. */
void lease_change_done(struct lease_change *a, int error);

void lease_change_on_result(void *arg, const struct client_result *r);

#endif
