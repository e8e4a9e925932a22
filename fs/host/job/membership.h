/* Finds the members of a lock's job: its holder, the holder's descendants that have the locked descriptor,
 * and the children that any member has started since the lock was requested.
 *
 * The holder is the process that acquired the lock.  After that process has exited or closed its last
 * descriptor, it is the nearest ancestor that has the descriptor, as with `exec 9>FILE; flock 9`.  A lease
 * outlasts a close, and also passes from a helper to its parent (fs/state/lease/lease_job.h).
 *
 * A process that closes the descriptor, or exits, waits for the reply to FLUSH while it still has its
 * children.  The mount then records them as heirs, so every process that has inherited the descriptor
 * descends from the holder or from an heir.  Only a process that has had threads can lose its children
 * before that.  They are out of reach, because nothing proves that they share the locked descriptor. */
#ifndef HOLDFAST_FS_HOST_JOB_MEMBERSHIP_H
#define HOLDFAST_FS_HOST_JOB_MEMBERSHIP_H

#include "fs/host/job/descriptors.h"
#include "fs/host/job/open_trace.h"
#include "fs/host/sys/process.h"

#define JOB_FEW_THREADS                                                                            \
    64u /* The children of this many threads can be listed at no notable cost. */

struct lock_job {
    uint64_t token;  /* The lock's fencing token. */
    uint64_t handle; /* The number of the locked descriptor, or 0. */
    struct job_origin origin;
    uint32_t uid;                        /* The user who acquired the lock. */
    const struct process_id *successors; /* The acquiring process, then its ancestors. */
    unsigned n_successors;
    /* For a lease: how many of those can hold it without the descriptor.  0 for other locks. */
    unsigned n_holders;
    struct process_id keeper;    /* The process for which a lease is renewed, or {0, 0}. */
    const struct id_list *heirs; /* NULL if the descriptor is closed. */
    struct file_identity file;
    bool is_lost_alone;   /* The mount's other holds of the file remain valid. */
    bool has_other_opens; /* The file may also be open through other descriptors. */
    bool
        has_acquirer_closed; /* It remains the holder only if it has another copy of the descriptor. */
};

/* Return when the lock was requested.  If that is unknown, it was after the start of its process. */
static inline struct job_origin lock_job_origin(const struct lock_job *job)
{
    struct job_origin origin = job->origin;
    if (origin.ticks == 0)
        origin.ticks = job->n_successors > 0 ? job->successors[0].start : UINT64_MAX;
    return origin;
}

/* A search for the members of one job after another, which reads each process once.  Initially zero. */
struct job_search {
    long budget; /* The reads of /proc that remain in this turn.  The caller sets it. */
    const struct open_traces *traces; /* The caller sets it; may be NULL. */
    const struct lock_job *job;       /* The caller may add heirs between the turns. */
    uint32_t holder;                  /* A PID, or 0. */
    struct id_list members;           /* Those found so far.  The holder is the first. */
    bool is_long; /* The job has thousands of threads, processes or descriptors. */
    bool
        is_acquirer_exiting; /* It has closed a copy of the descriptor, and /proc shows no other. */

    /* Private. */
    struct job_process *processes;
    struct id_list queue; /* Candidates. */
    size_t n_examined;    /* Progress in `queue`. */
    unsigned n_eligible, n_turns;
    uint64_t n_jobs;
    bool is_acquirer_known, has_excluded, needs_proof;
};

/* @n_eligible: how many of the successors can be the holder. */
void job_search_begin(struct job_search *s, const struct lock_job *job, unsigned n_eligible);

/* Return: false if the budget was spent before all members were found. */
bool job_search_continue(struct job_search *s);

/* Return a member.  @ret_since: receives the origin, or zeros if all its children are members. */
struct process_id
job_search_member(struct job_search *s, size_t index, struct job_origin *ret_since);

/* Forget the job, and all that was read. */
void job_search_clear(struct job_search *s);

/* Add the children of the process whose thread `tid` is closing a descriptor to its heirs.
 *
 * @is_thorough: include the children of the process's other threads.
 * Return: true if `heirs` has changed. */
bool job_note_close(struct id_list *heirs, uint32_t tid, bool is_thorough);

#endif
