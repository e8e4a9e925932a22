/* `holdfast run`: what its files tell each other.
 *
 *     mount_path.c          a file name -> the mount it is on, and the lock's name there
 *     pgoptions.c      the locks' tokens for PostgreSQL
 *     child.c          the command as a process: signals, job control
 *     descendants.c    who descends from it
 *     nested.c      whether a run above this one has them already
 *     acquire.c    to get the locks: all, or any one
 *     wait_message.c    to tell whom it waits for
 *     hold.c       to keep them, as leases where they are to outlive the command, and to give
 *                      them back
 *     run.c            the way of a run, and what follows from the loss of its locks */
#ifndef HOLDFAST_TOOLS_CLI_RUN_RUN_H
#define HOLDFAST_TOOLS_CLI_RUN_RUN_H

#include "tools/cli/core/cli.h"

#include "raftstore/client/boot_timer.h"
#include "raftstore/client/lease.h"

#include <bsd/sys/queue.h>
#include <signal.h>
#include <sys/types.h>

/* ---- mount_path.c ---------------------------------------------------------------------------- */

struct place {
    char *root;    /* The mount's root, or that of the part of it that is to be seen here. */
    char *path;    /* The lock's name. */
    size_t above;  /* So many bytes of `path` stand for `root`; what follows is below it. */
    char *cluster; /* Addresses. */
};

/* Where is this file?  It need not exist.  Symbolic links on the way are followed, up to the mount;
 * in the mount only one that stands in the place of a lock is none.
 *
 * @tree: it is a directory, and the lock of all that is in it is looked for.
 * Return: EXIT_DONE; EXIT_NOT_HOLDFAST, EXIT_AWAY, EXIT_NOT_ALLOWED (who may not write to its
 * directory can't lock in it) or EXIT_USAGE with a sentence printed. */
int place_find(const char *argument, bool tree, struct place *ret);
void place_deinit(struct place *p);

/* Is the first one the lock of a directory that the other lock is in? */
bool lock_covers(struct bytes tree, struct bytes lock);

/* `name` as seen from `directory`, without "." and empty components; NULL if it has a ".." (its
 * meaning depends on what exists).  malloc()ed. */
char *place_join(const char *directory, const char *name);

/* ---- pgoptions.c ------------------------------------------------------------------------ */

/* PostgreSQL refuses a connection whose user, database and options take more than 10000 bytes. */
#define PGOPTIONS_BYTES_MAX 9000u

/* A value for $PGOPTIONS that gives PostgreSQL the tokens of these locks.
 *
 * @before: the value until now, which stays in front; may be NULL.
 * @token:  of the first lock; the others' follow it.
 * Return: owned by the caller. */
char *pgoptions_new(const char *before, const struct place *places, unsigned n, uint64_t token);

/* ---- descendants.c ---------------------------------------------------------------------- */

struct pids {
    pid_t *list; /* Owned. */
    size_t n;
};

/* Below this process, which must be their reaper, all descend from the command, but for children
 * that it had before: a shell makes some before it becomes another program, as `> >(tee log)`. */
struct descendants {
    struct pids strangers; /* Those children. */
    struct pids told;      /* Who knows of the last signal to end by. */
    timer_t rescan;        /* Raises SIGCHLD to repeat a failed scan of /proc. */
    bool has_rescan;       /* True whenever earlier children are listed. */
};

/* To be called before the command is started. */
void descendants_init(struct descendants *d);
void descendants_deinit(struct descendants *d);
/* A child of ours is no more. */
void descendants_reaped(struct descendants *d, pid_t pid);

/* Is any descendant left?  Call after reaping.  If /proc cannot be read, the result is true, and
 * SIGCHLD is raised shortly afterwards so that the caller checks again. */
bool descendants_are_left(const struct descendants *d);

/* They for a sentence: "process 12345 (sleep)"; malloc()ed.  NULL: none can be seen. */
char *descendants_text(const struct descendants *d);

/* There is a new signal to end by.  @group: this process group knows of it; -1 = nobody does. */
void descendants_know(struct descendants *d, pid_t group);

/* Signal all that are there now and don't know of it.  Whoever does may go on as he likes, and start
 * others to clean up: they are not told.
 *
 * @command: it is told first; 0 = it has ended. */
void descendants_signal(struct descendants *d, int number, pid_t command);

/* Signal all, also those that are started meanwhile; whoever is stopped goes on, to hear it. */
void descendants_stop(const struct descendants *d, int number, pid_t command);

/* Has it not taken a signal that it does not block?  Who does not for seconds is frozen, traced, or
 * waits for a device. */
bool process_awaits(pid_t pid, int number);

/* Does this process descend from that one?  False also if /proc does not tell. */
bool process_is_above(pid_t pid);

/* The variable as the nearest process above us was given it, of those that had it and let us read it.
 *
 * Return: owned by the caller; or NULL. */
char *environment_above(const char *name);

/* ---- child.c ---------------------------------------------------------------------------- */

struct child_callbacks {
    void (*on_signal)(void *arg, int number); /* One to end by, before the command was started. */
    void (*on_continue)(void *arg);           /* We were stopped: what has changed meanwhile? */
    void *arg;
};

/* The command, and the signals of this process: they are blocked and read from a descriptor. */
struct child {
    struct child_callbacks callbacks;
    uv_loop_t *loop;
    uv_poll_t poll;
    int signal_fd;
    sigset_t old_mask;
    struct sigaction old[4]; /* Of what this process changes for itself. */
    bool command_only;       /* Its descendants don't matter, unless the locks are lost. */
    bool in_grace;           /* The locks are lost, and SIGKILL is due or was sent. */
    pid_t pid;               /* 0: not started yet. */
    int error_fd;            /* Says why it could not be executed. */
    int ending;              /* The last signal to end by; 0 = none came. */
    struct descendants descendants;
    bool ended; /* The command itself. */
    bool over;  /* And all its descendants, if they matter. */
    int status; /* As of waitpid(). */
};

/* Take over the signals.  To be called while there is one thread.
 *
 * @old_pipe: what SIGPIPE did when the program was started.
 * Return: 0; negative errno. */
int child_init(struct child *c,
               uv_loop_t *loop,
               const struct child_callbacks *callbacks,
               const struct sigaction *old_pipe);

/* Start the command in this process group, with the signals as this program found them; it is
 * killed when this process dies first.  Return: 0; negative errno: no process could be made. */
int child_start(struct child *c, char **command);

/* Could it be executed?  After its end.  Return: 0; negative errno. */
int child_exec_error(const struct child *c);

/* The locks are lost: signal it and all its descendants. */
void child_stop(const struct child *c, int number);

/* Begin the grace period.  From now on this process waits for all descendants, also with
 * --command-only, and ignores job control stops so that it can send SIGKILL on time. */
void child_begin_grace(struct child *c);

/* Close.  If it was started and has not ended, it is killed with this process. */
void child_deinit(struct child *c);

/* Exit status for a shell: its own, or 128 + the signal that ended it. */
int child_exit_code(int status);

/* ---- run.c ------------------------------------------------------------------------------ */

#define RUN_POOL_MAX 64u /* Paths of --any. */

struct run;

/* A lock that is held; with --at-least as a lease. */
struct run_hold {
    struct run *run;
    struct client_lease *lease; /* NULL: it hangs on the session, or is not followed. */
    uint64_t deadline_boot_ns;  /* As the last answer about it said; 0 = it came to nothing. */
    bool asked;                 /* The first renewal of the lease by --ttl is under way. */
    bool kept;                  /* It was done: the client goes on with that. */
};

TAILQ_HEAD(run_requests, run_request); /* acquire.c */

struct run {
    struct cli *cli;
    char **words; /* The paths, as given. */
    unsigned n_words;
    struct place places[RUN_POOL_MAX]; /* What they stand for. */
    unsigned first, n; /* Of these: what is held, or asked for; at most WIRE_PATHS_MAX are held. */
    struct child child;
    uint64_t token;   /* Of the first lock that is held; the others' follow it.  0 = nothing is. */
    uv_timer_t again; /* Runs: what became of them is to be asked once more. */
    uv_timer_t patience;     /* Runs while a process is expected to exit. */
    struct boot_timer grace; /* Fires when the grace period ends. */
    bool held;               /* They were granted: the command may run. */
    unsigned n_ended;        /* Sessions that were ended. */
    bool lost;               /* What was held is, before the end. */
    bool gave_up;            /* A signalled process did not exit: stop waiting for it. */
    int stop_signal;         /* Came before the command was started. */
    /* acquire.c */
    struct run_requests requests; /* Without an answer yet. */
    struct cli_result answer;     /* The one that counts, of those since the last question. */
    bool answered;
    bool waits;      /* For the locks, and says so. */
    uint64_t told;   /* Likewise: the token of the last holder that it named. */
    uint64_t beside; /* Token of a lock above in the directories of a path; 0: none. */

    char owner[CLI_OWNER_BYTES];
    /* hold.c */
    struct run_hold holds[WIRE_PATHS_MAX];
    unsigned n_orders;       /* About them, without an answer yet. */
    bool ordered, timed_out; /* All are answered; one was not in time. */
    uint64_t least_boot_ns;  /* Until then the locks stay, whenever the command ends. */
    uv_timer_t keeper;       /* Looks whether leases are to be renewed. */
};

/* The paths for a sentence: "a", or "a, b, c".  Owned by the caller. */
char *run_names(const struct run *r);

/* From now on the locks may be another's: tell the command, if it relies on them. */
void run_lose(struct run *r, const char *why);
extern const char run_lost_silence[]; /* A reason for it. */

/* ---- nested.c ------------------------------------------------------------------------ */

/* Would this run wait for the locks of one that waits for it?
 *
 * Return: EXIT_DONE: no; else a sentence was printed where one is due. */
int run_check_above(struct run *r);

/* Tell the command's own runs what is held. */
void run_tell_below(const struct run *r);

/* ---- acquire.c ---------------------------------------------------------------------- */

/* Get all the locks, or with --any one; r->held tells whether that succeeded, and r->first, n and token
 * which they are.
 *
 * Return: without them the exit status, which may be 0 as well; a sentence was printed where one is due. */
int run_acquire(struct run *r);

/* The cluster gave no answer to a question, for this reason.  That is never the status which says that
 * others have the locks: scripts take that for success. */
int run_fail_status(struct cli *cli, int status);

/* Is one of several locks enough? */
bool run_is_pool(const struct run *r);

/* What others are shown: --note, or the command's name. */
const char *run_note(const struct run *r);

/* ---- wait_message.c ---------------------------------------------------------------------- */

/* The run waits for its locks, and somebody sees what it says. */
void run_on_waiting(uv_timer_t *timer);

/* ---- hold.c ------------------------------------------------------------------------- */

/* With --at-least they are leases: nothing less than that outlives this process. */
bool run_leases(const struct run *r);

/* They were granted: from here on they last as long as --at-least says, even without us.
 *
 * Return: 0; -EINTR; -ETIMEDOUT: no answer; -ESTALE: they have ended meanwhile. */
int run_hold_begin(struct run *r);

/* Can they be relied on at this very moment? */
bool run_hold_is_live(const struct run *r);

/* Return the CLOCK_BOOTTIME by which the command must have stopped if the locks are lost now. */
uint64_t run_hold_grace_end_boot_ns(const struct run *r);

/* Give back what a request was granted, without waiting for the answer. */
void run_give_back(struct run *r, unsigned first, unsigned n, uint64_t token);

/* Release them all. */
void run_release(struct run *r);

/* The command has ended.  Release them, or leave them behind for the rest of --at-least. */
void run_hold_end(struct run *r, int exit_code);

/* To be called before the client is gone. */
void run_hold_deinit(struct run *r);

#endif
