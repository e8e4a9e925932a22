/* The parts of the requests for locks; for locking*.c only.
 *
 *     request.c          beginning, and what the session brings about: see there for the events
 *     acquire.c  the steps of a request
 *     interrupt_timeout.c   its end, time-outs, interrupts, and what outlives its answer
 *     release.c  what is given back
 *     holder_probe.c  what is said to the cluster when it asks for a lock
 *     request_record.c    what another daemon must know of them, and how it goes on */
#ifndef HOLDFAST_FS_FLOCK_REQUEST_INTERNAL_H
#define HOLDFAST_FS_FLOCK_REQUEST_INTERNAL_H

#include "fs/flock/request.h"
#include "holdfast.pb-c.h"

enum step {
    STEP_LINE,    /* Waits for orphans of its locker. */
    STEP_TRY,     /* flock, from shared to exclusive at once. */
    STEP_YIELD,   /* It could not; gives up what it had. */
    STEP_ASK,     /* Acquires, and waits in the cluster's queue if it may. */
    STEP_RETRY,   /* Refused, but a release of our own was on its way. */
    STEP_SESSION, /* Granted, but whether the session lives is in doubt. */
    STEP_UNLOCK,
    STEP_KEPT, /* An orphan in its place that was granted. */
    STEP_UNDO, /* Gives back what an orphan was granted. */
};

struct lock_request {
    struct fuse_request request;
    struct handle *handle; /* With a reference. */
    struct locker *locker; /* Likewise. */
    struct lock_want want;
    enum step step;
    bool sent;     /* A command is awaiting its response. */
    bool orphan;   /* The kernel has its answer. */
    bool in_place; /* ORPHAN: `timer` runs, nothing is canceled yet. */
    bool restart;  /* Its locker was closed under it. */
    bool retried;  /* It was in RETRY once. */
    bool by_name;  /* Its last command named no file, and the result tells which one it locked. */
    uint64_t doubted_file_id;     /* The file of a grant that was released: see may_have_moved(). */
    struct lock_file *retry_file; /* RETRY: in whose list it is. */
    unsigned n_undo;              /* UNDO: pending commands. */
    uint64_t command;             /* For client_cancel(). */
    struct process_id process;    /* Who asks. */
    struct lease *lease;          /* That gives way to the lock, with a reference; NULL: none. */
    bool has_timer;
    uv_timer_t timer;        /* The timeout, the next deadlock check, or the end of IN_PLACE. */
    uint64_t check_after_ms; /* The interval before the next deadlock check. */
    LIST_ENTRY(lock_request) in_fs;       /* Of fs.lock_requests. */
    TAILQ_ENTRY(lock_request) link;       /* Of locker.requests. */
    TAILQ_ENTRY(lock_request) retry_link; /* Of lock_file.retry. */
};

struct fs *lock_request_fs(const struct lock_request *r);

/* ---- request.c ---- */

/* Its locker was closed under it (fcntl: by another thread): the request is a new locker's. */
void lock_request_start_anew(struct lock_request *r);

/* ---- acquire.c ---- */

/* A zeroed one, in the mount's list; lock_request_finish() frees it. */
struct lock_request *lock_request_new(struct fs *fs);

/* One more of this locker's; with a reference. */
void lock_request_join(struct lock_request *r, struct locker *l);

/* The locker is free to ask. */
void lock_request_begin(struct lock_request *r);

/* Who would sit waiting. */
uint64_t lock_request_agent(const struct lock_request *r);

/* Send what this step asks for. */
void lock_request_ask(struct lock_request *r, enum step step);

/* The same with a command of the caller's.  Return: false: it could not be, and the request is over. */
bool lock_request_send(struct lock_request *r, enum step step, const Hf__Command *command);

/* The lock is there. */
void lock_request_granted(struct lock_request *r);

/* Give back what the program was not told it has; what it had before it keeps. */
void lock_request_undo(struct lock_request *r);

/* ---- interrupt_timeout.c ---- */

/* Over, with an errno (0: success); an orphan has had its answer. */
void lock_request_finish(struct lock_request *r, int error);

/* Was a command given for one of its requests? */
bool locking_is_asking(const struct locker *l);

/* Not while there are orphans; nor while its file is getting another name, unless it has asked by the old one before:
 * else nobody knows by which name to ask. */
bool locking_may_begin(const struct locker *l);

/* Whoever waited for that goes on, if he may. */
void locking_run_line(struct locker *l);

/* Its time-out, or the end of its place. */
void lock_request_set_timer(struct lock_request *r, uint64_t ms);

/* Start checking a blocking request for a deadlock with the caller's own tree lock. */
void lock_request_watch_tree(struct lock_request *r);

/* EINTR was answered. */
void lock_request_interrupted(struct fuse_request *request);

/* An orphan loses its place.  May free it. */
void lock_request_cancel_orphan(struct lock_request *r);

/* Does the same call come again, in whose place an orphan stands?  It takes the new request.
 *
 * @thread: that calls; another one's call is another wait. */
struct lock_request *
lock_request_find_place(struct locker *l, const struct lock_want *want, pid_t thread);
void lock_request_resume(struct lock_request *r, fuse_req_t req, struct handle *h);

/* ---- release.c ---- */

/* A command of this locker's on its path.
 *
 * @path: what it refers to. */
void lock_command_fill(Hf__Command *command,
                       ProtobufCBinaryData *path,
                       const struct locker *l,
                       uint32_t op,
                       uint64_t start,
                       uint64_t end);

/* Return: 0: `cb` comes; a positive errno. */
int lock_command_send(struct fs *fs,
                      const Hf__Command *command,
                      client_result_cb cb,
                      void *arg,
                      uint64_t *ret_handle);

/* The same for what is given back: a release, or less than was held.  Never refused for load. */
int lock_command_give_back(struct fs *fs,
                           const Hf__Command *command,
                           client_result_cb cb,
                           void *arg);

/* A release that nobody waits for. */
void locking_send_release(const struct locker *l, uint64_t start, uint64_t end);

/* It leans no more, and what it leaned on may hold less now. */
void locking_unlean(struct locker *l);

/* ---- request_record.c ---- */

/* Does it go on though the kernel does not wait for it?  Another daemon, which is asked again for whatever
 * the kernel waits for, must hear of it otherwise. */
bool lock_request_outlives(const struct lock_request *r);

/* Had the daemon before this one begun with it?  Then it does not wait for orphans, which came later. */
bool lock_request_was_begun(const struct lock_request *r);

#endif
