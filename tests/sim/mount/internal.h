/* The daemon of a simulated mount.  process.h has the mount's processes.
 *
 *     mount.c      entry points for the simulation
 *     daemon.c     the daemon
 *     keeper.c     the supervisor: killing and replacing the daemon
 *     check.c      comparison of the daemon's state with the kernel and the cluster */
#ifndef HOLDFAST_SIM_MOUNT_INTERNAL_H
#define HOLDFAST_SIM_MOUNT_INTERNAL_H

#include "fs/calls/ops/ops.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/program/recovery/inflight_slots.h"
#include "tests/sim/mount/process.h"

#define LANDING_END_BYTES INFLIGHT_SLOTS_BYTES

struct daemon {
    struct fs fs;
    struct records *records;
    struct job_journal *journal;
    struct job_journal *left_journal; /* The journal when the daemon was killed, or NULL. */
    struct client *client;            /* NULL if no daemon is running. */
    bool had_session;
    bool ending;         /* The run is over. */
    unsigned steps_left; /* Until the daemon is killed; 0 if no kill is planned. */
    bool lingers;        /* The next restart is slow. */
    int left;            /* The saved state of a killed daemon; -1 if there is none. */
    /* The session's deadline when the daemon was killed, at which the supervisor gives up. */
    uint64_t deadline_boot_ns;
    uint64_t saved_boot_ns; /* That deadline at the end of the last complete turn. */
    uint64_t settled_ns;    /* World time until which each turn of a new daemon is checked. */
    uint8_t *landing;       /* The buffer for reading requests. */
    uint8_t landing_ends[2][LANDING_END_BYTES]; /* Its used parts, when the daemon was killed. */
    unsigned n_saves;
};

/* Fail the mount, so that every call gets ENOTCONN. */
void mount_cut_off(struct mount *m);
/* Kill the daemon and its supervisor, and mount again later. */
void mount_end(struct mount *m);
/* Pause the daemon's timers and connections for this much world time. */
void mount_sleep(struct mount *m, uint64_t ns);

/* ---- invariant.c ---- */

void mount_check_descriptors(struct mount *m);

/* ---- check.c ---- */

/* Check that the daemon and the kernel agree on the lookup count of each inode. */
void mount_check_inodes(struct mount *m);
/* Check that the daemon uses or is releasing each hold of its session. */
void mount_check_holds(struct mount *m);
/* Check that the cluster has each range of the daemon's lock owners. */
void mount_check_lockers(struct mount *m);

/* ---- daemon.c ---- */

void daemon_start(struct mount *m);
/* Start a daemon from the saved state, which it takes over.  Return: 0 or -EBADMSG. */
int daemon_go_on(struct mount *m, struct records *records);
/* Let that daemon replay the pending requests. */
void daemon_replay(struct mount *m);
/* kernel.on_readable */
void daemon_read(void *mount);
/* Free the daemon, and then call keeper_next(). */
void daemon_free(struct mount *m);

/* ---- keeper.c ---- */

#define STEPS_MAX 60u /* The usual argument of keeper_plan(). */
struct job_journal *keeper_journal_new(void);
/* Free a journal, if there is one, and clear the pointer. */
void keeper_journal_free(struct job_journal **journal);
void keeper_kill(struct mount *m);
/* kernel.on_lock */
void keeper_on_lock(void *mount);
/* site.on_step */
void keeper_step(void *mount);
/* Decide what follows the end of a daemon. */
void keeper_next(struct mount *m);

#endif
