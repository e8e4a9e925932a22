/* The data of a flock or fcntl request, and the changes of its state.  request.h has the diagram. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_REQUEST_STATE_H
#define HOLDFAST_FS_LOCKS_FLOCK_REQUEST_STATE_H

#include "fs/locks/flock/lock_owner.h"
#include "fs/state/fuse/fuse_request.h"

/* The parameters of a flock or fcntl request. */
struct lock_want {
    enum lock_owner_kind kind;
    enum range_mode mode; /* RANGE_NONE: unlock. */
    bool sleep;
    uint64_t start; /* flock always uses the whole range. */
    uint64_t end;
    uint32_t pid; /* 0: look up the caller's PID. */
};

enum step {
    /* Waits for the owner's interrupted requests to finish, a rename, or a kept lock's end. */
    STEP_WAIT_FOR_CANCEL,
    STEP_TRY_UPGRADE, /* Tries a non-blocking flock upgrade from shared to exclusive. */
    STEP_DROP_SHARED, /* The upgrade failed; releases the shared lock. */
    STEP_ACQUIRE,     /* Acquires the lock; a blocking request waits in the cluster's queue. */
    /* Met a conflict; retries after this mount's releases on the file complete. */
    STEP_RETRY,
    /* Was granted while the session may have expired; waits until it resumes or is known to be
     * lost. */
    STEP_SESSION,
    STEP_UNLOCK,
    /* The lock was granted after a signal interrupted the wait; waits briefly for the kernel to
     * restart the system call. */
    STEP_AWAIT_RESTART,
    STEP_UNDO, /* Rolls back a grant that the caller no longer waits for. */
};

/* An orphan is a request that is still in progress, although the kernel has its reply. */
enum orphan_state {
    ORPHAN_NO,
    /* A signal has interrupted the wait.  The request keeps its position in the cluster's queue until
     * its timer fires, in case the system call is restarted. */
    ORPHAN_IN_PLACE,
    ORPHAN_FINAL,
};

struct lock_request {
    struct fuse_request request;
    struct handle *handle;         /* Holds a reference. */
    struct lock_owner *lock_owner; /* Holds a reference. */
    struct lock_want want;
    enum step step;           /* Only lock_request_set_step() assigns it. */
    bool sent;                /* A command or query is awaiting its response. */
    enum orphan_state orphan; /* Only lock_request_set_orphan() assigns it. */
    bool retried;             /* The request was already retried after a conflict. */
    unsigned n_deadlocks;     /* How often it was retried after a deadlock. */
    bool is_deferred;         /* The end of a kept lock runs its owner's queue. */
    /* Nonzero after a conflict while the holder's RELEASE may be unread (fs.driver.take_requests). */
    uint64_t unread_goal;
    /* The owner may hold the range without the program's knowledge: through an earlier command, one
     * of the previous daemon, or a rollback that has left the range to this request. */
    bool may_hold;
    /* The cluster has granted the request, but the grant has not been reported or undone yet. */
    bool is_granted;
    bool has_downgraded; /* That grant has made an exclusive range shared, which is final. */
    bool by_name;    /* The last command addressed a name; the result identifies the locked file. */
    bool began_idle; /* The owner held nothing when the last command or query was sent. */
    bool has_waited; /* The cluster queued the last command before it granted the lock. */
    bool is_doubted; /* Another command may have moved or reduced that command's grant. */
    uint64_t doubted_token;   /* The token of a grant that grant_check.c is checking, or 0. */
    uint64_t queried_file_id; /* The file that its query addressed; 0 for a name. */
    bool ignores_lease;       /* The request has failed to replace another descriptor's lease. */
    struct lock_file *retry_file; /* STEP_RETRY: the file whose `retry` list has the request. */
    unsigned n_undo;              /* STEP_UNDO: number of commands in flight. */
    uint64_t command;             /* Identifies the command in flight, for client_cancel(). */
    struct process_id process;    /* The calling process. */
    /* The entry that counts a blocking call, or NULL. */
    struct wait_quota *wait_quota;
    /* The caller's O_EXCL lease that the lock replaces (holds a reference), or NULL. */
    struct lease *lease;
    /* The pinned lease whose other owner blocks the request (holds a reference), or NULL. */
    struct lease *awaited_lease;
    uint64_t shown_token; /* The hold that the query in lease_lock.c has found, or 0. */
    bool is_target_shown; /* That query has a response. */
    bool
        is_woken; /* `in_waiters` is in fs.flock->woken_requests instead of that lease's waiters. */
    TAILQ_ENTRY(lock_request) in_waiters;
    /* Fires at the timeout, at the next deadlock check, or when an interrupted wait must give up
     * its queue position. Its `data` is NULL until the first use. */
    uv_timer_t timer;
    uint64_t check_after_ms;              /* The interval before the next deadlock check. */
    LIST_ENTRY(lock_request) in_fs;       /* In fs.flock->lock_requests. */
    TAILQ_ENTRY(lock_request) link;       /* In the lock owner's `requests`. */
    TAILQ_ENTRY(lock_request) retry_link; /* In lock_file.retry. */
};

static inline struct fs *lock_request_fs(const struct lock_request *r)
{
    return r->lock_owner->file->fs;
}

/* Return true if a close(2) has dropped the request's lock owner, so that the request must restart
 * on a new owner. */
static inline bool lock_request_is_dropped(const struct lock_request *r)
{
    return r->lock_owner->handle == NULL;
}

/* Return true if a request through this descriptor may have ended the lease that it acquired. */
static inline bool is_converting(const struct lock_request *r)
{
    return referent_is(r->handle, REFERENT_CONVERTING);
}

static inline bool is_orphan(const struct lock_request *r)
{
    return r->orphan != ORPHAN_NO;
}

/* Change the state, and count the request in its owner's `n_orphans`. */
void lock_request_set_orphan(struct lock_request *r, enum orphan_state state);

/* Enter state `step`. Aborts if the transition is illegal. */
void lock_request_set_step(struct lock_request *r, enum step step);

/* Record the result of a successful request in its owner.  A grant links the request's descriptor. */
void lock_request_apply(const struct lock_request *r);

/* How a restored request continues. The values are stored, and must never change. */
enum saved_step {
    SAVED_STEP_ACQUIRE = 1, /* The cluster may still grant the lock. */
    SAVED_STEP_RELEASE = 2, /* The range is being released. */
    SAVED_STEP_UNDO = 3,
    SAVED_STEP_AWAIT_RESTART = 4,
};

/* Return true if the request continues although the kernel does not wait for it. Such a request
 * must be saved, because the kernel resends only pending requests to a restarted daemon. */
static inline bool lock_request_outlives(const struct lock_request *r)
{
    bool is_late_unlock = r->want.mode == RANGE_NONE && !fuse_request_waiting(&r->request);
    return is_orphan(r) || r->step == STEP_DROP_SHARED || r->doubted_token != 0 || is_late_unlock;
}

/* Abort if a request has an illegal combination of state and flags. The simulator and sanitizer
 * builds call this between events. The time is linear in the number of requests. */
void flock_check_requests(const struct fs *fs);

#endif
