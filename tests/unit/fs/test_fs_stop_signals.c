/* Kills a job that starts processes during its grace period.  The host and its clock are simulated. */
#include "fs/host/job/internal.h"
#include "raftstore/base/log.h"
#include "raftstore/client/deadline.h"
#include "tests/unit/support/test.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/param.h>

#define PARENT       1u /* Its children have the following PIDs. */
#define CHILDREN_MAX 20000u
#define LOSS_NS      (100 * NS_PER_S)
#define GRACE_MS     5000u
#define LIST_NS      (30 * 1000) /* The costs of reading /proc, of a check, and of a SIGKILL. */
#define CHECK_NS     (20 * 1000)
#define KILL_NS      (150 * 1000)

static struct host {
    uint64_t now_ns;
    uint32_t n_early;             /* The children that exist from the beginning. */
    uint64_t fork_ns, n_a_second; /* When the parent begins to fork again, and how fast. */
    uint64_t killed_ns[PARENT + CHILDREN_MAX + 1];
} host;

static uint32_t n_children(uint64_t at_ns)
{
    uint64_t forking_ns = at_ns > host.fork_ns ? at_ns - host.fork_ns : 0;
    return (uint32_t)MIN(host.n_early + forking_ns * host.n_a_second / NS_PER_S, CHILDREN_MAX);
}

/* ---- What fs/host/job expects of the host and of the mount ---- */

const struct clock *__wrap_clock_system(void);
bool __wrap_process_list_children(uint32_t tid, size_t n_threads, struct id_list *out);
size_t __wrap_process_count_threads(uint32_t pid);

static uint64_t host_now_ns(const struct clock *clock)
{
    (void)clock;
    return host.now_ns;
}

const struct clock *__wrap_clock_system(void)
{
    static const struct clock clock = {
        .mono_ns = host_now_ns, .boot_ns = host_now_ns, .wall_ns = host_now_ns};
    return &clock;
}

/* A killed parent loses its children immediately.  No time passes between a listing and a signal. */
bool __wrap_process_list_children(uint32_t tid, size_t n_threads, struct id_list *out)
{
    (void)n_threads;
    host.now_ns += LIST_NS;
    for (uint32_t i = 1;
         tid == PARENT && host.killed_ns[PARENT] == 0 && i <= n_children(host.now_ns); i++)
        id_list_add(out, PARENT + i);
    return true;
}

size_t __wrap_process_count_threads(uint32_t pid)
{
    (void)pid;
    return 1;
}

int process_signal(struct process_id id, uint32_t uid, int number)
{
    (void)uid;
    if (host.killed_ns[id.pid] != 0)
        return -ESRCH;
    if (number == SIGKILL)
        host.killed_ns[id.pid] = host.now_ns;
    host.now_ns += number == SIGKILL ? KILL_NS : CHECK_NS;
    return 0;
}

struct process_id process_seen_now(uint32_t pid)
{
    return (struct process_id){pid, pid};
}

bool process_started_since(uint32_t pid, struct job_origin origin)
{
    return pid >= origin.ticks;
}

bool job_note_close(struct id_list *heirs, uint32_t tid, bool is_thorough)
{
    (void)heirs;
    (void)tid;
    (void)is_thorough;
    return false;
}

void searches_step(struct stopping *s)
{
    assert_true(TAILQ_EMPTY(&s->searches));
}

void search_free(struct stopping *s, struct pending_search *p)
{
    (void)s;
    assert_null(p);
}

const struct saved_type member_saved_type;

/* ---- Tests ---- */

/* Stop the job.  Return: the number of its processes that were not killed before the lock expired. */
static unsigned n_late(uint32_t n_early, uint64_t fork_after_ms, uint64_t n_a_second)
{
    const struct options options = {.lost_signal = SIGTERM, .grace_ms = GRACE_MS};
    struct stop_cause cause = {
        .reason = LOSS_EXPIRED, .deadline_boot_ns = LOSS_NS, .grace_ms = GRACE_MS};
    struct job_journal *journal = xcalloc(1, sizeof *journal);
    struct saved_state saved;
    struct stopping s;
    unsigned n = 0;
    host = (struct host){LOSS_NS, n_early, LOSS_NS + fork_after_ms * NS_PER_MS, n_a_second, {0}};
    saved_init(&saved, NULL);
    stopping_init(&s, journal, &saved, (struct stopping_hooks){0});
    member_order(&s, (struct stop_order){.process = process_seen_now(PARENT),
                                         .job = PARENT,
                                         .plan = stop_plan(&options, cause, LOSS_NS)});
    while (stopping_deadline_boot_ns(&s) != STOP_NEVER) {
        uint64_t next_ns = stopping_step(&s);
        host.now_ns = MAX(host.now_ns, next_ns);
    }
    for (uint32_t pid = PARENT; pid <= PARENT + n_children(host.killed_ns[PARENT]); pid++)
        n += host.killed_ns[pid] == 0 ||
             host.killed_ns[pid] > deadline_after_grace(LOSS_NS, GRACE_MS);
    stopping_deinit(&s);
    saved_deinit(&saved);
    free(journal);
    return n;
}

TEST(job_of_constant_size_gets_most_of_its_grace_period)
{
    assert_int_equal(n_late(2000, 0, 0), 0);
    assert_true(host.killed_ns[PARENT] > LOSS_NS + GRACE_MS * NS_PER_MS * 3 / 4);
}

TEST(child_that_starts_while_others_are_added_is_killed)
{
    /* The job stays so small that its size does not move the time to kill. */
    for (uint64_t after_ms = 4680; after_ms < 4710; after_ms++)
        assert_int_equal(n_late(0, after_ms, 8000), 0);
}

TEST(job_that_grows_just_before_the_kill_ends_in_time)
{
    for (uint32_t n_early = 0; n_early <= 1000; n_early += 500) {
        for (uint64_t after_ms = 3300; after_ms < 4800; after_ms += 300)
            assert_int_equal(n_late(n_early, after_ms, 8000), 0);
    }
}

static int log_only_errors(void **state)
{
    (void)state;
    log_set_level(LOG_LEVEL_ERROR);
    return 0;
}

TEST_GROUP_FIXTURES(log_only_errors, NULL);
