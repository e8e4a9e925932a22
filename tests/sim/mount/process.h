/* The processes of a simulated mount, and the checks on them.
 *
 *     process.c    calls, open files, signals and exits
 *     lease.c      leases acquired with O_EXCL
 *     habit.c      leases acquired with mkdir, symlink, link and rename
 *     lock_file.c  which leases the mount renews
 *     text.c       the text of leases, and what a descriptor reads
 *     lock.c       flock and fcntl locks
 *     reinstate.c  a lock that precedes the first command of a lease
 *     thread.c     a second thread that locks through the same descriptor
 *     wait.c       opens in wait directories
 *     file.c       small files
 *     name.c       renames, links and unlinks of files that may be locked
 *     path.c       lookups, subdirectories, and the file that each inode stands for
 *     cached_name.c  the names that the kernel caches (--cached-names)
 *     belief.c     the locks that a process relies on
 *     effects.c    the effects of calls in the cluster's log
 *     referent.c   what the inodes and names in a call can refer to
 *     cause.c      the causes that a refused call must have
 *
 * These files see the results of calls, the control directory and the cluster.  They cannot see the
 * daemon's memory, so a bug in the daemon cannot excuse itself.
 *
 * A process records what its calls have granted.  If that conflicts with another client or with the
 * lock table, it calls `fsync`, which must report the loss.  The simulated kernel learns the file
 * behind each inode by comparing lookups with the log, and serializes the changes in a directory.
 * It does not retry a call after `ESTALE`, because a failed call has no effect and its retry is a
 * new call. */
#ifndef HOLDFAST_SIM_MOUNT_PROCESS_H
#define HOLDFAST_SIM_MOUNT_PROCESS_H

#include "fs/host/config/options.h"
#include "tests/sim/kernel.h"
#include "tests/sim/mount/mount.h"
#include "tests/sim/timeline.h"

#define FILES       2u                  /* Descriptors per process. */
#define LEASE_INODE (UINT64_C(1) << 63) /* The node ID of a lease is this plus its token. */
/* The mode of files that O_EXCL creates on a `persist` mount; it identifies them in the log. */
#define PERSIST_MODE  0604u
#define WRITE_OFFSETS 60u /* Writes begin below this offset. */

enum state {
    IDLE,
    LEASE,  /* The process has acquired a lease. */
    LOCKS,  /* It has opened a file to lock it. */
    WRITES, /* It has opened a file to write it. */
};

enum lock_call { BY_FLOCK, BY_FCNTL };
enum mode { UNLOCKED, SHARED, EXCLUSIVE };

/* An open file. */
struct file {
    fuse_ino_t ino;
    struct fuse_file_info
        fi; /* `fh` is 0 if it is closed; `lock_owner` is the kernel's ID of it. */
    /* Unless the inode has a known file: the descriptor stood for this path at some time after this
     * log index minus 1.  The index is 0 if that is unknown too. */
    unsigned path;
    uint64_t since_index;
    bool outlives_name;  /* The file can still be locked after its removal. */
    bool is_creator;     /* The open found the name free. */
    bool is_for_lock;    /* A lock has been requested or tested through it. */
    bool has_locked;     /* A lock has been granted through it. */
    bool has_used_fcntl; /* One of those was an fcntl lock, and no close(2) has followed. */
    bool is_stale;       /* fsync(2) has reported a lost lock. */
    /* The holder whose pending unlink began during the change that creates its file, or NULL. */
    const struct process *unlinker;
    bool is_detached; /* That unlink may have taken effect, and no lock has been granted since. */
};

/* Where and when a process has found an inode. */
struct origin {
    fuse_ino_t ino;
    uint64_t names;
    size_t since_state;
};
#define ORIGINS (FILES + 4) /* Also `cwd`, `source`, `made` and the result of a call. */

/* What an inode or a name can refer to. */
struct referent {
    uint64_t names;     /* The set of the names that it can have had (timeline.h). */
    uint64_t file_id;   /* Its file, if that is certain; otherwise 0. */
    unsigned ended;     /* enum fact_type: an object that it can refer to no longer exists. */
    size_t since_state; /* The first state that these fields cover. */
    bool is_lease;      /* The inode was found as a lease. */
};

/* The arguments of flock(2) or fcntl(2). */
struct want {
    enum lock_call kind;
    enum mode mode;
    bool sleep;
    unsigned from, to; /* The first and last part of the range; flock covers all parts. */
    struct file *file;
};

/* Counters of a mount's incidents.  Comparing two copies shows what happened between them. */
struct incidents {
    uint64_t n_session_losses; /* Each has passed outage_check_session_loss(). */
    uint64_t n_lock_losses;    /* Losses of flock and fcntl locks that the daemon has reported. */
    uint64_t n_deaths;         /* Daemon deaths. */
    uint64_t n_breaks;         /* Holds that other clients ended, and changes refused for that. */
    uint64_t n_busy;           /* "Busy" responses from nodes. */
    uint64_t n_quota_errors;   /* The mount's commands that a quota refused. */
    uint64_t n_renames;
    uint64_t n_unknown_renames; /* Renames that failed with ETIMEDOUT. */
};

/* The circumstances of a call, which decide the errors that it may have. */
struct call_record {
    struct kernel_call *pending; /* NULL after the call has returned. */
    struct incidents before;
    uint64_t began_ns; /* The mount's clock when the kernel sent the request. */
    uint64_t
        outage_ms; /* answer.outage_ms; with `follows_timeout`, also that of the previous request. */
    bool ends_late;       /* The request has returned an entry, but only after the timeout. */
    bool follows_timeout; /* The previous request of the same system call ended late. */
    uint64_t since_index; /* The newest acknowledged log index when the call began. */
    bool is_blocking;     /* It waits for a lock without a timeout. */
    uint64_t extra_ms;    /* How much longer than `timeout=` it may take. */
    bool grants_lease;
    uint64_t lease_token; /* The lease that its command renames or gives a note, or 0. */
    bool has_seen_end;    /* A hold that was granted during the call has also ended during it. */
    bool has_lost_lock;   /* The daemon has reported the loss of a lock of the caller. */
    bool was_signaled;
    uint64_t signaled_ns; /* The mount's clock at the first signal. */

    struct message request; /* Set when the call returns. */
    size_t since_state;     /* timeline_now() when the system call began, before its lookups. */
    bool continues;   /* A lookup is returning, so the next request is part of its system call. */
    bool had_locks;   /* The caller had an flock or fcntl lock when the call began. */
    bool had_file;    /* The file of its descriptors was known at that time. */
    bool was_unbound; /* answer.was_unbound */
};

/* An open in a wait directory, including its repetitions after signals. */
struct wait_call {
    bool is_used;
    const char *unwritten; /* The rest of a `release` that is written in pieces. */
    bool is_released;      /* A release has returned, with or without its confirmation. */
    char directory[CALL_NAME_BYTES];
    uint64_t ms;
    uint32_t limit;       /* The slots of a semaphore, or 0. */
    uint64_t queued_ns;   /* The latest OPEN that was not a prompt repetition. */
    uint64_t began_ns;    /* The mount's clock at the first OPEN; 0 until that returns. */
    uint64_t since_index; /* The newest acknowledged log index before that. */
};

/* What a process has written to its lease. */
struct lease_text {
    uint64_t file_id;   /* The file that must get the text; 0 if the text is unknown. */
    bool may_be_stored; /* A rename or lock request stores the text first, even if it then fails. */
    size_t size;
    char data[WRITE_OFFSETS + LONG_TEXT_BYTES];
};

enum change_kind {
    CHANGE_NONE,
    CHANGE_WRITE,
    CHANGE_ATTRIBUTES,
    CHANGE_TRUNCATE, /* open(2) with O_TRUNC. */
    CHANGE_CREATE,   /* O_EXCL on a `persist` mount. */
    CHANGE_REMOVE,
    CHANGE_RENAME,
    CHANGE_LINK,
    CHANGE_MKDIR,
    CHANGE_RMDIR,
};

/* The hold that must exist when a change takes effect. */
enum fence {
    FENCE_NONE,
    FENCE_ANY_LOCK,  /* An flock or fcntl lock of the caller. */
    FENCE_FILE_LOCK, /* Such a lock on the file that is changed. */
    FENCE_LEASE,
};

struct change;
struct process;
LIST_HEAD(change_list, change);

typedef void (*process_step)(struct process *p, const struct answer *a);

struct process {
    struct mount *mount;
    unsigned slot;
    uint32_t pid, shell;
    enum state state;
    bool killed;             /* It exits as soon as its calls return. */
    bool must_exit;          /* The mount renews a lease for as long as the process lives. */
    bool was_kept;           /* `must_exit` was set for an earlier path. */
    bool ends_shell;         /* The shell may hold a lock file, so it exits with the process. */
    bool has_orphans;        /* A lock call has failed, and the cluster may still grant it. */
    uint64_t orphaned_ns;    /* The mount's clock when the latest such call returned. */
    bool has_orphaned_lease; /* The same for a call that acquires a lease. */
    bool is_closing;         /* It closes all its files as soon as its calls return. */
    unsigned path, to;       /* The path that it uses, and the target of a rename or link. */
    fuse_ino_t cwd;          /* The subdirectory that it works in, with a reference; or 0. */
    unsigned cwd_number;
    uint64_t cwd_index;       /* The log index before the lookup of `cwd`. */
    struct file files[FILES]; /* Both have the same file; the second is for fcntl only. */
    fuse_ino_t source;        /* An inode that the current call uses, with a reference; or 0. */

    struct origin origins[ORIGINS];

    /* Fields for state LEASE. */
    fuse_ino_t made; /* The inode of a lease without a descriptor, with a reference; or 0. */
    bool is_directory, is_symlink;
    bool is_kept;           /* The process has written `keep`, or has locked the lease. */
    uint64_t busy_until_ns; /* The mount's clock; until then, the process makes no call. */
    bool is_lock_file;      /* Until a command, the default mount renews it and stores its text. */
    bool may_be_renewed;    /* It may be a lock file, or `keep` or a lock may keep it alive. */
    unsigned n_late_renewals;  /* Renewals between calls, although `may_be_renewed` is false. */
    uint64_t renewed_until_ns; /* Cluster time: the deadline that the latest renewal has set. */
    struct lease_text lease_text;
    bool has_lease;      /* The lease has not become a file, and no release has begun. */
    bool is_moving;      /* A call may be renaming or replacing the lease. */
    bool replaces_lease; /* That call is a rename whose target was a lease. */
    bool is_converting;  /* That call is flock(2) or fcntl(2). */
    bool is_pinned;      /* `renew` or `keep` has succeeded, so the lease must survive a lock. */
    bool may_be_pinned;  /* The process has written one of these commands. */
    uint64_t ttl_ms;     /* A lower bound, which is 0 after another client has renewed the lease. */
    uint64_t asked_ttl_ms;
    uint64_t new_token;      /* The lease that has replaced the creator's lock, or 0. */
    uint64_t lease_until_ns; /* The mount's clock; until then, the lease is certainly valid. */

    /* LOCKS: the modes granted so far.  A downgrade or unlock counts from the start of its call. */
    enum mode flocked;
    enum mode parts[APP_PARTS];
    enum mode before[APP_PARTS]; /* `parts` before the current call. */
    bool ofd;                    /* The fcntl locks belong to the first open file. */
    bool asked[2];               /* By enum lock_call: the process may hold such a lock. */
    bool was_lease;              /* The first descriptor has acquired a lease. */
    bool may_reinstate;          /* Its lock has replaced that lease, and is unchanged since. */
    bool is_reinstating;         /* The current call is the first command under that lock. */
    bool has_flocked;            /* It has called flock(2) since it opened the file. */
    bool may_hold_more;          /* The cluster may still be undoing a call. */
    /* The kernel has reused the ID of an open file whose RELEASE the daemon has not read, so the
     * process may have got that file's locks. */
    bool may_inherit;
    struct want want;
    uint64_t asked_ns; /* World time at which the latest lock call began. */
    uint64_t rival; /* When the current call began: the token in its way, or the file it reads. */

    bool has_refused_change; /* WRITES: a call has failed, so the close may store no file. */

    struct wait_call wait;
    uint64_t last_wait_ms; /* The duration of the latest such open, on any path. */

    /* Fields for states LEASE and LOCKS. */
    bool is_lost;            /* A call has reported the loss of a lock. */
    struct incidents opened; /* When the process began to use `path`. */
    uint64_t first_token;    /* The newest token at that time. */
    uint64_t session_id;     /* The session of the latest grant to the process. */
    uint64_t granted_index;  /* The log index of that grant. */
    uint64_t broken_ns;      /* World time at which another client ended a hold; 0 if none has. */
    uint64_t heard_ns;       /* World time of the first response to the mount after that. */

    /* It has closed a lock that may be lost, which refuses changes until the process exits. */
    bool may_be_stopping;

    /* The mount's clock; until then, requests fail because a lookup of the main thread timed out. */
    uint64_t timed_out_until_ns;

    /* The main thread's call. */
    struct call_record call;
    uint64_t n_call; /* Its number among the calls of the mount. */
    process_step then;
    struct change *change;  /* The change that the call makes, or NULL. */
    bool may_lose_response; /* The manual allows the change that has returned to time out early. */
    unsigned looked_at;     /* The path that it looks up. */
    process_step after_lookup;
    bool is_opening;        /* The lookup belongs to an open(2) with O_CREAT. */
    bool is_second_lookup;  /* It follows a revalidation that got ENOENT. */
    uint64_t lookup_index;  /* call.since_index of the latest lookup. */
    bool is_lookup_current; /* The cluster has answered it. */
    struct file *at;        /* The file that it opens or closes. */
    uint64_t naming;        /* The kernel's ID of the file that it opens. */
    char text[48];          /* The text that it writes. */

    /* The second thread's call. */
    struct call_record thread;
    struct want thread_want;
    bool has_used_thread;
};

struct daemon;

struct mount {
    struct site site;
    struct options options;
    struct kernel kernel;
    struct daemon *daemon; /* internal.h */
    bool mounted;
    uint64_t asleep_ns; /* World time until which the host is stopped. */
    uint64_t awake_ns;  /* The mount's clock at the end of the latest stop or daemon restart. */
    uint64_t served_ns; /* World time at which the latest call began that the cluster served. */
    uint64_t session_lost_ns; /* World time of the session's latest local expiry, or 0. */
    struct incidents incidents;
    struct buf lost_leases;     /* The tokens of leases that the mount has left to expire. */
    struct buf exited_keepers;  /* The PIDs of exited processes whose leases the mount renewed. */
    struct buf left_lock_files; /* The tokens of lock files that their holders have not removed. */
    struct buf found_leases; /* The tokens of leases that a process may have taken over by name. */
    unsigned n_due_files;    /* Closes of created names that can still store a file. */
    struct change_list changes; /* Changes that may still take effect or have not returned. */
    uint64_t n_files, n_texts;
    uint32_t last_pid;
    /* The state in which a holder's unlink of each path last returned; SIZE_MAX during the call. */
    size_t unlinked_state[ALL_PATHS];
    bool unlink_timed_out[ALL_PATHS]; /* The release of that unlink continues in the background. */
    fuse_ino_t cached[ALL_PATHS];     /* The inode of each cached name, with a reference; or 0. */
    struct process processes[MOUNT_PROCESSES];
    struct sim_jobs *jobs; /* With the option --jobs, these run instead of `processes`. */
    struct mount_counts counts;
};

/* ---- mount.c, daemon.c, keeper.c ---- */

uint64_t mount_now_ns(const struct mount *m);
struct incidents mount_incidents(const struct mount *m);
/* Return true if the mount has given up a lease, and left it to expire. */
bool mount_has_lost_lease(const struct mount *m, uint64_t token);

/* Return `session_remaining_ms` of `.holdfast/status`, in nanoseconds. */
uint64_t daemon_session_remaining_ns(const struct mount *m);
/* Let the daemon read the kernel's requests and write the replies that it has. */
void daemon_serve(struct mount *m);

/* Kill the daemon within `n_steps` of its steps. */
void keeper_plan(struct mount *m, unsigned n_steps);

/* ---- process.c ---- */

void process_init(struct process *p, struct mount *m, unsigned slot);
/* Take the next step, or disturb the call in progress. */
void process_think(struct process *p);
/* Let an idle process open or stat a path in the root directory. */
void process_begin_at(struct process *p, unsigned path);
/* Replace the process, because the mount has failed. */
void process_cut_off(struct process *p);
bool process_is_idle(const struct process *p);
bool process_is_in_call(const struct process *p);
bool process_chance(const struct process *p, unsigned permille);
[[gnu::format(printf, 2, 3)]] void process_fail(const struct process *p, const char *format, ...);

/* Begin a call of the main thread; `then` gets its result. */
struct kernel_call *process_call(struct process *p, const char *what, process_step then);
/* Begin a request that no thread waits for. */
struct kernel_call *process_background(struct process *p);
void process_record_call(struct process *p, struct call_record *r, struct kernel_call *c);
void process_signal_call(struct process *p, struct call_record *r);
/* Drop the reference in `*ino`, if there is one. */
void process_put(struct process *p, fuse_ino_t *ino);
void process_forget(struct process *p, fuse_ino_t ino);

/* Fail the run unless `error` is 0, is in `expected` (NULL, or ends with 0), or has a cause. */
void process_expects(struct process *p, const char *what, int error, const int *expected);
bool process_has_cause(const struct process *p, const struct call_record *r, int error);

/* Return the kernel's ID of the process's file table, which owns its fcntl locks.  The next process
 * in the slot gets the same ID. */
uint64_t process_files_name(const struct process *p);
/* Return the arguments of an OPEN or CREATE. */
struct fuse_file_info process_new_file(struct process *p, int flags);
void process_close(struct process *p, struct file *f);
/* Close every file and become idle. */
void process_close_all(struct process *p);
/* Close a file in another thread, while the main thread waits for a lock. */
void process_close_in_thread(struct process *p, struct file *f);

/* ---- path.c ---- */

/* Choose a path, enter its directory, and then call `then`. */
void process_choose_path(struct process *p, process_step then);
/* Return a path in the root or the working directory. */
unsigned process_other_path(const struct process *p);
fuse_ino_t process_parent(const struct process *p, unsigned path);
/* Return true if the path's directory may have been renamed or removed since the process entered
 * it. */
bool process_may_be_moved(const struct process *p, unsigned path);

void process_look_up(struct process *p, unsigned path, process_step then);
/* Look up a path with the directories of `p->path` and `p->to` locked, as the kernel does before it
 * changes them.  They stay locked if `then` sends the change. */
void process_look_up_to_change(struct process *p, unsigned path, process_step then);
/* The same for open(2) with O_CREAT.  If a revalidation finds the name, `then` runs without the lock. */
void process_look_up_to_open(struct process *p, process_step then);
/* Record the identity of the file that a CREATE has opened. */
void process_created(struct process *p, const struct answer *a);
/* Return the open file for the reply to an OPEN or CREATE of `ino`. */
struct file process_opened(const struct process *p, fuse_ino_t ino, const struct answer *a);

/* Return the ID of the file behind a descriptor, or 0 if it is not known to have one. */
uint64_t process_file_id(const struct process *p, const struct file *f);
/* Return true if a descriptor is known to refer to the path or its current file. */
bool process_file_is_at(const struct process *p, const struct file *f, unsigned path);

/* Send a request on the names `p->path` and `p->to`, after process_look_up_to_change(). */
void process_unlink(struct process *p, process_step then);
void process_holder_unlink_returned(const struct process *holder, int error);
void process_rmdir(struct process *p, process_step then);
void process_send_rename(struct process *p, process_step then);
/* Remove or rename a subdirectory. */
void process_change_directory(struct process *p);

/* ---- cached_name.c ---- */

/* Let the kernel cache the name of a file that is being closed, and take over its reference.
 * Return: false if the caller must drop the reference instead. */
bool process_cache_name(struct process *p, fuse_ino_t ino);
void process_evict_name(struct process *p, unsigned path);
/* Return true if the kernel revalidates the path before it locks the directory. */
bool process_revalidates(struct process *p, unsigned path);
/* Sometimes let an idle process of the mount look up a name while `p` opens one. */
void process_start_neighbor(const struct process *p);

/* ---- belief.c ---- */

/* Check the locks of the process against those of all other clients. */
void process_believes(struct process *p);
/* Check them against the cluster's lock table. */
void process_check_holds(struct process *p);
/* Return true if the process relies on a lock, and a call of fsync(2) now confirms it. */
bool process_confirms(struct process *p);
/* Return true if the manual allows the process to have lost its lock. */
bool process_may_have_lost(const struct process *p);

/* Return true if the process may have opened a lease that its mount holds. */
bool process_may_lock_a_lease(const struct process *p);
/* Check the cause of a loss that the daemon reports, whether or not the holder calls fsync(2). */
void mount_check_lock_loss(const struct mount *m, const char *owner);
void mount_check_lease_loss(const struct mount *m, uint64_t token);
/* kernel_call.check of a call that grants a lock. */
void process_check_grant(void *arg, const struct answer *a);
void process_fsync(struct process *p);
void process_take_fsync_result(struct process *p, struct file *f, int error);
/* Return true if the cluster has a lock that the process has got since it chose its path. */
bool process_has_new_hold(const struct process *p);

/* Return true if the table has a hold of process `pid` that satisfies `fence`. */
bool mount_has_hold(const struct mount *m,
                    const struct lock_table *t,
                    uint32_t pid,
                    enum fence fence,
                    uint64_t file_id);
/* Return the token of another host's hold at the process's path that conflicts with `want`, or 0. */
uint64_t process_rival(const struct process *p, const struct want *want, bool leases_only);
/* Return the first byte of a part of the range, or with APP_PARTS the end of the last part. */
uint64_t part_start(unsigned part);

/* ---- effects.c ---- */

/* Declare what the current call changes.  `a` and `b` identify the command in the log: they are
 * names, or the unique text of a write; NULL if unused.
 * @must_act: the call cannot succeed without that command. */
void process_changes(
    struct process *p, enum change_kind kind, const char *a, const char *b, bool must_act);
/* Return the fence of the next change.  Call it before process_call(), and pass the result to
 * process_set_fence() after process_changes().  @f: the descriptor of the change, or NULL. */
enum fence process_fence(struct process *p, const struct file *f);
void process_set_fence(struct process *p, enum fence fence);
/* Return a unique mtime that identifies the current call in the log. */
time_t process_changes_attributes(struct process *p);
void process_change_returned(struct process *p, int error);
/* The mount has failed, so no caller learns the outcome of its changes. */
void mount_abandon_changes(struct mount *m);
void mount_free_changes(struct mount *m);

/* ---- referent.c, cause.c ---- */

/* Record the name of the inode that the current call returns, if it returns one. */
void process_note_origin(struct process *p, const struct answer *a);
/* The process must have a reference to `ino`. */
struct referent process_referent(const struct process *p, fuse_ino_t ino);
/* Follow everything that has had one of the names since a state, across renames and links. */
struct referent process_follow(const struct process *p, uint64_t names, size_t since_state);
/* Return the set of the paths that an entry can have had, given that its parent can be renamed. */
uint64_t process_names(const struct process *p, fuse_ino_t parent, const char *name);
/* Return the entries with this name in a set of directories; all entries if `name` is NULL. */
uint64_t names_below(uint64_t directories, const char *name);

/* Return true if ESTALE, EPERM, ENOENT, EEXIST, EAGAIN or EBUSY is a correct result of a call that
 * has just returned.  For a lookup, EEXIST means that it has found the name. */
bool process_explains(const struct process *p, const struct call_record *call, int error);

/* Return true if the name of an open file has had an entry or a waiter since it was opened. */
bool process_name_was_taken(const struct process *p, const struct file *f);

/* ---- lease.c, habit.c ---- */

void process_begin_lease(struct process *p);
void process_act_lease(struct process *p, bool quiet);
/* Declare that the current call acquires a lease. */
void process_asks_for_lease(struct process *p);
/* Record that the current call has acquired a lease, or renewed it. */
void process_leased(struct process *p, bool is_directory);
void process_renewed(struct process *p);
/* Return how long the manual guarantees a lease with this TTL. */
uint64_t lease_span_ns(uint64_t ttl_ms);

void process_begin_mkdir(struct process *p);
void process_begin_symlink(struct process *p);
void process_begin_link(struct process *p);
void process_rename_lease(struct process *p);
void process_touch_lease(struct process *p);

/* ---- lock_file.c ---- */

/* Return true if the process or another client may have sent a command to the lease. */
bool process_may_be_pinned(const struct process *p);
/* Record that the current call may make a lock file, which lasts until the process exits. */
void process_may_make_lock_file(struct process *p);
/* The same for a rename or link of `p->source`, which an exited child of the shell may have left. */
void process_may_adopt_lease(struct process *p);
/* Extend `lease_until_ns` of a lock file for as long as no fault excuses its expiry. */
void process_rely_on_renewal(struct process *p);
/* Record that the process leaves its lease behind, if that is a lock file. */
void process_leave_lock_file(struct process *p);
/* Record the result of a lookup. */
void process_found_inode(struct process *p, fuse_ino_t ino);
/* Check that the mount has a reason to release, or to renew, one of its leases. */
void mount_check_release(struct mount *m, uint64_t token);
void process_check_renewal(struct process *p, uint64_t token, uint64_t deadline_ns);

/* ---- text.c ---- */

/* Record that O_EXCL has created a lease without text. */
void process_begin_text(struct process *p, fuse_ino_t ino);
/* Record the result of a write through the first descriptor. */
void process_wrote_text(struct process *p, const struct answer *a);
/* Check that the call `what`, which has just ended the lease, has left a file with its text. */
void process_check_saved(struct process *p, const char *what);
/* Check the result of a read.  @file_id: the descriptor's file when the call began, or 0. */
void process_check_read(struct process *p, uint64_t file_id, struct bytes text);

/* ---- lock.c, thread.c ---- */

void process_begin_locks(struct process *p);
void process_act_locks(struct process *p, bool quiet);
/* Request a lock without waiting.  Return: false if the process is busy with something else. */
bool process_try(struct process *p);
bool process_has_locks(const struct process *p);
/* Give up the locks that end when `f` is closed; all locks if it is NULL. */
void process_unlocked(struct process *p, const struct file *f);
/* Lock or unlock through the descriptor of the process's lease. */
void process_lock_lease(struct process *p);
void process_send_want(struct process *p, const struct want *want, struct kernel_call *c);
void process_take(struct process *p, const struct want *want);

/* Request an overlapping lock in a second thread, while the main thread waits for one. */
void process_start_thread(struct process *p);

/* ---- wait.c ---- */

void process_begin_wait(struct process *p);
void process_act_wait(struct process *p, bool quiet);

/* ---- reinstate.c ---- */

/* Return true if the process tends to lock its lease, and then to write its first command. */
bool process_locks_first(const struct process *p);
/* Record that such a lock has replaced the lease. */
void process_allow_reinstating(struct process *p);
/* Write the first command under that lock. */
void process_reinstate(struct process *p);
/* Return the token behind a lease's inode.  A descriptor keeps its inode when the token changes. */
uint64_t process_lease_token(const struct process *p, fuse_ino_t ino);

/* ---- name.c, file.c ---- */

/* Rename, link or unlink the file at the process's path, which any process may hold or await. */
void process_change_name(struct process *p);

void process_begin_file(struct process *p);
void process_act_file(struct process *p, bool quiet);
/* Write, read or change the attributes of the first open file. */
void process_write(struct process *p);
void process_write_long(struct process *p);
void process_read(struct process *p);
void process_set_attributes(struct process *p);

#endif
