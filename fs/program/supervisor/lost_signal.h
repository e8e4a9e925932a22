/* Stops the jobs of expired locks (fs/host/job/stopping.h) while a mount has no daemon, or a late one.
 *
 * The supervisor reads the holders and their deadlines from the saved state, and discards them at the
 * next heartbeat.  The daemon then continues from the journal. */
#ifndef HOLDFAST_FS_PROGRAM_SUPERVISOR_LOST_SIGNAL_H
#define HOLDFAST_FS_PROGRAM_SUPERVISOR_LOST_SIGNAL_H

#include "fs/host/job/stopping.h"
#include "fs/program/supervisor/saved_files.h"
#include "raftstore/base/records.h"

/* Set `options` and `journal`, zero the rest, and call lost_signal_clear(). */
struct holders {
    const struct options *options;
    struct job_journal *journal;
    struct saved_files files;
    struct holder *list; /* The lock holders, ordered by the deadline of their lock. Owned. */
    size_t n, n_alloc;
    size_t n_signaled; /* Number of leading `list` entries already signaled. */
    struct stopping stopping;
    struct saved_state unsaved;
    uint64_t step_boot_ns; /* The next turn of `stopping`. */
    int live_fd;           /* The saved state of a running daemon, or -1. */
    uint64_t late_boot_ns; /* When that daemon counts as late. */
};

/* Log the locks that are lost because the mount ends without a daemon, also without the option
 * `lost=`.  No daemon may be writing to `records`. */
void lost_signal_log_final(const struct records *records);

/* Replace the list of lock holders with those in the mount's saved state.  No daemon may be writing
 * to `records`. */
void lost_signal_load(struct holders *h, const struct records *records);

/* Add the journal's unsaved orders to `records`, for a successor that has a new journal.  No daemon may
 * be writing to `records`. */
void lost_signal_save(struct holders *h, struct records *records);
void lost_signal_clear(struct holders *h);

/* Leave the jobs to the daemon, unless this deadline passes without another heartbeat.
 * @records_fd: the saved state, or -1. */
void lost_signal_expect(struct holders *h, int records_fd, uint64_t deadline_boot_ns);

/* Return when lost_signal_send_due() must next be called, or UINT64_MAX for never. */
uint64_t lost_signal_due_boot_ns(const struct holders *h);

/* Do one turn's work.
 * @records_fd: the saved state if a daemon is running, which can make the list outdated; otherwise -1. */
void lost_signal_send_due(struct holders *h, int records_fd);

/* Block, and send each signal when it is due, until `fd` is readable or no signal is left.
 * Return: true if `fd` is readable. */
bool lost_signal_send_until(struct holders *h, int fd);

/* When the mount shuts down, signal the holders of all locks that depended on the mount for
 * renewal. */
void lost_signal_send_final(struct holders *h);

/* Block until every signaled holder has exited or has been killed, then clear the list. */
void lost_signal_finish(struct holders *h);

/* Call when a daemon of another supervisor serves the mount.  That daemon cannot find the processes that
 * an earlier signal has orphaned, so this blocks like lost_signal_finish() if there was one. */
void lost_signal_hand_over(struct holders *h);

#endif
