/* The supervisor's verdicts on real child processes, with simulated time. */
#include "fs/program/supervisor/watchdog.h"
#include "raftstore/base/clock.h"
#include "tests/unit/support/test.h"

#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define BEGIN_NS    (100 * NS_PER_S)
#define DEADLINE_NS (BEGIN_NS + 10 * NS_PER_S)
#define TRIES_MAX   6000

static pid_t child;

static void start_child(bool spins)
{
    child = fork();
    assert_true(child >= 0);
    if (child > 0)
        return;
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (;;)
        if (!spins)
            (void)pause();
}

static void stop_child(void)
{
    assert_int_equal(kill(child, SIGSTOP), 0);
    assert_int_equal(waitpid(child, NULL, WUNTRACED), child);
}

static int end_child(void **state)
{
    (void)state;
    return kill(child, SIGKILL) == 0 && waitpid(child, NULL, 0) == child ? 0 : -1;
}

static struct watchdog serving(uint64_t timeout_ms)
{
    struct watchdog w;
    watchdog_start(&w, child, 0, BEGIN_NS);
    assert_true(watchdog_due_boot_ns(&w) == UINT64_MAX);
    watchdog_heartbeat(&w, timeout_ms, BEGIN_NS);
    return w;
}

/* Return: the verdict of the n-th check.  The earlier ones must pass. */
static enum watchdog_verdict check_times(struct watchdog *w, unsigned n)
{
    while (--n > 0)
        assert_int_equal(watchdog_check(w, watchdog_due_boot_ns(w)), WATCHDOG_OK);
    return watchdog_check(w, watchdog_due_boot_ns(w));
}

/* Keep checking while the child runs. */
static enum watchdog_verdict await_verdict(struct watchdog *w)
{
    enum watchdog_verdict verdict = WATCHDOG_OK;
    for (int i = 0; i < TRIES_MAX && verdict == WATCHDOG_OK; i++) {
        (void)poll(NULL, 0, 10);
        verdict = check_times(w, 1);
    }
    return verdict;
}

TEST(test_stopped_daemon_is_replaced_halfway, NULL, end_child)
{
    start_child(false);
    stop_child();
    struct watchdog w = serving(watchdog_timeout_ms(DEADLINE_NS, BEGIN_NS));
    assert_int_equal(check_times(&w, WATCHDOG_CHECKS - 1), WATCHDOG_OK);
    assert_true(watchdog_due_boot_ns(&w) == (BEGIN_NS + DEADLINE_NS) / 2);
    assert_int_equal(watchdog_check(&w, watchdog_due_boot_ns(&w) - 1), WATCHDOG_OK);
    assert_int_equal(check_times(&w, 1), WATCHDOG_STOPPED);
}

TEST(test_suspend_counts_as_one_check, NULL, end_child)
{
    uint64_t resumed_ns = BEGIN_NS + 3600 * NS_PER_S;
    start_child(false);
    stop_child();
    struct watchdog w = serving(5000);
    for (unsigned i = 0; i < 2 * WATCHDOG_CHECKS; i++)
        assert_int_equal(watchdog_check(&w, resumed_ns), WATCHDOG_OK);
    watchdog_heartbeat(&w, 5000, resumed_ns);
    assert_int_equal(check_times(&w, WATCHDOG_CHECKS), WATCHDOG_STOPPED);
}

TEST(test_blocked_daemon_is_replaced, NULL, end_child)
{
    start_child(false);
    struct watchdog w = serving(5000);
    assert_int_equal(await_verdict(&w), WATCHDOG_STUCK);
}

TEST(test_spinning_daemon_is_replaced, NULL, end_child)
{
    start_child(true);
    struct watchdog w = serving(WATCHDOG_TIMEOUT_MIN_MS);
    assert_int_equal(await_verdict(&w), WATCHDOG_STUCK);
}

/* The daemon would need longer than the test runs to use CPU time for its whole timeout. */
TEST(test_spinning_daemon_with_a_small_cpu_share_is_replaced, NULL, end_child)
{
    start_child(true);
    struct watchdog w = serving(3600 * 1000);
    assert_int_equal(await_verdict(&w), WATCHDOG_STUCK);
}

/* The daemon has used less CPU time than a restart would cost, as on an overloaded machine. */
TEST(test_slow_daemon_is_kept, NULL, end_child)
{
    start_child(true);
    struct watchdog w = serving(5000);
    w.restore_cpu_ms = UINT32_MAX;
    assert_int_equal(check_times(&w, 100), WATCHDOG_OK);
}

TEST(test_restoring_daemon_is_replaced_only_if_stopped, NULL, end_child)
{
    struct watchdog w;
    start_child(true);
    watchdog_start(&w, child, DEADLINE_NS, BEGIN_NS);
    assert_int_equal(check_times(&w, 100), WATCHDOG_OK);
    stop_child();
    assert_int_equal(check_times(&w, 1), WATCHDOG_STOPPED);
}
