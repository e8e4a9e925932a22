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

#define CALL_NAME_BYTES 16u
#define CALL_TEXT_BYTES 64u
#define THREAD_BIT      (UINT32_C(1) << 24) /* Added to a process ID: its second thread. */

/* What comes of a call. */
struct answer {
    int error; /* Positive errno. */
    struct fuse_entry_param entry;
    struct fuse_file_info fi;
    struct flock lock;
    size_t size;
    void *data;         /* That was read; goes after `done`.  NULL = none. */
    uint64_t sent_ns;   /* kernel_call.sent_ns */
    bool was_immediate; /* The daemon replied without waiting for the cluster. */
};

/* A call as the daemon reads it: the kernel's head, and what it needs of the rest. */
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
    CALL_LATE,   /* The daemon has not looked yet. */
    CALL_UNREAD, /* It is to be read. */
    CALL_READ,
    CALL_ANSWERED,
};

/* A system call, or what the kernel wants for itself, from its beginning to its return. */
struct kernel_call {
    TAILQ_ENTRY(kernel_call) link;
    struct kernel *kernel;
    enum call_state state;
    struct message message;
    /* The directories that the call locks exclusively; 0 for none.  A creation, removal or rename
     * locks its own, and any lookup locks its directory shared. */
    fuse_ino_t locked[2];
    uint64_t sent_ns, read_ns; /* The host's clock when it got those locks, and when it was read. */
    bool interrupted;          /* A signal came. */
    bool interrupt_unread;     /* The daemon has not read the INTERRUPT yet. */
    bool abandoned;            /* The caller gets no result. */
    struct answer answer;
    /* The moment that the daemon says yes; NULL: nothing is to be looked at. */
    void (*check)(void *arg, const struct answer *a);
    /* When it returns; NULL: nobody waits. */
    void (*done)(void *arg, const struct answer *a);
    void *arg;
};

struct kernel_inode;
struct fs;
struct inflight;

/* One mount's. */
struct kernel {
    struct site *site;
    struct fs *fs;                   /* Of the daemon at hand. */
    TAILQ_HEAD(, kernel_call) calls; /* In the order in which they were made. */
    struct inflight *inflight;       /* Likewise. */
    LIST_HEAD(, fuse_req) requests;  /* Likewise: libfuse.c. */
    struct kernel_inode *inodes;     /* uthash: those that it has to forget. */
    uint64_t last_unique;
    bool is_down; /* The daemon was killed, and no other one has taken its place yet. */
    void (*on_readable)(void *arg);              /* There is a message for the daemon. */
    void (*on_lock)(void *arg);                  /* A process is about to be given a lock. */
    bool (*is_alive)(void *arg, uint32_t pid);   /* A process. */
    uint32_t (*parent)(void *arg, uint32_t pid); /* 0: it has none that counts. */
    void *arg;
};

/* ---- device.c ---- */

/* To be made by one of the functions below.  `done` comes from the world, never from inside. */
struct kernel_call *kernel_call(struct kernel *k,
                                uint32_t pid,
                                void (*done)(void *arg, const struct answer *a),
                                void *arg);
void kernel_send(struct kernel_call *c);
/* A signal for the process that waits.  It waits on, but for a SIGKILL while nobody has read the call. */
void kernel_interrupt(struct kernel_call *c);
void kernel_kill(struct kernel_call *c);
/* From now on the daemon finds what came late, up to this number. */
void kernel_hurry(struct kernel *k, uint64_t unique);
/* The mount is gone: nobody is told anything more. */
void kernel_abort(struct kernel *k);
/* So often it has been told of an inode, and has not forgotten it. */
uint64_t kernel_lookups(const struct kernel *k, fuse_ino_t ino);
/* Return the cluster's ID of the file that lookups have shown behind a referenced inode; 0 if none. */
uint64_t *kernel_file_id(const struct kernel *k, fuse_ino_t ino);
/* Return true if the daemon has not yet replied to the RELEASE of an open file with this ID. */
bool kernel_is_releasing(const struct kernel *k, uint64_t lock_owner);
void kernel_visit_inodes(const struct kernel *k,
                         void (*visit)(void *arg, uint64_t ino, uint64_t n_lookups),
                         void *arg);

/* /dev/fuse, as read(2) and write(2) find it. */
#define DEVICE_FD (1 << 29)

/* ---- message.c: as in fs/ops/ops.h ---- */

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

/* Hand it to the operation that it is for. */
void message_process(fuse_req_t r, struct message *m);

/* ---- libfuse.c ---- */

/* The daemon deals with one message. */
void libfuse_process(struct kernel *k, const struct message *m);
/* The daemon ends, whatever it has not answered. */
void libfuse_free(struct kernel *k);

/* ---- kernel.c ---- */

/* The descriptor of a process, readable once it has ended. */
int kernel_pidfd(uint32_t pid);

#endif
