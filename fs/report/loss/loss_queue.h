/* Runs the effects that the lease table has queued (fs/state/lease/lease_effect.h). */
#ifndef HOLDFAST_FS_REPORT_LOSS_LOSS_QUEUE_H
#define HOLDFAST_FS_REPORT_LOSS_LOSS_QUEUE_H

#include "fs/state/core/fs.h"

/* Stop the jobs of the lost leases, and report the losses to the log, the pollers and inotify.
 *
 * Call this before the mount saves its state, sends a reply or writes to a node.  Otherwise a job
 * could see ESTALE before its signal, a release could overtake the signal, or a restarted daemon
 * could find a lost lease and never stop its job.  It sends nothing to the cluster, so the client
 * library's callbacks may call it at any time. */
void loss_queue_drain(struct fs *fs);

/* Drain the losses, then send the queued releases and queries.  Call this after each request, and
 * at the end of each turn.  Return: true if it has sent any. */
bool loss_queue_finish(struct fs *fs);

#endif
