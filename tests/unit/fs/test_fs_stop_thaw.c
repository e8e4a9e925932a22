/* A supervisor and its daemon freeze and continue one job at the same time.  The host is simulated. */
#include "fs/job/internal.h"
#include "raftstore/base/log.h"
#include "tests/unit/support/test.h"

#include <signal.h>
#include <stdlib.h>

#define HOLDER 100u

static struct host {
    struct job_journal *journal;
    struct saved_state saved;
    struct stopping supervisor, daemon;
    bool is_stopped, is_killed;
    bool is_supervisor_running;
    unsigned n_calls;         /* Of the supervisor to the host. */
    unsigned preempted_call;  /* The daemon runs just before this call.  The first is 1. */
    void (*run_daemon)(void); /* NULL once it has run. */
} host;

static void preempt_supervisor(void)
{
    if (!host.is_supervisor_running || ++host.n_calls != host.preempted_call)
        return;
    host.is_supervisor_running = false;
    host.run_daemon();
    host.run_daemon = NULL;
    host.is_supervisor_running = true;
}

/* ---- What fs/job expects of the host and of the mount ---- */

bool __wrap_process_list_children(uint32_t tid, size_t n_threads, struct id_list *out);
size_t __wrap_process_count_threads(uint32_t pid);
int __wrap_process_signal(struct process_id id, uint32_t uid, int number);

bool __wrap_process_list_children(uint32_t tid, size_t n_threads, struct id_list *out)
{
    (void)tid;
    (void)n_threads;
    (void)out;
    preempt_supervisor();
    return true;
}

size_t __wrap_process_count_threads(uint32_t pid)
{
    (void)pid;
    preempt_supervisor();
    return 1;
}

int __wrap_process_signal(struct process_id id, uint32_t uid, int number)
{
    (void)uid;
    assert_int_equal(id.pid, HOLDER);
    preempt_supervisor();
    host.is_stopped = number == SIGSTOP || (host.is_stopped && number != SIGCONT);
    host.is_killed |= number == SIGKILL;
    return 0;
}

static void offer_no_locks(void *arg)
{
    (void)arg;
}

/* ---- Tests ---- */

static void freeze(struct stopping *s)
{
    const struct options options = {.lost_freeze = true};
    struct stop_cause cause = {.reason = LOSS_EXPIRED, .may_resume = true};
    member_order(s, (struct stop_order){.process = {HOLDER, 1},
                                        .job = HOLDER,
                                        .plan = stop_plan(&options, cause, 1)});
}

static void signal_in_daemon(void)
{
    (void)stopping_step(&host.daemon);
    (void)stopping_sweep(&host.daemon);
}

static void expire_in_supervisor(void)
{
    freeze(&host.supervisor);
}

/* The daemon orders the signal, and is too late to send it. */
static void resume_in_late_daemon(void)
{
    freeze(&host.daemon);
    signal_in_daemon();
    stopping_thaw(&host.daemon, SIGCONT);
}

static void resume_session(void)
{
    stopping_thaw(&host.daemon, SIGCONT);
    signal_in_daemon();
}

static void resume_and_lose_session(void)
{
    resume_session();
    freeze(&host.daemon);
    signal_in_daemon();
}

static void end_session(void)
{
    stopping_thaw(&host.daemon, SIGKILL);
    signal_in_daemon();
}

enum outcome { RUNNING, STOPPED, KILLED };

/* After `begin`, the supervisor takes one turn, and the daemon runs `event` before each of the
 * supervisor's calls to the host in turn.  A heartbeat then ends the supervisor's work, and the
 * daemon continues from the journal with `next_turn`. */
static void
race(void (*begin)(void), void (*event)(void), void (*next_turn)(void), enum outcome expected)
{
    const struct stopping_hooks hooks = {.offer_locks = offer_no_locks};
    unsigned call = 0;
    do {
        host = (struct host){.journal = xcalloc(1, sizeof *host.journal),
                             .preempted_call = ++call,
                             .run_daemon = event};
        saved_init(&host.saved, NULL);
        stopping_init(&host.daemon, host.journal, &host.saved, hooks);
        stopping_init(&host.supervisor, host.journal, &host.saved, hooks);
        host.supervisor.is_copy = true;

        begin();
        host.is_supervisor_running = true;
        (void)stopping_step(&host.supervisor);
        host.is_supervisor_running = false;
        stopping_deinit(&host.supervisor);
        if (host.run_daemon != NULL)
            event();
        next_turn();

        enum outcome outcome = host.is_killed ? KILLED : host.is_stopped ? STOPPED : RUNNING;
        if (outcome != expected)
            fail_msg("outcome %d instead of %d if the daemon runs before call %u of the supervisor",
                     outcome, expected, call);
        stopping_deinit(&host.daemon);
        saved_deinit(&host.saved);
        free(host.journal);
    } while (host.run_daemon == NULL);
    assert_true(call > 2);
}

TEST(job_continues_if_its_session_resumes_while_the_supervisor_freezes_it)
{
    race(expire_in_supervisor, resume_session, resume_session, RUNNING);
}

TEST(job_stays_frozen_if_its_resumed_session_is_lost_again)
{
    race(expire_in_supervisor, resume_and_lose_session, signal_in_daemon, STOPPED);
}

TEST(job_is_killed_if_its_session_ends_while_the_supervisor_freezes_it)
{
    race(expire_in_supervisor, end_session, signal_in_daemon, KILLED);
}

TEST(job_stays_frozen_if_its_session_is_lost_while_the_supervisor_continues_it)
{
    race(resume_in_late_daemon, resume_and_lose_session, signal_in_daemon, STOPPED);
}

static int log_only_errors(void **state)
{
    (void)state;
    log_set_level(LOG_LEVEL_ERROR);
    return 0;
}

TEST_GROUP_FIXTURES(log_only_errors, NULL);
