/* Internal declarations of the simulated mount.
 *
 *     mount.c          entry points for the simulation
 *     mount_daemon.c   the daemon
 *     mount_keeper.c   the supervisor: killing and replacing the daemon
 *     mount_process.c  processes: their calls, open files, exits and beliefs
 *     mount_lease.c    leases acquired with O_EXCL
 *     mount_habit.c    leases acquired with mkdir, link and rename
 *     mount_lock.c     flock and fcntl locks
 *     mount_file.c     small files
 *     mount_name.c     renames, links and unlinks of files that may be locked
 *     mount_check.c    comparison of the mount's state with the kernel and the cluster */
#ifndef HOLDFAST_SIM_MOUNT_INTERNAL_H
#define HOLDFAST_SIM_MOUNT_INTERNAL_H

#include "fs/flock/lock_owner.h"
#include "fs/ops/ops.h"
#include "tests/sim/kernel.h"
#include "tests/sim/mount.h"

#define FILES 2u /* That a process can have open. */

enum state {
    IDLE,
    LEASE,  /* It has made a lock. */
    LOCKS,  /* It has a lock file open, to lock it. */
    WRITES, /* It has a file open, to write it. */
};

/* An open file. */
struct file {
    fuse_ino_t ino;
    struct fuse_file_info fi; /* fh 0: it is closed.  lock_owner: the kernel's name of it. */
};

/* What is asked for by flock(2) or fcntl(2). */
struct want {
    enum lock_owner_kind kind;
    enum range_mode mode; /* RANGE_NONE: unlock. */
    bool sleep;
    unsigned from, to; /* Parts of the range, both inclusive; of flock all. */
    struct file *file;
};

/* What the mount says of a process's locks, for as long as there is no daemon to say it. */
struct frozen {
    uint64_t token; /* 0: it relies on nothing. */
    uint64_t until_boot_ns;
    uint64_t latest_boot_ns; /* The latest of these that a daemon has told of that token. */
    uint64_t file_id;        /* process_file_id() */
    bool is_moved;
    bool is_unsaid; /* The session goes on for longer, of which the next daemon may not know. */
};

struct process {
    struct mount *mount;
    unsigned slot;
    uint32_t pid, shell;
    enum state state;
    bool killed; /* Ends as soon as its call returns. */
    unsigned path;
    struct file files[FILES]; /* Of one path; the second is for fcntl only. */
    /* LEASE. */
    uint64_t token;
    fuse_ino_t made; /* Its inode, if there is no open file; else 0. */
    bool is_directory;
    unsigned to;    /* The path that it is being renamed to. */
    bool giving_up; /* It does not rely on it any more. */
    bool keeps;     /* The mount renews it as long as the process lives. */
    /* LOCKS: what it was told that it holds, by flock and by fcntl; less while that changes. */
    enum range_mode flocked;
    enum range_mode parts[APP_PARTS];
    enum range_mode before[APP_PARTS]; /* Its latest call. */
    bool ofd;                          /* Its fcntl locks are the first open file's. */
    bool asked[2];                     /* By enum lock_owner_kind: it may hold such a lock. */
    struct want want;                  /* Of the latest call. */
    uint64_t began_ns;                 /* The world's: when that began. */
    uint64_t robbed_ns;                /* Since when it has what was taken away; 0 = not. */
    uint64_t rival;                    /* F_GETLK: the token in the way when it was asked. */
    /* The call that it sits in. */
    struct kernel_call *call;
    uint64_t n_call; /* Its number among all of the mount. */
    void (*then)(struct process *p, const struct answer *a);
    uint64_t due_ns; /* Own clock: it returns by then; UINT64_MAX = when it is granted. */
    struct file *at; /* That it opens or closes. */
    char *flushed;   /* Owned: by whose text it had ranges in what it closes; NULL: it had none. */
    uint64_t naming; /* The kernel's name of what it opens. */
    bool closes_all;
    char looked_at[16];         /* The name that it looks up or reads; "" = none. */
    bool reads;                 /* It reads it. */
    uint64_t read_file_id;      /* The file that it reads; 0 if it reads a name. */
    uint64_t since_index;       /* What had been acknowledged when it asked. */
    unsigned n_deaths;          /* Of daemons since then. */
    bool lost_session;          /* The mount has lost its session during the call. */
    uint64_t n_refused_changes; /* world_refused_changes() when the call began. */
    uint64_t n_busy_responses;  /* world_busy_responses() when the call began. */
    uint64_t called_ns;         /* The mount's clock when the call began. */
    bool was_signaled;          /* A signal has arrived during the call. */
    uint32_t level;             /* Of the cluster, as the mount knew it then. */
    char text[48];              /* That it writes. */
    struct frozen frozen;       /* What it relied on when the daemon was killed. */
};

struct mount {
    struct site site;
    struct options options;
    struct kernel kernel;
    struct fs fs;
    struct records *records; /* Of the daemon that is in memory. */
    struct client *client;   /* Likewise; NULL: there is none, or it goes. */
    bool mounted;
    bool had_session;
    bool ending;
    unsigned steps_left;          /* Until the daemon is killed; 0: it is not. */
    bool lingers;                 /* Nobody takes the killed one's place for long. */
    int left;                     /* The memory of a killed daemon's records; -1: none. */
    uint64_t deadline_boot_ns;    /* Then the keeper gives up; 0: it does not. */
    uint64_t saved_boot_ns;       /* The session's deadline that the next daemon finds for sure. */
    uint64_t settled_ns;          /* The world's: so long each turn of a new daemon is looked at. */
    uint64_t asleep_ns, awake_ns; /* The world's; own clock. */
    uint64_t n_files;
    uint64_t n_texts; /* Written by its processes. */
    uint32_t last_pid;
    unsigned n_paths;
    struct process processes[MOUNT_PROCESSES];
    struct mount_counts counts;
};

/* The mount ends: ENOTCONN, whoever uses it. */
void mount_cut_off(struct mount *m);
/* It ends with its daemon; another one mounts anew. */
void mount_end(struct mount *m);

/* ---- mount_check.c ---- */

/* Has the daemon counted as often as the kernel how often each inode was looked up? */
void mount_check_inodes(struct mount *m);
/* Does somebody here have, or give back, each hold that the cluster keeps for its session? */
void mount_check_holds(struct mount *m);
/* And the other way round. */
void mount_check_lockers(struct mount *m);

/* ---- mount_daemon.c ---- */

void daemon_start(struct mount *m);
/* In the place of another one.  @records: taken over.  Return: 0; -EBADMSG: it refuses. */
int daemon_go_on(struct mount *m, struct records *records);
/* Read what the kernel has.  @mount: as for fuse callbacks. */
void daemon_read(void *mount);
/* Its memory goes; then comes keeper_next(). */
void daemon_free(struct mount *m);

/* ---- mount_keeper.c ---- */

/* It will be killed soon, in the middle of something: within so many steps. */
#define STEPS_MAX 60u
void keeper_plan(struct mount *m, unsigned n_steps);
void keeper_kill(struct mount *m);
/* struct kernel.on_lock */
void keeper_on_lock(void *mount);
/* struct site.on_step */
void keeper_step(void *mount);
/* Nothing of a daemon is in memory any more: what comes next? */
void keeper_next(struct mount *m);

/* ---- mount_process.c ---- */

uint64_t mount_now_ns(const struct mount *m);

void process_init(struct process *p, struct mount *m, unsigned slot);
/* Its next step, or something that befalls it in its call. */
void process_think(struct process *p);
/* The daemon has died: ENOTCONN, whatever it does.  Another process comes in its place. */
void process_cut_off(struct process *p);
bool process_is_idle(const struct process *p);

/* A request of its own; `then` comes with the answer. */
struct kernel_call *process_call(struct process *p,
                                 const char *what,
                                 void (*then)(struct process *p, const struct answer *a));
/* LOOKUP, whose answer is judged. */
void process_look_up(struct process *p,
                     const char *what,
                     const char *name,
                     void (*then)(struct process *p, const struct answer *a));
/* What the kernel asks behind its back. */
struct kernel_call *process_nobodys(struct process *p);
void process_forget(struct process *p, fuse_ino_t ino);
/* An error that this call can't have is a failure of the run.  @expected: ends with 0. */
void process_expects(struct process *p, const char *what, int error, const int *expected);
char *process_path_name(const struct process *p, char *out);

/* The daemon is killed at this instant: remember what it would say. */
void process_freeze(struct process *p);

/* Something it believes begins, or goes on. */
void process_believes(struct process *p);

/* What the mount has behind an open file; NULL: it is closed. */
const struct handle *process_handle(const struct process *p, const struct fuse_file_info *fi);

/* The kernel's name of its table of open files, which is its owner of fcntl locks: the next process
 * gets the same memory. */
uint64_t process_files_name(const struct process *p);
/* An open file that the kernel has a name for. */
struct file process_file(struct process *p, int flags);
/* close(2) of one, or of all, in which it ends to rely on anything. */
void process_close(struct process *p, struct file *f);
void process_close_all(struct process *p);
/* Another thread closes it meanwhile. */
void process_close_beside(struct process *p, struct file *f);

/* Calls of which nothing follows but that they must be possible. */
void process_fsync(struct process *p);
void process_read(struct process *p);

/* ---- mount_lease.c ---- */

void process_begin_lease(struct process *p);
void process_act_lease(struct process *p, bool quiet);

/* ---- mount_habit.c ---- */

void process_begin_mkdir(struct process *p);
void process_begin_link(struct process *p);
/* Of a lease, in whatever way it was made. */
void process_rename(struct process *p);
/* Renew what was made without an open file. */
void process_touch(struct process *p);

/* ---- mount_lock.c ---- */

void process_begin_locks(struct process *p);
void process_act_locks(struct process *p, bool quiet);
/* Return: false: it is busy with something else. */
bool process_try(struct process *p);
bool process_has_locks(const struct process *p);
/* The file that its descriptors lock; 0 if they lock a name. */
uint64_t process_file_id(const struct process *p);
/* Has its file left the path at which it was opened, or is the mount renaming it? */
bool process_is_moved(const struct process *p);
/* Do its descriptors refer to different files?  A process models the locks of one file only. */
bool process_has_two_files(const struct process *p);
/* It relies on nothing any more that goes with this open file; NULL: on nothing at all. */
void process_unlocked(struct process *p, const struct file *f);
/* Does the mount keep the same account of its ranges?  Not to be asked in a call, nor once they are
 * lost. */
void process_check_ranges(struct process *p);
/* One or the other on the descriptor of its lease, or the unlock. */
void process_lock_lease(struct process *p);

/* ---- mount_name.c ---- */

/* Rename, link or unlink the file at the process's path, which any process may hold or await. */
void process_change_name(struct process *p);

/* ---- mount_file.c ---- */

void process_begin_file(struct process *p);
void process_act_file(struct process *p, bool quiet);
/* Into what it has open. */
void process_write(struct process *p);

#endif
