/* Runs the client processes and measures every lock service in the same way.
 *
 *   acquire   time from the request to the grant
 *   cycle     one acquire and one release
 *   handover  a grant to a different client than the previous holder
 *   gap       time between two grants to any clients, ignoring acquires in flight at the failure
 *
 * Operations count if they finish within the measurement window; latencies only if they also start
 * in it. The window opens once all clients have a session and have run for WARMUP_MS. */
#include "raftstore/base/clock.h"
#include "tools/bench/holdfast_bench/histogram.h"
#include "tools/bench/peers_load/fibers.h"
#include "tools/bench/peers_load/load.h"

#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define WARMUP_MS    250u
#define SET_UP_MS    20000u /* Timeout for opening all sessions. */
#define DRAIN_MS     15000u /* Timeout for the last requests. */
#define GAP_DRAIN_MS 300u   /* Shorter, because clients may still wait for the failed server. */
#define POLL_US      1000u
#define MESSAGE_MAX  128u

/* Results of one client, written only by that client. */
struct client_results {
    struct histogram acquires;
    /* Acquires and releases. Counting both is accurate even if a cycle is as long as the window. */
    uint64_t n_half_cycles;
    uint64_t n_reads;
    uint64_t n_handovers;
    uint64_t n_errors;
    char error[MESSAGE_MAX]; /* First error message. */
};

struct load_shared {
    _Atomic uint64_t begin_ns; /* Start of the measurement window; UINT64_MAX until set. */
    _Atomic uint64_t end_ns;
    _Atomic unsigned n_ready;
    _Atomic unsigned n_failed;
    _Atomic unsigned holder;      /* HANDOFF: number + 1 of the current holder; 0 = none. */
    _Atomic unsigned last_holder; /* HANDOFF: number + 1 of the previous holder. */
    _Atomic uint64_t n_overlaps;  /* HANDOFF: two holders at once. */
    _Atomic uint64_t granted_ns;  /* GAP: time of the last grant to any client. */
    _Atomic uint64_t gap_ns;      /* GAP: longest time between grants. */
    _Atomic uint64_t failure_ns;  /* GAP: when the failure was reported; UINT64_MAX until then. */
    _Atomic bool resumed; /* GAP: an acquire that was sent after the failure has been granted. */
    struct client_results clients[];
};

struct load_client {
    const struct load_options *options;
    const struct load_service *service;
    struct load_shared *shared;
    struct client_results *results;
    unsigned number;
    unsigned n_failures; /* GAP: failed sessions and requests. */
    void *session;       /* NULL = none now. */
    char lock[LOAD_NAME_BYTES];
};

static uint64_t now_ns(void)
{
    return clock_mono_ns(clock_system());
}

static bool in_window(const struct load_client *c, uint64_t at_ns)
{
    return at_ns >= atomic_load(&c->shared->begin_ns) && at_ns <= atomic_load(&c->shared->end_ns);
}

static void note_latency(struct load_client *c, uint64_t sent_ns, uint64_t held_ns)
{
    if (in_window(c, sent_ns) && in_window(c, held_ns))
        histogram_add(&c->results->acquires, held_ns - sent_ns);
}

static void failed(struct load_client *c, const char *what, int status)
{
    if (c->results->n_errors++ == 0)
        (void)snprintf(c->results->error, sizeof c->results->error, "%s: %s", what,
                       strerror(-status));
}

/* Choose the lock name. It changes after each failure, because the old lock may still be held. */
static void name_lock(struct load_client *c)
{
    bool common = c->options->mode == LOAD_HANDOFF;

    (void)snprintf(c->lock, sizeof c->lock, "peers.%d.%u.%u", (int)getppid(),
                   common ? 0 : c->number, c->n_failures);
}

static int begin_session(struct load_client *c)
{
    int r = c->service->open(c->options, c->number, c->n_failures, &c->session);

    name_lock(c);
    if (r != 0) {
        c->session = NULL;
        c->n_failures++;
    }
    return r;
}

static void end_session(struct load_client *c)
{
    if (c->session != NULL)
        c->service->close(c->session);
    c->session = NULL;
}

/* Return: the previous value. */
static uint64_t raise_to(_Atomic uint64_t *value, uint64_t at_least)
{
    uint64_t old = atomic_load(value);

    while (old < at_least && !atomic_compare_exchange_weak(value, &old, at_least))
        ;
    return old;
}

static void note_grant(struct load_client *c, uint64_t sent_ns, uint64_t held_ns)
{
    struct load_shared *sh = c->shared;
    uint64_t failure_ns = atomic_load(&sh->failure_ns);

    /* The old leader may have committed an acquire that was in flight, so its grant does not show that the service is available. */
    if (sent_ns < failure_ns && held_ns >= failure_ns)
        return;
    uint64_t before = raise_to(&sh->granted_ns, held_ns);
    if (before >= atomic_load(&sh->begin_ns) && held_ns > before)
        raise_to(&sh->gap_ns, held_ns - before);
    if (sent_ns >= failure_ns)
        atomic_store(&sh->resumed, true);
}

static int cycle(struct load_client *c)
{
    uint64_t sent_ns = now_ns();
    int r = c->service->acquire(c->session, c->lock, false);

    if (r != 0) {
        failed(c, "acquire", r);
        return r;
    }
    uint64_t held_ns = now_ns();
    c->results->n_half_cycles += in_window(c, held_ns);
    if (c->options->mode == LOAD_GAP)
        note_grant(c, sent_ns, held_ns);
    r = c->service->release(c->session, c->lock);
    if (r != 0) {
        failed(c, "release", r);
        return r;
    }
    note_latency(c, sent_ns, held_ns);
    c->results->n_half_cycles += in_window(c, now_ns());
    return 0;
}

/* Acquire and release the contended lock once. */
static int handoff(struct load_client *c)
{
    struct load_shared *sh = c->shared;
    bool wait = c->service->queues && !c->options->poll;
    uint64_t sent_ns = now_ns();
    unsigned absent = 0;
    int r;

    while ((r = c->service->acquire(c->session, c->lock, wait)) == -EEXIST) {
        if (now_ns() > atomic_load(&sh->end_ns))
            return 0;
        (void)usleep(POLL_US); /* Poll when not using the service's queue. */
    }
    if (r != 0) {
        failed(c, "acquire", r);
        return r;
    }
    uint64_t held_ns = now_ns();
    if (!atomic_compare_exchange_strong(&sh->holder, &absent, c->number + 1))
        atomic_fetch_add(&sh->n_overlaps, 1);
    if (atomic_exchange(&sh->last_holder, c->number + 1) != c->number + 1 && in_window(c, held_ns))
        c->results->n_handovers++;
    note_latency(c, sent_ns, held_ns);
    atomic_store(&sh->holder, 0);
    r = c->service->release(c->session, c->lock);
    if (r != 0)
        failed(c, "release", r);
    return r;
}

static int read_lock(struct load_client *c)
{
    int r = c->service->read(c->session, c->lock);

    if (r != 0)
        failed(c, "read", r);
    else
        c->results->n_reads += in_window(c, now_ns());
    return r;
}

static int one(struct load_client *c)
{
    switch (c->options->mode) {
    case LOAD_HANDOFF:
        return handoff(c);
    case LOAD_READ:
        return read_lock(c);
    default:
        return cycle(c);
    }
}

/* Run requests until the window ends. Return: false if a request failed outside gap mode. */
static bool work(struct load_client *c)
{
    while (now_ns() < atomic_load(&c->shared->end_ns)) {
        if (c->session == NULL && begin_session(c) != 0) {
            (void)usleep(POLL_US); /* The server may be the one that failed. */
            continue;
        }
        int r = one(c);
        if (r == 0)
            continue;
        if (c->options->mode != LOAD_GAP)
            return false;
        c->n_failures++;
        name_lock(c);
        if (r != -ECONNRESET || !c->service->resumes)
            end_session(c);
    }
    return true;
}

static void *client_main(void *arg)
{
    struct load_client *c = arg;
    int r = begin_session(c);
    /* A server that has just started can exceed the short timeout of gap mode. */
    while (r != 0 && c->options->mode == LOAD_GAP && now_ns() < atomic_load(&c->shared->end_ns)) {
        (void)usleep(POLL_US);
        r = begin_session(c);
    }
    if (r != 0)
        failed(c, "open", r);
    if (r == 0 && c->options->mode == LOAD_READ) {
        r = c->service->acquire(c->session, c->lock, false);
        if (r != 0)
            failed(c, "acquire", r);
    }
    if (r != 0) {
        atomic_fetch_add(&c->shared->n_failed, 1);
        return NULL;
    }
    atomic_fetch_add(&c->shared->n_ready, 1);
    bool ok = work(c);
    if (ok && c->options->mode == LOAD_READ)
        /* Errors do not matter; the session closes next. */
        (void)c->service->release(c->session, c->lock);
    end_session(c);
    return NULL;
}

static struct load_client
make_client(const struct load_options *o, struct load_shared *sh, unsigned number)
{
    return (struct load_client){
        .options = o,
        .service = o->service,
        .shared = sh,
        .results = &sh->clients[number],
        .number = number,
    };
}

[[noreturn]] static void run_process(struct load_client c)
{
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    (void)client_main(&c);
    _exit(0);
}

[[noreturn]] static void fail_setup(struct load_client c, const char *what, int status)
{
    failed(&c, what, status);
    atomic_fetch_add(&c.shared->n_failed, 1);
    _exit(1);
}

/* The clients that run as threads or fibers of this process. */
static struct load_client clients[LOAD_CLIENTS_MAX];

static void run_fiber(unsigned number)
{
    (void)client_main(&clients[number]);
}

[[noreturn]] static void run_fibers(const struct load_options *o, struct load_shared *sh)
{
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (unsigned i = 0; i < o->clients; i++)
        clients[i] = make_client(o, sh, i);
    int r = fibers_run(o->clients, run_fiber, o->service->exchange);
    if (r != 0)
        fail_setup(clients[0], "start the fibers", r);
    _exit(0);
}

[[noreturn]] static void run_threads(const struct load_options *o, struct load_shared *sh)
{
    static pthread_t threads[LOAD_CLIENTS_MAX];
    gid_t group = o->threads_uid;

    if (setgroups(1, &group) < 0 || setgid(group) < 0 || setuid(o->threads_uid) < 0)
        fail_setup(make_client(o, sh, 0), "change the user (--threads-of needs root)", -errno);
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL); /* A change of user clears this setting. */
    for (unsigned i = 0; i < o->clients; i++) {
        clients[i] = make_client(o, sh, i);
        int error = pthread_create(&threads[i], NULL, client_main, &clients[i]);
        if (error != 0)
            fail_setup(clients[i], "start a thread", -error);
    }
    for (unsigned i = 0; i < o->clients; i++)
        (void)pthread_join(threads[i], NULL);
    _exit(0);
}

/* Let the calling script make a server fail, and end the window shortly after grants resume. */
static void wait_for_failover(const struct load_options *o, struct load_shared *sh)
{
    (void)puts("{\"begun\":true}");
    (void)fflush(stdout);
    while (getchar() != EOF)
        ;
    uint64_t failure_ns = now_ns();
    atomic_store(&sh->failure_ns, failure_ns);
    while (!atomic_load(&sh->resumed) && now_ns() < failure_ns + o->window_ms * NS_PER_MS)
        (void)usleep(10 * POLL_US);
    atomic_store(&sh->end_ns, now_ns());
}

struct cpu_times {
    uint64_t servers_ns;
    uint64_t nodes_ns; /* Included in servers_ns. */
};

static struct cpu_times cpu_since(const struct load_options *o, struct cpu_times start)
{
    return (struct cpu_times){
        .servers_ns = bench_cpu_ns(o->pids, o->n_pids) - start.servers_ns,
        .nodes_ns = bench_cpu_ns(o->node_pids, o->n_node_pids) - start.nodes_ns,
    };
}

/* Start the measurement window once all clients are ready, and sleep until it ends.
 * @ret_cpu: the CPU times during the window.
 * Return: false if client setup failed. */
static bool
run_window(const struct load_options *o, struct load_shared *sh, struct cpu_times *ret_cpu)
{
    uint64_t until = now_ns() + SET_UP_MS * NS_PER_MS;

    while (atomic_load(&sh->n_ready) < o->clients) {
        if (atomic_load(&sh->n_failed) > 0 || now_ns() > until) {
            atomic_store(&sh->end_ns, 0);
            return false;
        }
        (void)usleep(1000);
    }
    (void)usleep(WARMUP_MS * 1000);
    struct cpu_times start = cpu_since(o, (struct cpu_times){});
    uint64_t begin_ns = now_ns();
    atomic_store(&sh->granted_ns, begin_ns);
    atomic_store(&sh->begin_ns, begin_ns);
    if (o->mode == LOAD_GAP) {
        wait_for_failover(o, sh);
    } else {
        atomic_store(&sh->end_ns, begin_ns + o->window_ms * NS_PER_MS);
        (void)usleep(o->window_ms * 1000);
    }
    *ret_cpu = cpu_since(o, start);
    return true;
}

/* Reap the clients, killing any that hang. */
static void reap(const pid_t *pids, unsigned n, unsigned timeout_ms)
{
    uint64_t until = now_ns() + timeout_ms * NS_PER_MS;

    for (unsigned i = 0; i < n; i++) {
        while (waitpid(pids[i], NULL, WNOHANG) == 0) {
            if (now_ns() > until)
                (void)kill(pids[i], SIGKILL);
            (void)usleep(1000);
        }
    }
}

static void report(const struct load_options *o, struct load_shared *sh, struct cpu_times cpu)
{
    struct client_results *sum = calloc(1, sizeof *sum);
    double seconds = (double)(atomic_load(&sh->end_ns) - atomic_load(&sh->begin_ns)) / 1e9;

    if (sum == NULL)
        abort();
    for (unsigned i = 0; i < o->clients; i++) {
        const struct client_results *f = &sh->clients[i];
        histogram_merge(&sum->acquires, &f->acquires);
        sum->n_half_cycles += f->n_half_cycles;
        sum->n_reads += f->n_reads;
        sum->n_handovers += f->n_handovers;
        sum->n_errors += f->n_errors;
        if (sum->error[0] == '\0')
            memcpy(sum->error, f->error, sizeof sum->error);
    }
    /* If no grant arrived before the window ended, the time since the last grant is only a lower
     * bound on that gap. */
    uint64_t open_ns = atomic_load(&sh->end_ns) - atomic_load(&sh->granted_ns);
    bool over = atomic_load(&sh->resumed);
    double cycles = (double)sum->n_half_cycles / 2;
    printf("{\"cycles_per_s\":%.1f,\"reads_per_s\":%.1f,\"handovers_per_s\":%.1f,"
           "\"acquire_p50_us\":%.1f,\"acquire_p99_us\":%.1f,\"cpu_us_per_cycle\":%.2f,"
           "\"node_cpu_us_per_cycle\":%.2f,"
           "\"gap_ms\":%.1f,\"gap_over\":%s,\"overlaps\":%" PRIu64 ",\"errors\":%" PRIu64
           ",\"error\":\"%s\"}\n",
           cycles / seconds, (double)sum->n_reads / seconds, (double)sum->n_handovers / seconds,
           (double)histogram_quantile_ns(&sum->acquires, 0.5) / 1e3,
           (double)histogram_quantile_ns(&sum->acquires, 0.99) / 1e3,
           cycles > 0 ? (double)cpu.servers_ns / 1e3 / cycles : 0.0,
           cycles > 0 ? (double)cpu.nodes_ns / 1e3 / cycles : 0.0,
           (double)(over ? atomic_load(&sh->gap_ns) : open_ns) / 1e6, over ? "true" : "false",
           atomic_load(&sh->n_overlaps), sum->n_errors, sum->error);
    (void)fflush(stdout);
    free(sum);
}

/* Return the first client error, to explain why there are no results. */
static const char *first_error(const struct load_options *o, const struct load_shared *sh)
{
    for (unsigned i = 0; i < o->clients; i++)
        if (sh->clients[i].error[0] != '\0')
            return sh->clients[i].error;
    return "a session took too long to open";
}

int load_run(const struct load_options *o)
{
    struct load_shared *sh = bench_shared_alloc(sizeof *sh + o->clients * sizeof sh->clients[0]);
    pid_t *pids = calloc(o->clients, sizeof *pids);
    bool one_process = o->threads_uid != 0 || o->service->exchange != NULL;
    unsigned n_started = 0, n_processes = one_process ? 1 : o->clients;

    if (pids == NULL)
        return -ENOMEM;
    atomic_store(&sh->begin_ns, UINT64_MAX);
    atomic_store(&sh->end_ns, UINT64_MAX);
    atomic_store(&sh->failure_ns, UINT64_MAX);
    for (; n_started < n_processes; n_started++) {
        pids[n_started] = fork();
        if (pids[n_started] < 0) {
            atomic_fetch_add(&sh->n_failed, 1);
            break;
        }
        if (pids[n_started] > 0)
            continue;
        if (o->service->exchange != NULL)
            run_fibers(o, sh);
        if (o->threads_uid != 0)
            run_threads(o, sh);
        run_process(make_client(o, sh, n_started));
    }
    struct cpu_times cpu = {};
    bool measured = run_window(o, sh, &cpu);
    reap(pids, n_started, o->mode == LOAD_GAP ? GAP_DRAIN_MS : DRAIN_MS);
    free(pids);
    if (!measured) {
        (void)fprintf(stderr, "peers-load: the clients could not be set up: %s\n",
                      first_error(o, sh));
        return -EIO;
    }
    report(o, sh, cpu);
    return 0;
}
