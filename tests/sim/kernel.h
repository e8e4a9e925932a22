/* The simulated host of a mount.
 *
 *     device.c   the kernel's side of /dev/fuse, where calls wait for the daemon
 *     message.c  the encoding of those calls as FUSE messages
 *     libfuse.c  replacements for libfuse's functions on the daemon's side
 *     kernel.c   stubs for /proc, the inotify thread and `.holdfast` */
#ifndef HOLDFAST_SIM_KERNEL_H
#define HOLDFAST_SIM_KERNEL_H

#define FUSE_USE_VERSION 312

#include "tests/sim/site.h"

#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <linux/fuse.h>

#define CALL_NAME_BYTES   32u
#define CALL_TEXT_BYTES   64u
#define LONG_TEXT_BYTES   300u /* Too long for the note of a lease. */
#define LONG_TEXT_PADDING '.'
#define THREAD_BIT        (UINT32_C(1) << 24) /* Added to a process ID: its second thread. */

/* The result of a call. */
struct answer {
    int error; /* Positive errno.  For a non-blocking flock(2), it is the cause of the failure. */
    struct fuse_entry_param entry;
    struct fuse_file_info fi;
    struct flock lock;
    size_t size;
    void *data;                    /* Data that was read, or NULL; freed after `done`. */
    uint64_t sent_ns;              /* kernel_call.sent_ns */
    uint64_t outage_ms;            /* outage_delay_ms() at the reply. */
    bool was_immediate;            /* The daemon replied without waiting for the cluster. */
    bool was_unbound;              /* No lookup had shown a file for the inode at the reply. */
    const struct message *request; /* Valid during `done`. */
};

/* A request as the daemon reads it: the FUSE header and the arguments that it needs. */
struct message {
    struct fuse_in_header head;
    uint64_t other; /* Another inode, or the request that is interrupted. */
    char names[2][CALL_NAME_BYTES];
    char text[CALL_TEXT_BYTES];
    bool has_fi;
    struct fuse_file_info fi;
    struct flock lock;
    struct stat attr;
    int number; /* Flags, a mode, or what to set. */
    off_t off;
    size_t size;
};

enum call_state {
    CALL_QUEUED, /* It waits in the kernel for the lock of a directory. */
    CALL_LATE,   /* Not yet visible to the daemon. */
    CALL_UNREAD, /* Ready for the daemon to read. */
    CALL_READ,
    CALL_ANSWERED,
};

/* A system call or a kernel-initiated request, from its start to its return. */
struct kernel_call {
    TAILQ_ENTRY(kernel_call) link;
    struct kernel *kernel;
    enum call_state state;
    struct message message;
    /* The directories that the call locks exclusively; 0 for none.  A creation, removal or rename
     * locks its own, and any lookup but a revalidation locks its directory shared. */
    fuse_ino_t locked[2];
    bool is_revalidation;      /* A LOOKUP of a name that the kernel has cached. */
    uint64_t sent_ns, read_ns; /* The host's clock when it got those locks, and when it was read. */
    bool interrupted;          /* A signal came. */
    bool interrupt_unread;     /* The daemon has not read the INTERRUPT yet. */
    bool abandoned;            /* The caller gets no result. */
    struct answer answer;
    int cause; /* The result of a non-blocking flock(2), before the mount reports it as busy. */
    /* Called when the daemon replies with success; may be NULL. */
    void (*check)(void *arg, const struct answer *a);
    /* Called when the call returns; NULL if no caller waits. */
    void (*done)(void *arg, const struct answer *a);
    void *arg;
};

struct kernel_inode;
struct fs;
struct inflight;

/* The kernel state of one mount. */
struct kernel {
    struct site *site;
    struct fs *fs;                   /* Belongs to the current daemon. */
    struct fuse_lowlevel_ops ops;    /* The current daemon's handlers. */
    TAILQ_HEAD(, kernel_call) calls; /* In the order in which they were made. */
    struct inflight *inflight;       /* Belongs to the current daemon. */
    LIST_HEAD(, fuse_req) requests;  /* The current daemon's requests; see libfuse.c. */
    struct kernel_inode *inodes;     /* uthash of inodes that still need a FORGET. */
    struct task_table *tasks;        /* NULL without the option --jobs. */
    uint64_t last_unique;
    bool has_files; /* The mount has the option `files`. */
    bool is_down;   /* The daemon was killed, and no other one has taken its place yet. */
    void (*on_readable)(void *arg);              /* There is a message for the daemon. */
    void (*on_lock)(void *arg);                  /* A process is about to be given a lock. */
    bool (*is_alive)(void *arg, uint32_t pid);   /* A process. */
    uint32_t (*parent)(void *arg, uint32_t pid); /* Returns 0 if there is no relevant parent. */
    void *arg;
};

/* ---- device.c ---- */

/* Create a call, which one of the functions below then sends. `done` is never called
 * synchronously. */
struct kernel_call *kernel_call(struct kernel *k,
                                uint32_t pid,
                                void (*done)(void *arg, const struct answer *a),
                                void *arg);
void kernel_send(struct kernel_call *c);
/* Signal the calling process. It keeps waiting, unless it is killed before the daemon reads the
 * call. */
void kernel_interrupt(struct kernel_call *c);
void kernel_kill(struct kernel_call *c);
/* Make the delayed calls up to `unique` visible to the daemon. */
void kernel_hurry(struct kernel *k, uint64_t unique);
/* Record the result that the daemon would log for a request whose reply it translates. */
void kernel_note_cause(struct kernel *k, uint64_t unique, int error);
/* Abort the mount. No further results are delivered. */
void kernel_abort(struct kernel *k);
/* Return the kernel's lookup count of an inode. */
uint64_t kernel_lookups(const struct kernel *k, fuse_ino_t ino);
/* Return the cluster's ID of the file that lookups have shown behind a referenced inode; 0 if none. */
uint64_t *kernel_file_id(const struct kernel *k, fuse_ino_t ino);
/* Return true if the daemon has not yet replied to the RELEASE of an open file with this ID. */
bool kernel_is_releasing(const struct kernel *k, uint64_t lock_owner);
void kernel_visit_inodes(const struct kernel *k,
                         void (*visit)(void *arg, uint64_t ino, uint64_t n_lookups),
                         void *arg);

/* The descriptor of the simulated /dev/fuse. */
#define DEVICE_FD (1 << 29)

/* ---- message.c: as in fs/calls/ops/ops.h ---- */

void call_init(struct kernel_call *c);
void call_lookup(struct kernel_call *c, fuse_ino_t parent, const char *name);
void call_forget(struct kernel_call *c, fuse_ino_t ino);
void call_create(struct kernel_call *c,
                 fuse_ino_t parent,
                 const char *name,
                 mode_t mode,
                 const struct fuse_file_info *fi);
void call_open(struct kernel_call *c, fuse_ino_t ino, const struct fuse_file_info *fi);
void call_flush(struct kernel_call *c, fuse_ino_t ino, const struct fuse_file_info *fi);
void call_release(struct kernel_call *c, fuse_ino_t ino, const struct fuse_file_info *fi);
void call_fsync(struct kernel_call *c, fuse_ino_t ino, const struct fuse_file_info *fi);
void call_read(
    struct kernel_call *c, fuse_ino_t ino, size_t size, off_t off, const struct fuse_file_info *fi);
void call_write(struct kernel_call *c,
                fuse_ino_t ino,
                const char *text,
                off_t off,
                const struct fuse_file_info *fi);
/* Write a line of LONG_TEXT_BYTES that begins with `text`. */
void call_write_long(struct kernel_call *c,
                     fuse_ino_t ino,
                     const char *text,
                     off_t off,
                     const struct fuse_file_info *fi);
void call_symlink(struct kernel_call *c, fuse_ino_t parent, const char *name, const char *target);
void call_unlink(struct kernel_call *c, fuse_ino_t parent, const char *name);
void call_rmdir(struct kernel_call *c, fuse_ino_t parent, const char *name);
void call_mkdir(struct kernel_call *c, fuse_ino_t parent, const char *name, mode_t mode);
void call_link(struct kernel_call *c, fuse_ino_t ino, fuse_ino_t parent, const char *name);
void call_rename(struct kernel_call *c,
                 fuse_ino_t parent,
                 const char *name,
                 fuse_ino_t new_parent,
                 const char *to);
void call_setattr(struct kernel_call *c,
                  fuse_ino_t ino,
                  const struct stat *attr,
                  int to_set,
                  const struct fuse_file_info *fi);
void call_flock(struct kernel_call *c, fuse_ino_t ino, const struct fuse_file_info *fi, int op);
void call_setlk(struct kernel_call *c,
                fuse_ino_t ino,
                const struct fuse_file_info *fi,
                const struct flock *lock,
                bool sleep);
void call_getlk(struct kernel_call *c,
                fuse_ino_t ino,
                const struct fuse_file_info *fi,
                const struct flock *lock);

/* Copy the `m->size` bytes that a WRITE carries. */
void message_copy_text(const struct message *m, char *out);
/* Dispatch a message to its file system operation. */
void message_process(const struct fuse_lowlevel_ops *ops, fuse_req_t r, struct message *m);

/* ---- libfuse.c ---- */

/* Process one message in the daemon. */
void libfuse_process(struct kernel *k, const struct message *m);
/* Free the daemon's state, including requests without a reply. */
void libfuse_free(struct kernel *k);

/* Fail if a mount does `what` while a loss is still queued, so that its job has had no signal. */
void device_check_losses(const struct site *s, const char *what);

/* ---- kernel.c ---- */

/* The descriptor of a process, readable once it has ended. */
int kernel_pidfd(uint32_t pid);

#endif
