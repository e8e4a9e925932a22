/* The option --jobs: mounts stop jobs, and run trees of processes that hold locks.
 *
 *     task.c        processes, descriptors and exits
 *     proc.c        the mount's view of them
 *     host.c        the jobs of one mount
 *     program.c     what the processes of a job do
 *     supervisor.c  the supervisor, while the daemon is late
 *     check.c       the promises of mount.holdfast(8), JOBS
 *     breaker.c     a client that breaks and releases the jobs' locks
 *
 * The checks see calls, signals and the cluster's log, but not the daemon's memory. */
#ifndef HOLDFAST_SIM_JOBS_JOBS_H
#define HOLDFAST_SIM_JOBS_JOBS_H

#include "tests/sim/mount/mount.h"

#define JOB_MOUNTS 2u /* The client after their processes is the breaker. */

/* Set the mount's options, and replace its processes with jobs. */
void sim_jobs_new(struct mount *m);
void sim_jobs_free(struct mount *m);
/* Remove all jobs, because the mount has failed. */
void sim_jobs_abort(struct mount *m);
/* Check the job in a slot and let it take a step, or start a new one. */
void sim_jobs_think(struct mount *m, unsigned slot);
/* Check the effects of a command.  @is_own: the mount has sent it. */
void sim_jobs_on_command(struct mount *m,
                         uint32_t level,
                         const struct lock_command *c,
                         const struct lock_effects *effects,
                         bool is_own);
void sim_jobs_check_end(struct mount *m);

/* Let the supervisor finish a delayed turn and drop its copy, as at a heartbeat or the daemon's end. */
void supervisor_end_turns(struct mount *m);

/* Return the name of a random lock that a job of any mount holds, or NULL. */
const char *sim_jobs_pick_lock(struct world *w, uint64_t *ret_token);

/* Let the modelled client `number` take a step. */
void breaker_act(struct world *w, unsigned number);

/* Implemented by the world.  @index: below JOB_MOUNTS. */
struct mount *world_job_mount(const struct world *w, unsigned index);

#endif
