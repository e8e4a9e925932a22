/* The jobs that a mount is stopping.  A loss, a shutdown and the end of the mount all use this module,
 * in the daemon and in the supervisor.  No other code signals a job.
 *
 * stopping_add() queues the search for a lock's job (fs/host/job/membership.h).  Jobs that have a common member
 * become one.  stopping_step() does one turn's work, and moves each member through these states:
 *
 * | state   | meaning                            | event: next state                              |
 * |---------|------------------------------------|------------------------------------------------|
 * | WAITING | Its signal waits for the searches. | signal: RUNNING                                |
 * | RUNNING | Its new children become members.   | another loss: WAITING; time to kill: KILLED    |
 * | KILLED  | It has had SIGKILL, if permitted.  | exit, also in the states above: DONE           |
 * | DONE    | Its PID only names the job.        | another order for that PID: WAITING or RUNNING |
 *
 * A holder also becomes DONE when it gives up its lost locks (fs/report/loss/holder_leave.h).
 *
 * A job ends when it has no search, all its members are DONE, and its unknown members have had their
 * time.  Until then, no close or exit releases a lock that has the job's mark. */
#ifndef HOLDFAST_FS_HOST_JOB_STOPPING_H
#define HOLDFAST_FS_HOST_JOB_STOPPING_H

#include "fs/host/job/journal.h"
#include "fs/host/job/membership.h"
#include "fs/host/saved/saved.h"

/* Part of each lock owner and lease.  Initially zero. */
struct job_mark {
    uint32_t job;           /* The PID of a member of the job that keeps the lock, or 0. */
    uint64_t event_boot_ns; /* Of the latest plan for which the lock was searched.  Not saved. */
    bool is_evicted;        /* The end of the mount has stopped the job.  Not saved. */
};

struct stopping_hooks {
    void (*offer_locks)(void *arg); /* Calls stopping_offer() for each lock. */
    /* A search has ended.  @is_reached: it has found a member that may be signaled.  May be NULL. */
    void (*on_searched)(void *arg, const struct lock_job *lock, bool is_reached);
    void (*wake)(void *arg); /* stopping_step() has new work.  May be NULL. */
    void *arg;
};

struct stopping {
    struct stopping_hooks hooks;
    struct job_journal *journal;
    uint64_t position;         /* Of the next order in the journal. */
    struct saved_state *saved; /* Without records in the supervisor. */
    struct member *members;    /* uthash, by PID, in the order of their discovery. */
    LIST_HEAD(, stopping_job) jobs;
    TAILQ_HEAD(, pending_search) searches;
    LIST_HEAD(, exiting_acquirer) exiting; /* Not saved. */
    struct job_search search;              /* For the first of `searches`. */
    uint64_t n_queued;                     /* Searches so far. */
    uint64_t n_cached;    /* `search` has read nothing before this many were queued. */
    bool has_new_members; /* Their other locks have not been offered. */
    bool is_late;         /* The search is long, and no grace period gives it time. */
    size_t n_to_kill;     /* The members whose SIGKILL was outstanding at the last step. */
    uint32_t next_polled; /* A PID, or 0 for the first member. */
    uint64_t poll_boot_ns;

    /* The supervisor sets the two flags. */
    bool is_copy;             /* The locks come from a copy of the saved state. */
    bool can_reload;          /* The caller replaces a copy that is outdated. */
    uint64_t first_departure; /* The position of the first that the copy may lack, or UINT64_MAX. */
};

void stopping_init(struct stopping *s,
                   struct job_journal *journal,
                   struct saved_state *saved,
                   struct stopping_hooks hooks);

/* Forget all jobs.  Accepts a zeroed struct. */
void stopping_deinit(struct stopping *s);

/* Load the jobs of a previous daemon, and the journal's later orders. */
void stopping_restore(struct stopping *s, const struct records *records);

/* Take over the orders that the mount's other process has written to the journal. */
void stopping_sync(struct stopping *s);

/* Return true if the daemon has saved a departure, an open or a close since the copy, and `can_reload`
 * is set.  /proc then no longer matches the copy, so the results of a search are valid only if this
 * returns false after the search.  stopping_step() returns 0 for such a copy, and signals no process. */
bool stopping_is_outdated(struct stopping *s);

/* Call in the daemon when a file is opened or closed.  This writes a departure without a process. */
void stopping_outdate_copy(struct stopping *s);

/* Stop the job of a lock, and mark the lock.  `lock` is copied. */
void stopping_add(struct stopping *s,
                  const struct lock_job *lock,
                  struct job_mark *mark,
                  struct stop_plan plan);

/* If the holder of a lock is about to be stopped, stop the rest of that lock's job with it. */
void stopping_offer(struct stopping *s, const struct lock_job *lock, struct job_mark *mark);

/* Let a job last until `until_boot_ns`, because it may have members that cannot be found. */
void stopping_await_unknown(struct stopping *s, uint32_t job, uint64_t until_boot_ns);

/* Send SIGTERM to a `holdfast run` once, after the searches.  Return: true if this call has sent it. */
bool stopping_terminate_run(struct stopping *s,
                            struct process_id run,
                            uint32_t uid,
                            struct stop_plan plan);

/* Kill the topmost processes of the job of a `holdfast run`.  Repeat until that has exited. */
void stopping_kill_run_job(uint32_t pid, uint32_t uid);

/* Do a few milliseconds of work.  Return: when to call again; 0 if more is due now; or STOP_NEVER. */
uint64_t stopping_step(struct stopping *s);

/* Free the jobs that have ended.  Return: true if there was one. */
bool stopping_sweep(struct stopping *s);

/* Return when the next signal is due, or STOP_NEVER. */
uint64_t stopping_deadline_boot_ns(const struct stopping *s);

/* Block until every member has exited or has had its last signal. */
void stopping_finish(struct stopping *s);

/* Call while the thread `tid` closes a descriptor, which is the last chance to find its children.
 * Return: the PID of its process if that is a member, or 0. */
uint32_t stopping_note_close(struct stopping *s, uint64_t handle, uint32_t tid);

/* Call after the last close of an open file.  Any descriptor of the file then belongs to another open. */
void stopping_note_release(struct stopping *s, uint64_t handle);

/* Return true if a process will be killed only because it has lost flock or fcntl locks, or if it is
 * not a member, but the supervisor may be about to make it one. */
bool stopping_may_leave(struct stopping *s, uint32_t pid);

/* Spare such a process, and the children that it starts from now on.
 * @checked_boot_ns: the process has none of the locks that were lost until then.
 * Return: true if it was a member, and has left. */
bool stopping_leave(struct stopping *s, uint32_t pid, uint64_t checked_boot_ns);
bool stopping_has_left(const struct stopping *s, uint32_t pid);

/* Return true if a process is a running member of the job that keeps a lock. */
bool stopping_has_member(struct stopping *s, const struct job_mark *mark, uint32_t pid);

/* Drop the search for the job of a lock that has been unlocked since its loss. */
void stopping_cancel(struct stopping *s, uint64_t handle, struct process_id acquirer);

/* Kill all jobs now that would be killed later. */
void stopping_end_grace(struct stopping *s);

/* Kill the known members of a lock's job no later than `plan` would. */
void stopping_hasten(struct stopping *s, const struct job_mark *mark, struct stop_plan plan);

/* Let a lock wait for the job of the process `pid`, if there is one. */
void stopping_mark(struct stopping *s, struct job_mark *mark, uint32_t pid);

/* The gate: return true if no close or exit may release the lock yet. */
bool stopping_keeps(const struct stopping *s, const struct job_mark *mark);

/* Clear a mark whose job has ended, because a later job can have the same PID.  Return: true if so. */
bool stopping_unmark(const struct stopping *s, struct job_mark *mark);

#endif
