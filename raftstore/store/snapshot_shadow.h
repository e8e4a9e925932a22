/* The shadow: a second copy of the lock table on its own thread, from which snapshots are written
 * without stalling the event loop.
 *
 * The shadow applies the same entries in the same order as the replica. A snapshot request goes
 * through the same queue, so the thread reaches it with exactly the state at the snapshot's index.
 * It checks its digest against the replica's (a mismatch is reported as divergence), writes the
 * file and reports the result on the loop. */
#ifndef HOLDFAST_STORE_SNAPSHOT_SHADOW_H
#define HOLDFAST_STORE_SNAPSHOT_SHADOW_H

#include "raftstore/store/snapshot_file.h"

#include <uv.h>

struct shadow;

struct shadow_config {
    uv_loop_t *loop;
    /* Do no work until shadow_resume(), shadow_snapshot() or shadow_load() is called. */
    bool paused;
    /* A snapshot file is durable (status 0), or writing failed (negative errno and error message).
     */
    void (*on_snapshot)(
        void *arg, uint64_t index, const char *path, int status, const char *message);
    /* shadow_load() has finished. The callback takes ownership of `table`. */
    void (*on_loaded)(void *arg, struct lock_table *table, int status, const char *message);
    void *arg;
};

/* Start the shadow thread, which keeps a copy of the lock table for writing snapshots. The table
 * starts empty or is read from `snapshot_path`. This call blocks while it reads the caller's table.
 * The thread reads its own copy later, even if the file is removed.
 *
 * @ret_table: a second table with the same state, for the event loop; owned by the caller.
 * Return: 0, or a negative errno such as -EBADMSG or -EIO with a malloc()ed *ret_message. */
int shadow_start(const struct shadow_config *config,
                 const char *snapshot_path,
                 struct shadow **ret_shadow,
                 struct lock_table **ret_table,
                 struct replica_snapshot_info *ret_snapshot,
                 char **ret_message);

/* Let a shadow thread that was started with shadow_config.paused begin its work. Further calls have
 * no effect. */
void shadow_resume(struct shadow *s);

/* Queue a copy of a log entry that the replica has applied, so that the shadow thread applies it to
 * its own lock table. */
void shadow_apply(struct shadow *s, uint64_t index, struct bytes entry);

/* Ask the shadow thread to write a snapshot to `path` after it has applied all entries queued so
 * far. */
void shadow_snapshot(struct shadow *s,
                     const struct replica_snapshot_info *snapshot,
                     const char *path,
                     struct lock_digest expected,
                     int64_t wall_offset_ns);

/* Replace the shadow's state with a snapshot file. on_loaded receives a second copy of the table.
 */
void shadow_load(struct shadow *s, const char *snapshot_path);

/* Return the bytes of log entries that the shadow thread has not applied yet, for backpressure and
 * statistics. Entries that were queued while the thread was paused do not count: replaying the
 * stored log must not cause backpressure. */
uint64_t shadow_backlog_bytes(const struct shadow *s);

/* Return the CPU time that the thread has used, which stays constant while it is blocked. */
uint64_t shadow_cpu_ns(const struct shadow *s);

/* Stop the thread, cancel any snapshot in progress and free the shadow. NULL is accepted. */
void shadow_stop(struct shadow *s);

/* Stop the shadow thread as shadow_stop() does, but do not free its lock table. This saves time in
 * a process that is about to exit. */
void shadow_abandon(struct shadow *s);

#endif
