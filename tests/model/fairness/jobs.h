/* Random jobs that run to completion on a local disk, where only holders block a request.
 *
 * A job acquires up to JOB_DEPTH_MAX requests one inside the other and releases them in reverse.
 * All bytes of all locks are in one global order.  An inner request either comes after everything
 * that the job holds, or repeats a shared request, so waits for holders cannot form a cycle. */
#ifndef HOLDFAST_TESTS_MODEL_FAIRNESS_JOBS_H
#define HOLDFAST_TESTS_MODEL_FAIRNESS_JOBS_H

#include "raftstore/base/random.h"
#include "raftstore/lock/lock.h"

#define JOB_DEPTH_MAX 3
#define JOB_PATHS_MAX 3

struct request {
    const char *paths[JOB_PATHS_MAX];
    unsigned n_paths;
    enum lock_mode mode;
    enum lock_kind kind;
    uint32_t limit;
    uint64_t start, end;
    bool is_pool;
    unsigned count;   /* As in lock_command. */
    bool is_retried;  /* A pool request that is sent again through another session. */
    bool polls;       /* The process repeats a non-blocking request instead of waiting. */
    uint64_t work_ms; /* From the grant to the next request or to the first release. */
};

struct job {
    struct request requests[JOB_DEPTH_MAX];
    unsigned depth;
};

/* Any job.  @work_ms: the longest time between two of its steps. */
struct job job_random(struct random *random, uint64_t work_ms);

/* What the holders of a stream acquire, and the request that has to get through the stream. */
enum stream {
    STREAM_READERS,  /* Shared locks, against a writer. */
    STREAM_RANGES,   /* Exclusive byte ranges, against a writer of the whole file. */
    STREAM_SLOTS,    /* Slots of a semaphore, against a writer. */
    STREAM_IN_TREE,  /* Any locks, against a tree lock. */
    STREAM_OF_TREES, /* Shared tree locks, against a writer in the tree. */
    STREAM_ONE_OF_3, /* One of three locks, against a request for all of them. */
    STREAMS
};

/* A job of one request that holds its lock for at most `hold_ms`. */
struct job job_of_stream(struct random *random, enum stream stream, uint64_t hold_ms);
struct job job_against_stream(struct random *random, enum stream stream, uint64_t hold_ms);

/* A job that holds `count` of three locks, or one if `count` is 0, for at most `hold_ms`. */
struct job job_of_pool(struct random *random, unsigned count, uint64_t hold_ms);

/* Let most of the job's pool requests need several locks. */
void job_add_counts(struct random *random, struct job *job);

/* A shared lock inside a shared lock on the path of STREAM_READERS.  Each takes up to `work_ms`. */
struct job job_nested_reader(struct random *random, uint64_t work_ms);

#endif
