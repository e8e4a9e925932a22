/* A simulated job, as its program and the checks know it.
 *
 *     manager
 *       holder            acquires one or two locks
 *         early child     precedes the locks, and may open the first one itself
 *         helper          acquires a lock for the holder, and exits
 *         child           follows the locks, with or without their descriptors
 *           cleaner       starts after SIGTERM
 *         late child      starts after the holder has unlocked or closed its locks
 *
 * A waiter is a job whose only lock has the name of another job's lock. */
#ifndef HOLDFAST_SIM_JOBS_JOB_H
#define HOLDFAST_SIM_JOBS_JOB_H

#include "tests/sim/jobs/jobs.h"
#include "tests/sim/jobs/task.h"
#include "tests/sim/mount/process.h"

/* Under `protect`, each renewed lock must survive as long an outage as a lease with this TTL. */
#define PROTECTED_TTL_MS 60000u

enum job_lock_kind { JOB_FLOCK, JOB_FCNTL, JOB_LEASE, JOB_KEPT_LEASE, JOB_LOCK_KINDS };

struct sim_lock {
    enum job_lock_kind kind;
    bool has_helper;
    bool is_lock_file; /* A lease named *.lck, which gets no command. */
    char name[CALL_NAME_BYTES], new_name[CALL_NAME_BYTES];
    uint32_t pid; /* The process that requests it. */

    /* What the job knows. */
    bool is_held;      /* It is granted, and the job has not released or abandoned it. */
    bool is_changed;   /* The holder has begun to rename or lock the lease. */
    bool is_in_doubt;  /* That call has not succeeded. */
    bool is_pinned;    /* `renew` or `keep` has succeeded, so a rename leaves it a lease. */
    bool is_renewed;   /* The mount renews the lease. */
    uint64_t asked_ns; /* The mount's clock at the lease's request or last successful renewal. */

    /* What the cluster's log shows. */
    uint64_t token;      /* 0 before the grant. */
    uint64_t ended_ns;   /* World time at which the hold ended, or 0. */
    bool is_taken;       /* Another client has broken or released it. */
    bool is_forced;      /* That client has not waited for the job, as with `break --now`. */
    uint64_t stop_token; /* Of the stop hold that has replaced it, until that ends; or 0. */
};

enum holder_state { HOLDER_RELIES, HOLDER_CLOSES, HOLDER_UNLOCKS, HOLDER_HAS_LEFT };

struct sim_job {
    LIST_ENTRY(sim_job) link;
    struct mount *mount;
    struct task *manager, *early_child, *holder, *helper, *child, *cleaner; /* NULL until forked. */
    struct sim_lock locks[TASK_FILES]; /* Indexed like the descriptors. */
    unsigned n_locks;
    enum holder_state holder_state;
    uint64_t unlocked_ns; /* World time at which the holder called its last unlock, or 0. */
    uint64_t retaken_ns;  /* The same for the pending request of its cleanup. */
    bool is_working;      /* The holder has acquired all locks. */
    bool is_child_astray; /* The child has left the holder's tree, and has no locked descriptor. */
    /* World times, or 0. */
    uint64_t acquired_ns; /* The holder last got a lock. */
    uint64_t watched_ns;  /* The job last found its mount's daemon running. */
    uint64_t signaled_ns; /* The first signal to a process other than the helper. */
    uint64_t exited_ns;   /* The latest exit. */
    bool was_signaled;    /* Any of its processes has received a signal. */
};

struct sim_jobs {
    struct task_table tasks;
    LIST_HEAD(, sim_job) all; /* A job stays until its locks are free. */
    struct sim_job *slots[MOUNT_PROCESSES];
    unsigned n_names;
    struct sim_supervisor *supervisor;
};

static inline struct world *sim_job_world(const struct sim_job *j)
{
    return j->mount->site.world;
}

static inline bool sim_lock_is_lease(const struct sim_lock *l)
{
    return l->kind == JOB_LEASE || l->kind == JOB_KEPT_LEASE;
}

/* Return true if `lost_scope=` certainly includes the lock. */
static inline bool sim_lock_is_covered(const struct sim_job *j, const struct sim_lock *l)
{
    return !j->mount->options.lost_only_renewed || !sim_lock_is_lease(l) || l->is_renewed;
}

/* Return true if only the bystanders are left. */
static inline bool sim_job_has_exited(const struct sim_job *j)
{
    return !task_is_alive(j->holder) && !task_is_alive(j->helper) && !task_is_alive(j->child) &&
           !task_is_alive(j->cleaner);
}

/* ---- program.c ---- */

/* Choose the locks of a new job, fork its first processes, and request the first lock. */
void program_start(struct sim_job *j);
/* Let the job take one random action, or none. */
void program_step(struct sim_job *j);
/* React to the first SIGTERM. */
void program_on_term(struct task *t);
/* Record the exit of a process.  If it is the helper, let the holder continue. */
void program_on_exit(struct task *t);

/* ---- leave.c ---- */

/* Record that the holder gives up its descriptors before any signal. */
void leave_to_child(struct sim_job *j);
/* Let the holder unlock or close its locks, and live on.  Does nothing if it has a lease. */
void leave_begin(struct sim_job *j);
/* Do the same after this much world time. */
void leave_after(struct sim_job *j, uint64_t ns);
/* Let the holder close its second lock, and request it again. */
void leave_and_retake(struct sim_job *j);

/* ---- supervisor.c ---- */

struct sim_supervisor *supervisor_new(struct mount *m);
void supervisor_free(struct sim_supervisor *s);
/* Delay the daemon, and let the supervisor act for it.  Return: false if it is not running. */
bool supervisor_make_daemon_late(struct mount *m, uint64_t ns);
bool supervisor_is_acting(const struct mount *m);

/* ---- check.c ---- */

/* Check a signal before it is delivered. */
void sim_job_check_signal(const struct task *t, int number);
/* Check that no signal or release is overdue. */
void sim_job_check_progress(const struct sim_job *j);

#endif
