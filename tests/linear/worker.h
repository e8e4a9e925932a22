/* A client of a mount that records its operations in the format of history.py.
 *
 * Each process is one client, identified by the pid that a lock's report shows.  It uses one
 * locking idiom and holds one lock at a time.  It relies on a lease until a local deadline, counted
 * from before the call (docs/internals/design.md#time). */
#ifndef HOLDFAST_TESTS_LINEAR_WORKER_H
#define HOLDFAST_TESTS_LINEAR_WORKER_H

#include "raftstore/base/random.h"

#include <stdint.h>

#define MS       UINT64_C(1000000)
#define PATH_LEN 512u

struct worker;

/* A lock that the worker holds or requests. */
struct hold {
    char path[PATH_LEN]; /* Relative to the mount's root, the working directory. */
    int fd;              /* -1: none. */
    unsigned n;          /* Number of the acquire. */
    uint64_t token;      /* 0 = not known. */
    uint64_t sent_ns;    /* When the acquire, or the newest renewal that succeeded, was sent. */
    bool shared;
    bool is_pinned;           /* `renew` has been written to the lease. */
    unsigned lo, hi;          /* fcntl: the range. */
    char temporary[PATH_LEN]; /* link: the file that it is linked from; "" = none. */
};

/* A locking idiom.  Each function performs one operation of the history and returns 0 or an errno
 * (ECANCELED if no request was sent).  `acquire` stores in the hold what the others need. */
struct style {
    const char *name;
    const char *locks_of; /* Optional: the style for whose locks this one competes. */
    bool lease;           /* The lock has a TTL and can be renewed. */
    bool is_lock_file;    /* The mount renews that lease for as long as the worker lives. */
    bool can_wait;        /* Its acquire can wait in the queue. */
    int (*acquire)(struct worker *w, struct hold *h, bool wait);
    void (*token)(struct worker *w, struct hold *h); /* Find out h->token; optional. */
    int (*renew)(struct worker *w, struct hold *h);  /* NULL if no renewal is needed. */
    int (*check)(struct worker *w, struct hold *h);  /* Verify the hold; optional. */
    int (*release)(struct worker *w, struct hold *h);
    /* Optional: open a file before the acquire, and set h->path.  Return: false to skip a turn. */
    bool (*open)(struct worker *w, struct hold *h);
    void (*while_held)(struct worker *w); /* Optional: work that must not affect the hold. */
};

struct worker {
    const struct style *style;
    char name[24];       /* p and the process id. */
    char at[64];         /* " at=MOUNT": the mount that resolves its names. */
    const char *history; /* The name of the directory of its log. */
    uint64_t ttl_ns;
    unsigned n_locks;
    unsigned n; /* Operations so far. */
    struct random random;
    int log;
    uint64_t flock_errors; /* A hash of the counters that try_flock.c has last read. */
    bool dead;             /* The mount is gone. */
};

/* All styles; the last one has no name. */
extern const struct style styles[];

uint64_t worker_now_ns(void);
void worker_pause_ms(struct worker *w, uint64_t min, uint64_t max);

/* Record an operation's invocation and its response in the history.
 *
 * @more, @keys: "" or begin with a blank; keys are those of a success.
 * Return: the operation's number. */
unsigned worker_invoke(struct worker *w, const char *kind, const char *lock, const char *more);
void worker_answer(struct worker *w, unsigned n, int error, const char *keys);

/* small_files.c: one operation on a small file, or two. */
void small_files_cycle(struct worker *w);

/* try_flock.c: call flock(2).  Return: 0 or an errno, which is EAGAIN only for a busy lock. */
int worker_flock(struct worker *w, const struct hold *h, bool wait);

/* changing_names.c: the style "inode". */
bool changing_names_open(struct worker *w, struct hold *h);
int changing_names_acquire(struct worker *w, struct hold *h, bool wait);
int changing_names_check(struct worker *w, struct hold *h);
void changing_names_change(struct worker *w);

/* Read a lock's state through its descriptor and record it in the history.
 *
 * @ret_token: NULL, or set to the token of the one hold that is this process's (0 = none).
 * Return: 0 or an errno. */
int worker_read(struct worker *w, const char *lock, int fd, uint64_t *ret_token);

#endif
