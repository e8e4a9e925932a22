/* Finds the members of a lock's job: its holder, the holder's descendants that have the locked descriptor,
 * and the children that any member has started since the lock was requested.
 *
 * The holder is the process that acquired the lock.  After that process has exited, it is the nearest
 * ancestor that has the descriptor, as with `exec 9>FILE; flock 9`.  A lease whose descriptor is closed
 * passes to the nearest living ancestor, if that is in the same session.  Nothing passes from a process
 * that the mount has signaled.
 *
 * A process that closes the descriptor, or exits, waits for the reply to FLUSH while it still has its
 * children.  The mount then records them as heirs, so every process that has inherited the descriptor
 * descends from the holder or from an heir.  Only a process that has had threads can lose its children
 * before that.  They are out of reach, because nothing proves that they share the locked descriptor. */
#ifndef HOLDFAST_FS_SYS_JOB_H
#define HOLDFAST_FS_SYS_JOB_H

#include "fs/sys/descriptors.h"
#include "fs/sys/process.h"

/* The processes through which the users of a descriptor can be found. */
struct heirs {
    struct id_list pids;
};

struct lock_job {
    uint64_t token; /* The lock's fencing token, or 0 if the members need not be recorded. */
    struct job_origin origin;
    uint32_t uid;                        /* The user who acquired the lock. */
    const struct process_id *successors; /* The acquiring process, then its ancestors. */
    unsigned n_successors;
    struct process_id keeper; /* The process for which a lease is renewed, or {0, 0}. */
    bool is_lease;
    struct heirs *heirs; /* NULL if the descriptor is closed.  A search adds the members. */
    struct file_identity file;
    bool has_other_opens; /* The file may also be open through other descriptors. */
};

/* Return the PID of the acquiring process, which names the job, or 0. */
static inline uint32_t lock_job_name(const struct lock_job *job)
{
    return job->n_successors > 0 ? job->successors[0].pid : 0;
}

/* A search for the members of any number of jobs, which reads and visits each process once. */
struct job_search {
    int signal; /* The signal that `visit` sends, or 0. */
    /* No grace period delays the next grant, so a huge job is signaled while it is still searched. */
    bool is_urgent;
    /* Called once for each member that the lock's user may signal.  May be NULL. */
    void (*visit)(void *arg, struct process_id member, uint32_t uid);
    /* Called for all members, and again if one also belongs to a job with another name.  May be NULL. */
    void (*track)(void *arg, struct process_id member, const struct lock_job *job);
    void *arg;

    /* Private, and initially zero. */
    struct job_process *processes;
    uint64_t n_jobs;
};

/* Visit the members of a job.  Return: false if it has none that its user may signal. */
bool job_search_add(struct job_search *s, const struct lock_job *job);
void job_search_end(struct job_search *s);

/* Add the children of the process whose thread `tid` is closing a descriptor to its heirs.
 *
 * @is_thorough: include the children of the process's other threads.
 * Return: true if `heirs` has changed. */
bool job_note_close(struct heirs *heirs, uint32_t tid, bool is_thorough);

/* Return a number that changes whenever a process is created, or 0 if the kernel does not tell. */
uint64_t job_fork_stamp(void);

#endif
