/* Identifies local processes and their ancestors, and checks whether they are still running.
 *
 * A process is identified by its pid and its start time (clock ticks since boot, as in
 * /proc/PID/stat), so a reused pid is a different process.
 *
 * The process table caches data from /proc, with one pidfd per process.  An entry is valid only
 * while its pidfd shows that the process runs, so stale data is never used, and reading a caller's
 * ancestors costs one poll(2) instead of two files per ancestor.  The table is not thread-safe.
 *
 * The successor processes of a lock are the process that acquired it and its ancestors, nearest
 * first, excluding any adoptive parent and the processes above it.
 *
 * A failed system call (EMFILE, ENOMEM, an unreadable /proc) never counts as the exit of a process:
 * only -ESRCH does.  The lookups also work when the daemon has no free descriptor.
 *
 * A process that is not cached is read from /proc/PID/stat, which some kernels lock during exec(2)
 * (fs/host/sys/locked_proc.h).  The process then gets a provisional ID (PROCESS_IN_EXEC), after a delay of
 * a few milliseconds.  exec(2) sends a FLUSH, which should therefore not identify its caller.  It may
 * use process_has_thread(), process_name() and process_job_of(). */
#ifndef HOLDFAST_FS_HOST_SYS_PROCESS_H
#define HOLDFAST_FS_HOST_SYS_PROCESS_H

#include <stdint.h>

#define LINEAGE_MAX 32u /* Maximum number of processes in a lineage. */

/* Each cached process costs a descriptor, so the cache uses at most an eighth of the limit.  The kept
 * `status` files (raftstore/base/proc.h) get what it leaves of that eighth. */
#define PROCESS_CACHE_MAX     256u
#define PROCESS_CACHE_DIVISOR 8u

struct process_id {
    uint32_t pid;   /* 0: none, or outside the daemon's PID namespace. */
    uint64_t start; /* Start time in clock ticks since boot. */
};

/* In process_id.start: the other bits are a time at which the process existed. */
#define PROCESS_SEEN (UINT64_C(1) << 63)

/* Together with PROCESS_SEEN: an exec hid the start time when the process was identified. */
#define PROCESS_IN_EXEC (UINT64_C(1) << 62)

/* Return the latest time at which a process can have started. */
static inline uint64_t process_ticks(struct process_id id)
{
    return id.start & ~(PROCESS_SEEN | PROCESS_IN_EXEC);
}

static inline bool process_is_provisional(struct process_id id)
{
    return (id.start & PROCESS_IN_EXEC) != 0;
}

/* A provisional ID equals every earlier ID with its pid, so an exec hides no lock from a fence. */
static inline bool process_equal(struct process_id a, struct process_id b)
{
    return a.pid == b.pid && (a.start == b.start ||
                              (process_is_provisional(a) && process_ticks(b) <= process_ticks(a)) ||
                              (process_is_provisional(b) && process_ticks(a) <= process_ticks(b)));
}

static inline bool process_start_matches(struct process_id id, uint64_t start)
{
    return id.start == start || ((id.start & PROCESS_SEEN) != 0 && start <= process_ticks(id));
}

/* Identify the process that has `pid` now, without reading /proc/PID/stat.  Of the functions below,
 * only process_signal() accepts the result. */
struct process_id process_seen_now(uint32_t pid);

/* When and where a lock was requested.  All zeros for a lock from before version 0.7.0. */
struct job_origin {
    uint64_t ticks; /* Clock ticks since boot, as in the start time of a process. */
    uint32_t
        last_pid; /* The newest PID then, which orders the starts within a tick; 0 if unknown. */
    uint32_t session; /* Session ID of the requesting process. */
};

/* Return the origin of a request that the process or thread `pid` makes now.  `pid` may be 0. */
struct job_origin job_origin_now(uint32_t pid);

/* Return false only if a running process is known to have started before the origin. */
bool process_started_since(uint32_t pid, struct job_origin origin);

/* A process and its ancestors, nearest first, within the daemon's PID namespace. */
struct lineage {
    struct job_origin origin; /* Only for leases_add(); the functions below do not set it. */
    unsigned n;               /* Number of valid `ids`; 0 if the process is unknown. */
    /* Number of leading `ids` that may inherit the process's locks.  The first adoptive parent and
     * its ancestors may not. */
    unsigned n_successors;
    struct process_id ids[LINEAGE_MAX]; /* ids[0] is the process itself. */
};

/* How a process ended. */
enum process_end {
    PROCESS_ENDED_WELL, /* Exited with status 0, or the status is unknown. */
    PROCESS_FAILED,     /* Exited with a non-zero status. */
    PROCESS_KILLED,     /* Killed by a signal. */
};

/* The job-control IDs of a process.  A script and its helpers share one process group.  A command
 * typed at a prompt has its own group in the shell's session. */
struct process_job {
    uint32_t group;   /* Process group ID; 0 if unknown or in another PID namespace. */
    uint32_t session; /* Session ID; 0 if unknown or in another PID namespace. */
};

struct process_table;
struct process_entry;

struct process_table *process_table_new(void);
void process_table_free(struct process_table *t);

/* Return the inode number of the daemon's PID namespace; 0 for the initial namespace or if /proc is
 * unreadable.  Callers outside that namespace cannot be identified. */
uint64_t process_pid_namespace(void);

/* Return the current limit on open descriptors (RLIMIT_NOFILE). */
unsigned process_descriptor_limit(void);

/* Return the process that a thread belongs to.
 *
 * @tid: thread ID from a FUSE request; may be 0.
 * Return: {0, 0} if the thread has exited, is hidden, or is outside the daemon's PID namespace. */
struct process_id process_of_thread(struct process_table *t, uint32_t tid);

/* Return only that process's PID, or 0.  Unlike process_of_thread(), this adds nothing to the table, and
 * it reads /proc only if the current request has not identified the thread. */
uint32_t process_pid_of_thread(const struct process_table *t, uint32_t tid);

/* Return whether thread `tid` belongs to the process `pid`. */
bool process_has_thread(uint32_t pid, uint32_t tid);

/* Return the name (comm) of a process, or "" if it is unknown.  The start time is compared only if
 * the pid is cached.  The string is valid until the next call on the table. */
const char *process_name(struct process_table *t, struct process_id id);

/* Return the untrusted name of the container of a process that has just been identified, or "".  It is
 * valid until the next call with `t`. */
const char *process_container(struct process_table *t, struct process_id id);

/* Read a running process and its ancestors.
 *
 * Return: false, with n = 0, if the process has exited or /proc cannot be read. */
bool process_lineage(struct process_table *t, struct process_id id, struct lineage *ret_lineage);

/* Read the process that thread `tid` belongs to, and its ancestors.
 * Return: 0, with n = 0 if the thread has exited or is outside the daemon's PID namespace; -EACCES
 * if /proc hides the thread; another negative errno if /proc cannot be read.  Errors also set n = 0. */
int process_identify(struct process_table *t, uint32_t tid, struct lineage *ret_lineage);

/* Return true if a process and its ancestors can be identified without reading /proc. */
bool process_is_cached(const struct process_table *t, uint32_t pid);

/* Return false only if the process is known to have exited.  A zombie counts as exited. */
bool process_alive(struct process_table *t, struct process_id id);

bool process_has_terminal(struct process_table *t, struct process_id id);

/* Return whether `id` is the lineage's process or one of its ancestors. */
bool lineage_contains(const struct lineage *l, struct process_id id);

/* Return whether `caller` may act on a lock that another process acquired.
 *
 * @successors: the acquiring process, then its ancestors, nearest first.  The first of them that
 * still runs is authorized, together with its descendants. */
bool successors_authorize(struct process_table *t,
                          const struct process_id *successors,
                          unsigned n_successors,
                          const struct lineage *caller);

/* Return the first process in the array that still runs, or {0, 0} if all have exited. */
struct process_id
successors_first_alive(struct process_table *t, const struct process_id *successors, unsigned n);

/* Return whether the ancestor `successor` inherits the leases of the exited process `ended`.
 * Nothing is inherited from a process killed by a signal.  Otherwise a script inherits from a
 * helper in its process group regardless of the exit status, and a shell inherits from a command in
 * its session after status 0. */
bool process_inherits(struct process_job successor, struct process_job ended, enum process_end end);

/* Return the current process group and session of a running process or thread. */
struct process_job process_job_of(struct process_id id);

/* Get the cache entry of a process.  The entry outlives the process, which makes its exit status
 * available.  After process_lineage(), the table has entries for the process and its ancestors,
 * even if they have exited since.
 *
 * @ret: receives a reference that the caller must release.
 * Return: 0; -ESRCH if the process has exited; another negative errno if it may still be running
 * but cannot be inspected, or no pidfd can be opened. */
int process_entry_get(struct process_table *t, struct process_id id, struct process_entry **ret);
void process_entry_unref(struct process_entry *p);

/* Return the pidfd, which becomes readable at the exit.  Valid until process_entry_finish(). */
int process_entry_pidfd(const struct process_entry *p);

bool process_entry_ended(const struct process_entry *p);

/* Return how the process ended.  Valid only after its exit. */
enum process_end process_entry_end(const struct process_entry *p);

/* After the exit: record how the process ended, and close the pidfd. */
void process_entry_finish(struct process_entry *p);

/* Return how an exited process ended, without using a cache entry.  The result is accurate only
 * until the parent reaps the process. */
enum process_end process_end_of(struct process_id id);

/* Send a signal on behalf of the user `uid`.  As for kill(2), that user must be root, or the real
 * or saved user of the process.  Root of the process's user namespace counts as root.
 *
 * Return: 0; -ESRCH if the process has exited; -EPERM or -EACCES if the user or the daemon may not
 * signal it; another negative errno if a retry may succeed. */
int process_signal(struct process_id id, uint32_t uid, int number);

/* Check that process_signal() could signal a process that has just been identified.  Every lock
 * request needs this check, so it uses the table's pidfd, and runs once for each request.
 *
 * Return: as process_signal(), except that a zombie may count as running. */
int process_may_signal(struct process_table *t, struct process_id id, uint32_t uid);

#endif
