#include "tests/model/fairness/jobs.h"

#define LOCKS          6u
#define LOCKS_PER_TREE 3u
#define BYTES          4u /* Bytes per lock.  A position is `lock * BYTES + byte`. */

static const char *const locks[LOCKS] = {"a/0", "a/1", "a/2", "b/3", "b/4", "b/5"};
static const char *const trees[] = {"a/.holdfast", "b/.holdfast"};
static const char root_tree[] = ".holdfast";

static unsigned below(struct random *random, unsigned bound)
{
    return (unsigned)random_below(random, bound);
}

static bool chance(struct random *random, unsigned percent)
{
    return below(random, 100) < percent;
}

static struct request whole(const char *path, enum lock_mode mode)
{
    return (struct request){
        .paths = {path},
        .n_paths = 1,
        .mode = mode,
        .kind = LOCK_KIND_FLOCK,
        .end = LOCK_RANGE_END,
    };
}

static void set_range(struct request *r, unsigned start, unsigned end)
{
    r->kind = LOCK_KIND_OFD;
    r->start = start;
    r->end = end;
}

/* Return: the last lock that was added. */
static unsigned add_paths(struct request *r, unsigned lock, unsigned n_paths)
{
    r->kind = LOCK_KIND_API;
    while (r->n_paths < n_paths && lock + 1 < LOCKS)
        r->paths[r->n_paths++] = locks[++lock];
    return lock;
}

/* A request for positions from `*io_next` on, which is advanced past them. */
static struct request request_in_order(struct random *random, unsigned *io_next)
{
    unsigned position = *io_next + below(random, LOCKS * BYTES - *io_next) / 2;
    unsigned lock = position / BYTES, tree = lock / LOCKS_PER_TREE, choice = below(random, 100);
    struct request r = whole(locks[lock], chance(random, 55) ? LOCK_SHARED : LOCK_EXCLUSIVE);
    if (choice < 15 || lock * BYTES < *io_next) {
        unsigned start = position % BYTES, end = start + below(random, BYTES - start);
        set_range(&r, start, end);
        *io_next = lock * BYTES + end + 1;
        return r;
    }
    if (choice < 18 && *io_next == 0) {
        r.paths[0] = root_tree;
        lock = LOCKS - 1;
    } else if (choice < 33 && tree * LOCKS_PER_TREE * BYTES >= *io_next) {
        r.paths[0] = trees[tree];
        lock = (tree + 1) * LOCKS_PER_TREE - 1;
    } else if (choice < 55) {
        lock = add_paths(&r, lock, 2 + below(random, JOB_PATHS_MAX - 1));
        r.is_pool = chance(random, 50);
        r.is_retried = r.is_pool && chance(random, 50);
    }
    if (r.paths[0][0] != '.' && r.paths[0][2] != '.' && chance(random, 20)) { /* Not a tree. */
        r.mode = LOCK_EXCLUSIVE;
        r.limit = 1 + below(random, 3);
    }
    *io_next = (lock + 1) * BYTES;
    return r;
}

struct job job_random(struct random *random, uint64_t work_ms)
{
    struct job job = {0};
    unsigned depth = 1 + below(random, JOB_DEPTH_MAX), next = 0;
    for (; job.depth < depth; job.depth++) {
        struct request *r = &job.requests[job.depth];
        if (job.depth > 0 && r[-1].mode == LOCK_SHARED && !r[-1].is_pool && chance(random, 50))
            *r = r[-1];
        else if (next < LOCKS * BYTES)
            *r = request_in_order(random, &next);
        else
            break;
        r->polls = chance(random, 15);
        r->work_ms = random_below(random, work_ms + 1);
    }
    return job;
}

static struct job single(struct random *random, struct request r, uint64_t hold_ms)
{
    r.work_ms = hold_ms - random_below(random, hold_ms / 2);
    return (struct job){.requests = {r}, .depth = 1};
}

struct job job_of_stream(struct random *random, enum stream stream, uint64_t hold_ms)
{
    struct request r = whole(locks[0], LOCK_SHARED);
    unsigned byte = below(random, 4 * BYTES);
    if (stream == STREAM_RANGES) {
        r.mode = LOCK_EXCLUSIVE;
        set_range(&r, byte, byte);
    } else if (stream == STREAM_SLOTS) {
        r.mode = LOCK_EXCLUSIVE;
        r.limit = 3;
    } else if (stream == STREAM_OF_TREES) {
        r.paths[0] = chance(random, 50) ? trees[0] : root_tree;
    } else if (stream != STREAM_READERS) {
        r.paths[0] = locks[below(random, LOCKS_PER_TREE)];
        r.mode = chance(random, 70) ? LOCK_SHARED : LOCK_EXCLUSIVE;
    }
    return single(random, r, hold_ms);
}

struct job job_against_stream(struct random *random, enum stream stream, uint64_t hold_ms)
{
    struct request r = whole(locks[0], LOCK_EXCLUSIVE);
    if (stream == STREAM_IN_TREE)
        r.paths[0] = chance(random, 70) ? trees[0] : root_tree;
    else if (stream == STREAM_ONE_OF_3)
        (void)add_paths(&r, 0, LOCKS_PER_TREE);
    return single(random, r, hold_ms);
}

struct job job_of_pool(struct random *random, unsigned count, uint64_t hold_ms)
{
    struct request r = whole(locks[0], LOCK_EXCLUSIVE);
    (void)add_paths(&r, 0, LOCKS_PER_TREE);
    r.is_pool = true;
    r.count = count;
    return single(random, r, hold_ms);
}

void job_add_counts(struct random *random, struct job *job)
{
    for (struct request *r = job->requests; r < job->requests + job->depth; r++) {
        if (r->is_pool && r->n_paths > 1 && chance(random, 80))
            r->count = chance(random, 80) ? 2 : r->n_paths;
    }
}

struct job job_nested_reader(struct random *random, uint64_t work_ms)
{
    struct job job = {.depth = 2};
    for (unsigned i = 0; i < job.depth; i++) {
        job.requests[i] = whole(locks[0], LOCK_SHARED);
        job.requests[i].work_ms = random_below(random, work_ms + 1);
    }
    return job;
}
