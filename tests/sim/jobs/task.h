/* The processes of a simulated host with the option --jobs: their tree, descriptors, signals and
 * exits.  They are called tasks, to distinguish them from those of tests/sim/mount/process.h. */
#ifndef HOLDFAST_SIM_JOBS_TASK_H
#define HOLDFAST_SIM_JOBS_TASK_H

#include "fs/host/sys/process.h"
#include "tests/sim/kernel.h"

#define TASK_FILES  2u
#define TASK_INODES 2u /* A rename refers to this many. */

struct task;
typedef void (*task_step)(struct task *t, const struct answer *a);

/* A descriptor.  Those of one open file have the same `fi.fh`, which is 0 if it is closed. */
struct task_file {
    fuse_ino_t ino;
    uint64_t st_ino;
    struct fuse_file_info fi;
};

enum task_state {
    TASK_RUNNING,
    TASK_EXITING, /* It runs no more code, but still has its children and some descriptors. */
    TASK_EXITED,
};

struct task {
    struct task_table *table;
    uint32_t pid;        /* Never reused, so it also serves as the start time. */
    struct task *parent; /* NULL for a child of process 1. */
    struct process_job ids;
    enum task_state state;
    enum process_end end;
    struct task_file files[TASK_FILES];
    unsigned fd;                    /* The index in `files` that the current call uses. */
    fuse_ino_t inodes[TASK_INODES]; /* References from lookups, newest last. */
    unsigned n_inodes;
    struct kernel_call *call; /* NULL unless a call is in progress. */
    task_step then;
    uint64_t signaled_ns; /* World time of the mount's first signal, or 0. */
    struct sim_job *job;
};

struct task_table {
    struct kernel *kernel;
    struct task **all; /* Indexed by PID minus TASK_FIRST_PID. */
    size_t n, n_alloc;
    uint64_t n_opens;
    void (*on_signal)(struct task *t, int number);
    void (*on_exit)(struct task *t);
};
#define TASK_FIRST_PID 100u

/* Remove all processes without a request to the mount, which has failed. */
void task_table_abort(struct task_table *table);
void task_table_deinit(struct task_table *table);
/* Return a process, even one that has exited, or NULL.  `table` may be NULL. */
struct task *task_find(const struct task_table *table, uint32_t pid);

/* Start a process.  Without a parent, it leads a new session. */
struct task *task_fork(struct task_table *table, struct task *parent, bool inherits_files);
/* These accept NULL. */
bool task_is_running(const struct task *t);
bool task_is_alive(const struct task *t);
void task_exit(struct task *t, enum process_end end);

/* Begin a call.  `then` gets its result, unless the process is exiting by then. */
struct kernel_call *task_call(struct task *t, const char *what, task_step then);
/* Look up a name in the root, which stays locked for a call that `then` makes. */
void task_look_up(struct task *t, const char *name, task_step then);
/* Open the result of the lookup as `t->fd`, or create the name if there is none. */
void task_open(struct task *t, const char *name, int flags, task_step then);
void task_close(struct task *t, task_step then);
/* Drop the references from lookups. */
void task_forget(struct task *t);
/* Return the descriptor `t->fd`, with the process as the lock owner. */
struct fuse_file_info task_owned_file(const struct task *t);

#endif
