/* Processes of this machine: who a caller is, from whom it descends, who is still alive.
 *
 * A process is named by its pid and the time it started (clock ticks since boot, as in
 * /proc/PID/stat), so that a recycled pid is another process.
 *
 * The table remembers what was read from /proc, with a pidfd per process: an entry counts only
 * while its pidfd says that the process lives, so nothing stale is ever used, and the chain of a
 * caller costs one poll(2) instead of two files per ancestor.  One thread.
 *
 * A failed system call (EMFILE, ENOMEM, an unreadable /proc) never counts as the exit of a process:
 * only -ESRCH does.  The lookups also work when the daemon has no free descriptor. */
#ifndef HOLDFAST_FS_SYS_PROCESS_H
#define HOLDFAST_FS_SYS_PROCESS_H

#include <stdbool.h>
#include <stdint.h>

#define LINEAGE_MAX 32u /* Ancestors beyond are not looked at. */

struct process_id {
    uint32_t pid;   /* 0 = none, or outside our pid name space. */
    uint64_t start; /* Clock ticks since boot. */
};

static inline bool process_equal(struct process_id a, struct process_id b)
{
    return a.pid == b.pid && a.start == b.start;
}

/* A process and its ancestors, nearest first, as far as our pid name space goes. */
struct lineage {
    unsigned n;                         /* 0 = unknown. */
    unsigned n_heirs;                   /* So many of them, from the front, may inherit authority:
                                           none from the first on that adopted one. */
    struct process_id ids[LINEAGE_MAX]; /* ids[0] is the process itself. */
};

/* How a process ended. */
enum process_end {
    PROCESS_ENDED_WELL, /* By itself, with status 0; also where that can't be told. */
    PROCESS_FAILED,     /* By itself, with another status. */
    PROCESS_KILLED,     /* By a signal. */
};

/* What a shell sorts processes by: a script and its helpers are one group, a command that is typed
 * at a prompt is a group of its own in the shell's session. */
struct process_job {
    uint32_t group;   /* 0: unknown, or outside our pid name space. */
    uint32_t session; /* Likewise. */
};

struct process_table;
struct process_entry;

struct process_table *process_table_new(void);
void process_table_free(struct process_table *t);

/* The pid name space that we are in: a number that each has for itself; 0: the machine's own, or /proc
 * does not tell.  Of callers outside it nothing can be known. */
uint64_t process_name_space(void);

/* Return the current limit on open descriptors (RLIMIT_NOFILE). */
unsigned process_descriptor_limit(void);

/* The process that a thread belongs to.
 *
 * @tid: thread id as in a FUSE request; 0 gives {0, 0}.
 * Return: {0, 0} when it can't be told (gone, hidden, outside our pid name space). */
struct process_id process_of_thread(struct process_table *t, uint32_t tid);

/* Read the lineage of a living process.
 *
 * Return: false (and n = 0) when the process is gone or /proc does not tell. */
bool process_lineage(struct process_table *t, struct process_id id, struct lineage *ret_lineage);

/* Read the lineage of the process that a thread belongs to, and report why that fails.
 *
 * Return: 0, with n = 0 if the thread has exited or is outside the daemon's PID namespace; -EACCES
 * if /proc hides the thread; another negative errno if /proc cannot be read. */
int process_identify(struct process_table *t, uint32_t tid, struct lineage *ret_lineage);

/* Return false only if the process is known to have exited.  A zombie has. */
bool process_alive(struct process_table *t, struct process_id id);

/* Is `id` in the lineage? */
bool lineage_contains(const struct lineage *l, struct process_id id);

/* May this caller act for a process?
 *
 * @heirs: that process, then its ancestors, nearest first: the first one that lives has authority,
 * with its descendants. */
bool heirs_authorise(struct process_table *t,
                     const struct process_id *heirs,
                     unsigned n_heirs,
                     const struct lineage *caller);

/* The first of them that lives; {0, 0}: none does. */
struct process_id heirs_living(struct process_table *t, const struct process_id *heirs, unsigned n);

/* May a process take over what one left that has ended?  Nothing is left by who was killed.  Else
 * the script inherits from its helper, however that ended; and the shell from a command that was
 * typed at its prompt, if that went well. */
bool process_inherits(struct process_job heir, struct process_job ended, enum process_end end);

/* The job that a living process belongs to now. */
struct process_job process_job_of(struct process_id id);

/* What is remembered of a process, for longer than it lives: only so can be told how it ended.  The
 * table has it after process_lineage(), of the process and its ancestors, even if they have ended
 * since.
 *
 * @ret: with a reference for the caller.
 * Return: 0; -ESRCH if the process has exited; another negative errno if it may still be running
 * but cannot be inspected, or no pidfd can be opened. */
int process_entry_get(struct process_table *t, struct process_id id, struct process_entry **ret);
void process_entry_unref(struct process_entry *p);

/* Return the pidfd, which becomes readable at the exit.  Valid until process_entry_finish(). */
int process_entry_pidfd(const struct process_entry *p);

bool process_entry_ended(const struct process_entry *p);

/* How has it ended?  Only after that. */
enum process_end process_entry_end(const struct process_entry *p);

/* After the exit: record how the process ended, and close the pidfd. */
void process_entry_finish(struct process_entry *p);

/* Like process_entry_end() for a process without an entry.  Accurate only until it is reaped. */
enum process_end process_end_of(struct process_id id);

/* Send a signal.  Return: 0; -ESRCH if the process has exited; -EPERM or -EACCES if the daemon may
 * not signal or inspect it; another negative errno if a retry may succeed. */
int process_signal(struct process_id id, int number);

#endif
