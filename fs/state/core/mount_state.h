/* Mount state shared by successive daemons, saved in the SAVED_MOUNT record. */
#ifndef HOLDFAST_FS_STATE_CORE_MOUNT_STATE_H
#define HOLDFAST_FS_STATE_CORE_MOUNT_STATE_H

#include "fs/host/saved/saved.h"

#include <stdint.h>
#include <sys/types.h>

struct fs;

/* Counters whose values must never repeat.  The record stores a value ahead of each counter, so
 * that it rarely needs to be rewritten. */
enum mount_counter { MOUNT_STATE_LOCK_OWNERS, MOUNT_STATE_FREE_LOCKS, MOUNT_STATE_COUNTERS };

#define MOUNT_STATE_NOTIFIERS 8u

struct mount_state {
    struct saved saved;
    const struct fs *fs;
    uint64_t began_boot_ns; /* When the file system was mounted. */
    uint32_t n_restarts;    /* Number of daemons before this one. */
    /* The FUSE requests up to this ID may rely on an flock or fcntl lock that has been lost. */
    uint64_t loss_unique;
    bool forgotten; /* Saving the state ran out of memory, and this was logged. */
    pid_t pid;      /* The supervisor's pid, which users see as the mount's pid. */
    /* Key that clients of the mount's Unix socket present; empty if there is none yet. */
    char socket_key[33];
    struct buf init; /* The FUSE_INIT request; empty until it arrives. */
    /* IDs of the daemons' inotify threads (fs/report/watch/inotify_thread.h), newest first. */
    uint32_t notifiers[MOUNT_STATE_NOTIFIERS];
    struct {
        uint64_t *now;  /* The live counter. */
        uint64_t ahead; /* Saved upper bound, at which a restarted daemon continues. */
    } counters[MOUNT_STATE_COUNTERS];
    uint64_t device; /* st_dev of the mount; 0 if unknown. */
};

/* Initialize the record with the values for a new mount. */
void mount_state_begin(struct fs *fs);
void mount_state_deinit(struct fs *fs);

/* Load the record in a restarted daemon.
 * Return: 0, or -EBADMSG if the record is missing, duplicated or corrupt. */
int mount_state_restore(struct fs *fs);

/* Return the offset of the clock that the saved times use (raftstore/base/suspend.h), or 0. */
uint64_t mount_state_clock_offset_ns(const struct records *records);

/* Raise the saved upper bound of each ID counter that has reached its bound, so that a restarted
 * daemon never reuses an ID. Call before saved_write(). */
void mount_state_check(struct fs *fs);

/* mount_state_set_notifier() records the ID of this daemon's inotify thread, which is cheap if it
 * is unchanged. mount_state_had_notifier() returns whether a thread is the inotify thread of a
 * dead daemon, still blocked in a request to the mount. Such a request only served to generate an
 * inotify event, and must not be executed. */
void mount_state_set_notifier(struct fs *fs, pid_t thread_id);
bool mount_state_had_notifier(const struct fs *fs, pid_t thread_id);

/* Record that a lock was lost during the FUSE requests that are in progress. */
void mount_state_note_loss(struct fs *fs);

/* Do the same if a restarted daemon has lost its session before the end of the replay.  The
 * previous daemon may have run those requests, and their results are gone.  The record must change
 * before the replay, because a further daemon finds only the new session. */
void mount_state_note_lost_commands(struct fs *fs);

void mount_state_set_device(struct fs *fs, uint64_t device);

/* Save the FUSE_INIT request, which a restarted daemon replays to libfuse. */
void mount_state_set_init(struct fs *fs, struct bytes message);

#endif
