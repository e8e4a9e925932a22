/* The state of the connection to the kernel, and of the requests in progress. */
#ifndef HOLDFAST_FS_STATE_FUSE_STATE_H
#define HOLDFAST_FS_STATE_FUSE_STATE_H

#include "fs/state/fuse/fuse_stats.h"
#include "fs/state/fuse/lookup_repeat.h"
#include "fs/state/fuse/outbox.h"
#include "fs/state/fuse/timed_out_walk.h"

/* Fields of the FUSE request being processed that libfuse does not pass to the handlers. */
struct current_request {
    uint64_t unique;      /* The kernel's request ID. */
    uint64_t poll_number; /* For POLL: the kernel's number for the polled file. */
    uint64_t unclaimed;   /* The ID until a handler claims it (request_id.h); otherwise 0. */
    bool is_retry;        /* The kernel has probably repeated the system call after ESTALE. */
    /* What the request `unique` keeps when another operation continues it
     * (fuse_request_hand_over()). */
    struct {
        uint64_t unique, until_mono_ns;
    } handed_over;
};

/* A LOOKUP that was answered from memory (fs/report/cache/own_lookup.h). */
struct unconfirmed_lookup {
    uint32_t thread; /* 0: the slot is empty. */
    /* The thread has had ESTALE, so the kernel does not retry its system call again. */
    bool is_retry;
    uint64_t inode;    /* Node number; 0 if `is_retry` is set. */
    uint64_t since_ms; /* Loop time. */
};
#define FS_UNCONFIRMED_LOOKUPS 1024u

struct fuse_state {
    struct fuse_session *session; /* libfuse's session, while mounted. */
    bool has_device;              /* False before mounting, and in the simulator. */
    int fd;                       /* /dev/fuse while mounted; -1 after unmount. */
    bool locks_stay_local;        /* The kernel does not forward flock or fcntl requests. */
    struct outbox outbox;
    struct current_request current;
    /* The highest ID of a FUSE request so far, and of one that was replayed after a restart. */
    uint64_t newest_unique, replayed_unique;
    struct request_id *request_ids;            /* uthash; see fs/state/fuse/request_id.h. */
    struct request_progress *request_progress; /* uthash; see fs/state/fuse/request_progress.h. */
    struct user_call *user_calls;              /* uthash; see fs/state/fuse/user_calls.h. */
    struct fuse_stats stats;
    struct lookup_repeat lookup_repeat;
    struct timed_out_walks timed_out_walks;
    struct unconfirmed_lookup unconfirmed[FS_UNCONFIRMED_LOOKUPS]; /* Indexed by thread ID. */
};

#endif
