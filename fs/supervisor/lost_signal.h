/* Signals the holders of lost locks while a mount has no daemon: first with the signal of the mount
 * option `lost=`, then with SIGKILL when the period of the option `grace=` expires.
 *
 * The supervisor reads the holders and their deadlines from the saved state of a dead daemon, and
 * discards them when the next daemon is ready.  That daemon finds the same deadlines expired, so both
 * use signaled_send_once(). */
#ifndef HOLDFAST_FS_SUPERVISOR_LOST_SIGNAL_H
#define HOLDFAST_FS_SUPERVISOR_LOST_SIGNAL_H

#include "fs/config/options.h"
#include "fs/supervisor/saved_files.h"
#include "raftstore/base/records.h"

struct holders {
    const struct options *options;
    struct saved_files files;
    struct holder *list; /* The lock holders, ordered by the deadline of their lock. Owned. */
    size_t n;
    size_t n_alloc;
    size_t n_signaled;            /* Number of leading `list` entries already signaled. */
    struct scheduled_kill *kills; /* The scheduled SIGKILLs, ordered by time. Owned. */
    size_t n_kills;
    size_t n_kills_alloc;
    size_t n_killed; /* Number of leading `kills` entries already handled. */
};

/* Return whether the mount signals processes that lose a lock (option `lost=`).  If it does not, no
 * holders are loaded or signaled. */
bool lost_signal_is_enabled(const struct options *o);

/* Log the locks that are lost because the mount ends without a daemon, also without the option
 * `lost=`.  No daemon may be writing to `records`. */
void lost_signal_log_final(const struct records *records);

/* Replace the list of lock holders with those in the mount's saved state.  No daemon may be writing
 * to `records`. */
void lost_signal_load(struct holders *h, const struct options *o, const struct records *records);
void lost_signal_clear(struct holders *h);

/* Return when lost_signal_send_expired() must next be called, or UINT64_MAX for never. */
uint64_t lost_signal_due_boot_ns(const struct holders *h);
void lost_signal_send_expired(struct holders *h, uint64_t now_boot_ns);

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
