/* The flock and fcntl locks of a mount, and the requests for them. */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_STATE_H
#define HOLDFAST_FS_LOCKS_FLOCK_STATE_H

#include <bsd/sys/queue.h>
#include <stdint.h>
#include <uv.h>

LIST_HEAD(lock_owner_list, lock_owner);

struct flock_state {
    struct lock_file *lock_files;           /* uthash: the files and names that have locks. */
    struct lock_owner *lock_owners_by_text; /* uthash: lock owners, by owner string. */
    struct owner_index *owner_index;        /* Attached lock owners, by process. */
    struct lock_owner_list lost_owners;     /* Attached lock owners that are `lost`. */
    uint64_t n_held[2]; /* Owners that hold a lock in the cluster, by enum lock_owner_kind. */
    struct lock_release *releases_by_text;   /* uthash: releases in flight, by owner string. */
    LIST_HEAD(, lock_request) lock_requests; /* All requests in progress. */
    struct wait_quota *wait_quotas;          /* uthash; see fs/locks/flock/wait_quota.h. */
    /* Waiters for a lock on a pinned lease that `wake_timer` will start again. */
    TAILQ_HEAD(, lock_request) woken_requests;
    uv_timer_t wake_timer;
    uv_timer_t deferred_timer; /* Starts the requests that kept_lock.c has deferred. */
    unsigned n_tree_checks;    /* Deadlock checks in flight (fs/locks/flock/tree_deadlock.h). */
    /* The leader's holder probes that wait for fs_driver.take_requests(), newest first. */
    struct pending_probe *pending_probes;
    /* Try-locks and probes whose result depends on an interrupted wait. */
    LIST_HEAD(, grant_rival) grant_rivals;
};

#endif
