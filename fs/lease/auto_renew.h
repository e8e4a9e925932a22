/* Leases that the mount renews: for whom, and what becomes of them when that process ends.
 *
 * After `echo keep` a lease is kept for one process, and released when it ends.
 *
 * With the mount option `keep` every lease is kept from the beginning, without anybody asking.  It
 * hangs on the process that made it.  That is often a helper which ends at once (mkdir,
 * lockfile-create, the subshell of `( set -C; echo $$ >/locks/x )`), so others may inherit:
 *
 * | the process that it hangs on    | the lease                                                     |
 * |---------------------------------|---------------------------------------------------------------|
 * | lives                           | is renewed                                                    |
 * | was killed by a signal          | is released at once                                           |
 * | ended by itself                 | hangs on the nearest living ancestor of who acquired, if that |
 * |                                 | is in the same process group; after status 0, also if it is   |
 * |                                 | in the same session; else it is released at once              |
 * | ended, but the file that        | is renewed until that is closed everywhere; then as above, by |
 * | acquired is open still          | how the process had ended                                     |
 *
 * An ancestor that has ended as well counts as if it had inherited before: `sh -c 'mkdir x.lock; kill
 * -9 $$'` leaves nothing, whichever of the two ends is seen first.
 *
 * Where nobody can tell how a process ended, it counts as "by itself, with status 0": rather a lock
 * for too long than two holders.
 *
 * A daemon has inherited the open file from who started it.  So from a process that closes it in
 * another session than the maker's nobody inherits.
 *
 * A lease whose maker can't be seen (another pid name space) is not kept: its ttl counts. */
#ifndef HOLDFAST_FS_LEASE_AUTO_RENEW_H
#define HOLDFAST_FS_LEASE_AUTO_RENEW_H

#include "fs/lease/lease_table.h"

#include "saved_locks.pb-c.h"

/* Identify the caller of a request for a lease, and check that the mount can keep the lease if it
 * has the option `keep`.  Once a lease is granted, a shortage of resources never stops its renewal.
 *
 * @tid: the calling thread, as in a FUSE request.
 * Return: 0; -ENOSPC if the request must be refused.  The reason is logged. */
int leases_admit(struct lease_table *t, uid_t uid, uint32_t tid, struct lineage *ret_lineage);

/* `keep` was written: renew it for as long as `process` lives; then lease_table.on_keeper_gone() is
 * told.
 *
 * Return: 0; -ESRCH if the process has exited; -ENOSPC as for leases_admit(). */
int leases_keep(struct lease *h, struct process_id process);

/* It was made on a mount with the option `keep`: see above.  lease_table.on_keeper_gone() is told
 * when nobody is left.  The caller sees to it that it is renewed if lease_is_kept() then. */
void lease_keep_made(struct lease *h);

bool lease_is_kept(const struct lease *h);

/* No longer; it has ended. */
void lease_unkeep(struct lease *h);

/* Of the file that acquired it: it was opened; a process is about to close a descriptor of it; it is
 * closed everywhere.
 *
 * @tid: thread that closes, as in a FUSE request. */
void lease_file_opened(struct lease *h);
void lease_file_closing(struct lease *h, uint32_t tid);
void lease_file_closed(struct lease *h);

/* The callback of lease_table.watches: pass on or release the leases of a process that exited. */
void lease_keeper_exited(struct process_watch *w);

/* ---- For lease_record.c ---- */

/* Memory for what lease_keeper_fill() puts into a record. */
struct lease_keeper_record {
    Saved__Process keeper;
    Saved__Process processes[LINEAGE_MAX];
    Saved__Heir heirs[LINEAGE_MAX];
    Saved__Heir *list[LINEAGE_MAX];
};

void lease_keeper_fill(const struct lease *h, struct lease_keeper_record *r, Saved__Lease *out);

/* Into one that has not ended. */
void lease_keeper_restore(struct lease *h, const Saved__Lease *record);

/* The open files are there as well: if the process that it hung on has ended meanwhile, it is the next
 * one's, or released. */
void lease_keeper_restored(struct lease *h);

#endif
