/* What all of a mount's daemons have in common, from the first to the one at hand: the record SAVED_MOUNT. */
#ifndef HOLDFAST_FS_CORE_MOUNT_RECORD_H
#define HOLDFAST_FS_CORE_MOUNT_RECORD_H

#include "fs/state/record.h"

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct fs;

/* Numbers that must never come twice: their record is ahead of them, so that it is seldom written. */
enum life_counter { LIFE_LOCKERS, LIFE_FREE_LOCKS, LIFE_COUNTERS };

#define LIFE_NOTIFIERS 8u

struct mount_life {
    struct saved saved;
    const struct fs *fs;
    uint64_t began_boot_ns; /* When the mount was made. */
    uint32_t n_restarts;    /* Daemons before this one. */
    bool forgotten;         /* There was no memory for more records. */
    pid_t pid;              /* By which people know the mount: of its keeper. */
    char socket_key[33];    /* fs.socket_key; "": there is none yet. */
    struct buf init;        /* The kernel's first message; empty: none came yet. */
    uint32_t notifiers
        [LIFE_NOTIFIERS]; /* Threads of its daemons (fs/watch/inotify_thread.h), the newest first. */
    struct {
        uint64_t *now;  /* The counter. */
        uint64_t ahead; /* What the record has. */
    } counters[LIFE_COUNTERS];
};

/* The first daemon of a mount. */
void mount_life_begin(struct fs *fs);
void mount_life_deinit(struct fs *fs);

/* Another one.  Return: 0; -EBADMSG: there is no such record, or more, or it is damaged. */
int mount_life_restore(struct fs *fs);

/* Before saved_write(): are the counters where their record is? */
void mount_life_check(struct fs *fs);

/* Our notifier's thread asks; cheap where that is known.  And is this one of a daemon before us, which a request of its keeps
 * from ending?  Nobody wants that done: it was to tell of something that has happened long ago. */
void mount_life_set_notifier(struct fs *fs, pid_t thread_id);
bool mount_life_had_notifier(const struct fs *fs, pid_t thread_id);

/* The kernel has said hello. */
void mount_life_set_init(struct fs *fs, struct bytes message);

#endif
