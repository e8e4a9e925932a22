/* Seeded random test of queueing in the lock table.
 *
 *     model_fairness FIRST_SEED LAST_SEED
 *
 * With an odd seed, processes run random jobs (jobs.h), all of which must complete.  With an even
 * seed, a stream of overlapping holders continues until one or two other processes have completed
 * their jobs.  With every 16th seed, readers repeat a nested shared lock while a writer waits, and
 * must not take much longer than without the writer.  Every command is checked by the oracle
 * (oracle.h) and on three replicas.  A run of a single seed prints every effect.
 *
 * Every third seed runs at LOCK_LEVEL_FAIRNESS, and the others at LOCK_LEVEL_PRECONDITIONS.  Every
 * fifth runs at LOCK_LEVEL_LIVENESS instead, with requests for several locks of a pool. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "raftstore/base/buf.h"
#include "tests/model/fairness/jobs.h"
#include "tests/model/fairness/oracle.h"
#include "tests/model/replicas.h"

#define NS_PER_MS     UINT64_C(1000000)
#define PROCESSES_MAX 8
#define COMMANDS_MAX  100000 /* Far more than any run needs. */
#define NESTED_JOBS   100
#define NEVER         LOCK_DEADLINE_NEVER

struct session {
    uint64_t id, seq;
};

/* The owner of one request, and the holds that it has been granted. */
struct owner {
    char name[16];
    uint64_t tokens[JOB_PATHS_MAX];
    unsigned n_tokens;
};

struct process {
    struct session sessions[2]; /* The second one sends the retries of pool requests. */
    struct job job;
    struct owner owners[JOB_DEPTH_MAX];
    unsigned n_acquired, n_jobs_left;
    unsigned n_sent; /* Attempts for the current request. */
    bool is_in_stream, is_releasing;
    uint64_t wake_ns; /* NEVER while the process is blocked, and after it has exited. */
};

struct run {
    struct random random;
    struct replicas replicas;
    struct fairness *oracle;
    struct process processes[PROCESSES_MAX];
    unsigned n_processes, n_running; /* The latter excludes the stream. */
    bool has_stream, has_nested_readers, has_counts, trace;
    enum stream stream;
    uint64_t work_ms, now_ns, index, n_owners;
    const char *failure;
};

static void sleep_ms(const struct run *r, struct process *p, uint64_t ms)
{
    p->wake_ns = r->now_ns + ms * NS_PER_MS;
}

static void receive_token(const struct run *r, struct process *p, uint64_t token)
{
    const struct request *q = &p->job.requests[p->n_acquired];
    struct owner *o = &p->owners[p->n_acquired];
    o->tokens[o->n_tokens++] = token;
    if (o->n_tokens < (q->count != 0 ? q->count : q->is_pool ? 1 : q->n_paths))
        return;
    p->n_sent = 0;
    p->is_releasing = ++p->n_acquired == p->job.depth;
    sleep_ms(r, p, q->work_ms);
}

/* A process listens only to the session that sends the last attempt of its request. */
static void wake_waiter(struct run *r, const struct lock_effect *e)
{
    for (struct process *p = r->processes; p < r->processes + r->n_processes; p++) {
        if (p->n_sent > 0 &&
            e->session_id == p->sessions[p->job.requests[p->n_acquired].is_retried].id)
            receive_token(r, p, e->token);
    }
}

static void print_effect(const struct run *r, const struct lock_effect *e)
{
    printf("%.3f effect=%d %.*s owner=%.*s session=%" PRIu64 " mode=%d limit=%u [%" PRIu64
           ",%" PRId64 "] token=%" PRIu64 "\n",
           (double)r->now_ns / 1e9, e->type, (int)e->path.size, (const char *)e->path.data,
           (int)e->owner.size, (const char *)e->owner.data, e->session_id, e->mode, e->limit,
           e->start, (int64_t)e->end, e->token);
}

/* @s: NULL for a command that needs no session. */
static struct lock_result submit(struct run *r, struct session *s, struct lock_command *c)
{
    struct lock_effects effects;
    c->stamp_ns = r->now_ns;
    if (s != NULL) {
        c->session_id = s->id;
        c->ack_seq = s->seq;
        c->seq = ++s->seq;
    }
    const char *why = replicas_step(&r->replicas, ++r->index, c, &effects);
    if (why == NULL && r->failure == NULL) /* Another call would overwrite its description. */
        why = fairness_check(r->oracle, c, &effects);
    enum lock_code code = effects.result.code;
    if (why == NULL && code != LOCK_OK && code != LOCK_QUEUED && code != LOCK_CONFLICT)
        why = code == LOCK_DEADLOCK ? "a sound job was refused as a deadlock" : "a command failed";
    r->failure = r->failure != NULL ? r->failure : why;
    for (size_t i = 0; i < effects.n; i++) {
        if (r->trace)
            print_effect(r, &effects.list[i]);
        if (effects.list[i].type == LOCK_EFFECT_GRANTED && effects.list[i].waited)
            wake_waiter(r, &effects.list[i]);
    }
    return effects.result;
}

static void acquire(struct run *r, struct process *p)
{
    const struct request *q = &p->job.requests[p->n_acquired];
    struct owner *o = &p->owners[p->n_acquired];
    bool is_retry = q->is_retried && p->n_sent > 0;
    if (p->n_sent++ == 0)
        (void)snprintf(o->name, sizeof o->name, "o%u", (unsigned)++r->n_owners);
    struct lock_command c = {
        .op = LOCK_OP_ACQUIRE,
        .flags = LOCK_F_PARENTS | (q->is_pool ? LOCK_F_ANY : 0),
        .n_paths = q->n_paths,
        .count = q->count,
        .owner = bytes_str(o->name),
        .mode = q->mode,
        .kind = q->kind,
        .limit = q->limit,
        .start = q->start,
        .end = q->end,
        .wait_ms = q->polls ? 0 : LOCK_WAIT_FOREVER,
        .agent = q->is_pool ? 0 : 1,
    };
    for (unsigned i = 0; i < q->n_paths; i++)
        c.paths[i] = bytes_str(q->paths[is_retry ? q->n_paths - 1 - i : i]);
    p->wake_ns = NEVER;
    if (q->polls || (q->is_retried && !is_retry)) /* The backoff keeps long runs short. */
        sleep_ms(r, p, 1 + random_below(&r->random, (100 + r->work_ms / 4) * p->n_sent));
    struct lock_result result = submit(r, &p->sessions[is_retry], &c);
    if (result.code != LOCK_OK || is_retry != q->is_retried)
        return;
    for (unsigned i = 0; i < result.n_tokens; i++) {
        if (result.tokens[i] != 0)
            receive_token(r, p, result.tokens[i]);
    }
    for (unsigned i = 0; q->count == 0 && i < (q->is_pool ? 1 : q->n_paths); i++)
        receive_token(r, p, result.token + i);
}

static void begin_job(struct run *r, struct process *p)
{
    p->is_releasing = false;
    if (r->has_nested_readers && p != r->processes)
        p->job = job_nested_reader(&r->random, r->work_ms);
    else if (r->has_nested_readers)
        p->job = job_against_stream(&r->random, STREAM_READERS, r->work_ms);
    else if (r->has_stream && r->has_counts)
        p->job = job_of_pool(&r->random, p->is_in_stream ? 0 : 2, r->work_ms);
    else
        p->job = !r->has_stream    ? job_random(&r->random, r->work_ms)
                 : p->is_in_stream ? job_of_stream(&r->random, r->stream, r->work_ms)
                                   : job_against_stream(&r->random, r->stream, r->work_ms);
    if (r->has_counts && !r->has_stream)
        job_add_counts(&r->random, &p->job);
    sleep_ms(r, p, random_below(&r->random, p->is_in_stream ? r->work_ms / 8 : r->work_ms));
}

static void release(struct run *r, struct process *p)
{
    struct owner *o = &p->owners[--p->n_acquired];
    while (o->n_tokens > 0) {
        struct lock_command c = {
            .op = LOCK_OP_RELEASE,
            .flags = LOCK_F_ANYWHERE,
            .paths = {bytes_str(p->job.requests[p->n_acquired].paths[0])},
            .n_paths = 1,
            .token = o->tokens[--o->n_tokens],
            .end = LOCK_RANGE_END,
        };
        (void)submit(r, &p->sessions[0], &c);
    }
    if (p->n_acquired > 0) {
        sleep_ms(r, p, random_below(&r->random, r->work_ms / 4));
    } else if (p->is_in_stream || --p->n_jobs_left > 0) {
        begin_job(r, p);
    } else {
        p->wake_ns = NEVER;
        r->n_running--;
    }
}

/* A job takes at most 3.25 * work_ms.  The stalls are as long as the yields between them, and the
 * last stall may be as long as all that came before it. */
static uint64_t nested_readers_limit_ns(const struct run *r)
{
    return (4 * (NESTED_JOBS * r->work_ms * 13 / 4) + 30000) * NS_PER_MS;
}

/* Like a leader, send a tick when the table's next deadline comes before any process wakes. */
static void run_next(struct run *r)
{
    struct process *next = r->processes;
    for (struct process *p = r->processes; p < r->processes + r->n_processes; p++)
        next = p->wake_ns < next->wake_ns ? p : next;
    uint64_t tick_ns = lock_next_deadline_ns(r->replicas.plain);
    r->now_ns = tick_ns < next->wake_ns ? tick_ns : next->wake_ns;
    if (r->now_ns >= LOCK_TTL_MS_MAX * NS_PER_MS) /* Only the sessions are left to expire. */
        r->failure = "deadlock: every remaining process is blocked";
    else if (r->has_nested_readers && r->now_ns > nested_readers_limit_ns(r))
        r->failure = "a waiting writer stalls nested readers for too long";
    else if (r->index >= COMMANDS_MAX)
        r->failure = "the jobs did not complete within the command limit";
    else if (tick_ns < next->wake_ns)
        (void)submit(r, NULL, &(struct lock_command){.op = LOCK_OP_TICK});
    else if (next->is_releasing)
        release(r, next);
    else
        acquire(r, next);
}

static void start(struct run *r, uint64_t seed)
{
    static const uint64_t work_ms[] = {100, 400, 1400, 2500, 5000, 20000, 60000, 300000};
    r->random.state = seed;
    r->has_nested_readers = seed % 16 == 0;
    r->has_stream = seed % 2 == 0 && !r->has_nested_readers;
    r->stream = (enum stream)random_below(&r->random, STREAMS);
    r->work_ms = work_ms[random_below(&r->random, r->has_stream ? 8 : 5)];
    r->n_processes = PROCESSES_MAX - (unsigned)random_below(&r->random, 4);
    r->n_running = r->has_stream ? 1 + (unsigned)random_below(&r->random, 2) : r->n_processes;
    uint32_t level = seed % 3 == 0 ? LOCK_LEVEL_FAIRNESS : LOCK_LEVEL_PRECONDITIONS;
    r->has_counts = seed % 5 == 0;
    if (r->has_counts)
        level = LOCK_LEVEL_LIVENESS;
    (void)submit(r, NULL, &(struct lock_command){.op = LOCK_OP_LEVEL, .level = level});
    for (unsigned i = 0; i < r->n_processes; i++) {
        struct process *p = &r->processes[i];
        struct lock_command open = {.op = LOCK_OP_SESSION_OPEN, .ttl_ms = LOCK_TTL_MS_MAX};
        p->sessions[0].id = submit(r, NULL, &open).session_id;
        p->sessions[1].id = submit(r, NULL, &open).session_id;
        p->is_in_stream = i >= r->n_running;
        p->n_jobs_left = r->has_nested_readers && i > 0 ? NESTED_JOBS : 4;
        begin_job(r, p);
    }
}

static bool run_seed(uint64_t seed, bool trace, uint64_t *io_overtakings)
{
    struct run *r = xcalloc(1, sizeof *r);
    replicas_init(&r->replicas);
    r->oracle = fairness_new();
    r->trace = trace;
    start(r, seed);
    while (r->failure == NULL && r->n_running > 0)
        run_next(r);
    bool passed = r->failure == NULL;
    if (!passed)
        printf("seed %" PRIu64 " failed at command %" PRIu64 ": %s\n", seed, r->index, r->failure);
    *io_overtakings += fairness_overtakings(r->oracle);
    fairness_free(r->oracle);
    replicas_deinit(&r->replicas);
    free(r);
    return passed;
}

static bool parse_number(const char *text, uint64_t *ret)
{
    char *end;
    *ret = strtoull(text, &end, 10);
    return end != text && *end == '\0';
}

int main(int argc, char **argv)
{
    uint64_t first, last, n_failed = 0, n_overtakings = 0;
    if (argc != 3 || !parse_number(argv[1], &first) || !parse_number(argv[2], &last) ||
        first > last) {
        fprintf(stderr, "usage: %s FIRST_SEED LAST_SEED\n", argv[0]);
        return 2;
    }
    for (uint64_t seed = first; seed <= last; seed++)
        n_failed += !run_seed(seed, first == last, &n_overtakings);
    printf("%" PRIu64 " overtakings; seeds: %" PRIu64 " passed, %" PRIu64 " failed\n",
           n_overtakings, last - first + 1 - n_failed, n_failed);
    return n_failed > 0;
}
