/* Renews leases automatically while their holder process runs, and passes them on or releases them
 * when it exits.
 *
 * After `echo keep`, a lease is renewed for one process and released when that process exits.
 *
 * With the mount option `autorenew`, every lease is renewed from the start for the process that
 * created it.  That process is often a short-lived helper (mkdir, lockfile-create, the subshell in
 * `( set -C; echo $$ >/locks/x )`), so an ancestor may inherit the lease:
 *
 * | the holder                   | the lease                                                    |
 * |------------------------------|--------------------------------------------------------------|
 * | runs                         | is renewed                                                   |
 * | was killed by a signal       | is released immediately                                      |
 * | exited                       | passes to the nearest running ancestor if that is in the     |
 * |                              | same process group or, after status 0, in the same session;  |
 * |                              | otherwise it is released immediately                         |
 * | is gone, but the descriptor  | is renewed until every copy of the descriptor is closed;     |
 * | that acquired is still open  | then the rows above apply                                    |
 *
 * An ancestor that has also exited is treated as if it had inherited first.  Therefore `sh -c
 * 'mkdir x.lock; kill -9 $$'` releases the lease, whichever exit is detected first.
 *
 * An unknown exit status counts as 0, because holding a lock too long is safer than having two
 * holders.
 *
 * A daemonized process inherits the open descriptor from its parent.  If a process outside the
 * creator's session closes that descriptor, no ancestor inherits the lease.
 *
 * With `noprotect`, a process in another PID namespace can create a lease, which is not renewed. */
#ifndef HOLDFAST_FS_STATE_LEASE_AUTO_RENEW_H
#define HOLDFAST_FS_STATE_LEASE_AUTO_RENEW_H

#include "fs/state/lease/lease_table.h"

#include "saved_locks.pb-c.h"

/* Identify the caller of a lease request and, with the mount option `autorenew`, check that the
 * mount can watch the caller.  Once a lease is granted, a shortage of resources never stops its
 * renewal.
 *
 * @tid: the calling thread, as in a FUSE request.
 * @is_renewed: the lease is a lock file, so its caller is watched without the option too.
 * Return: 0; -ENOSPC if the request must be refused.  The reason is logged. */
[[nodiscard]] int auto_renew_admit(
    struct lease_table *t, uid_t uid, uint32_t tid, bool is_renewed, struct lineage *ret_lineage);

/* Handle the command `keep`, written to a lock file: renew the lease until `process` exits, and
 * then call lease_table.on_holder_gone().
 *
 * Return: 0; -ESRCH if the process has exited; -ENOSPC as for auto_renew_admit(). */
[[nodiscard]] int auto_renew_for_process(struct lease *h, struct process_id process);

/* Tie a new lease to its creator's lifetime, on a mount with the option `autorenew`.
 * lease_table.on_holder_gone() is called once the creator has exited and no ancestor inherits the
 * lease. The caller must start the renewals if auto_renew_is_active() returns true afterwards. */
void auto_renew_start(struct lease *h);

/* Renew a lock file (fs/state/inode/name_kind.h) by the table above.  Without the option `autorenew`, it
 * expires where the table says "released", so that it never ends sooner than a plain lease. */
void auto_renew_lock_file(struct lease *h);

/* Make a lock file a plain lease, which expires and has no lock-delay.  Has no effect with
 * `autorenew`, or after `keep`. */
void auto_renew_end_lock_file(struct lease *h);

/* Record that the cluster shows the lease as pinned, so that it is a plain lease here too. */
void auto_renew_pinned(struct lease *h);

bool auto_renew_is_active(const struct lease *h);

/* Return true if the lease is renewed because of `keep` or `autorenew`.  Only its holder may then
 * release it: a token does not suffice. */
bool auto_renew_is_kept(const struct lease *h);

/* Call when lease_is_locked() has changed, or the job that kept the lease has ended.  A locked lease is
 * renewed, even without a holder. */
void auto_renew_lock_changed(struct lease *h);

/* Stop watching the process that a lease is renewed for, and the ancestors that could inherit
 * it. */
void auto_renew_stop(struct lease *h);

/* Call for LEASE_UNHELD.  Return: true if the caller must release the lease; false if it has ended,
 * or is in use again. */
[[nodiscard]] bool auto_renew_give_up(struct lease *h);

/* Report the state of the descriptor that acquired the lease: it was opened, a process is closing a
 * copy of it, or its last copy was closed.
 *
 * @tid: the closing thread, as in a FUSE request. */
void lease_file_opened(struct lease *h);
void lease_file_closing(struct lease *h, uint32_t tid);
void lease_file_closed(struct lease *h);

/* The callback of lease_table.watches: pass on or release the leases of a process that exited. */
void auto_renew_holder_exited(struct process_watch *w);

/* ---- Saving and restoring ---- */

/* Storage for the submessages that auto_renew_fill() adds to a lease's record. */
struct auto_renew_record {
    Saved__Process holder;
    Saved__Process processes[LINEAGE_MAX];
    Saved__Successor successors[LINEAGE_MAX];
    Saved__Successor *list[LINEAGE_MAX];
};

void auto_renew_fill(const struct lease *h, struct auto_renew_record *r, Saved__Lease *out);

/* Resume watching the process that a restored lease is renewed for, and the ancestors that could
 * inherit it. The lease must not have ended. */
void auto_renew_restore(struct lease *h, const Saved__Lease *record);

/* Finish restoring a lease, after the open files have been restored. If its holder exited while no
 * daemon was running, pass the lease to an ancestor of the holder or release it. */
void auto_renew_restored(struct lease *h);

#endif
