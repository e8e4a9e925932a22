/* Tests the threads that make calls which may wait for the mount. */
#include "fs/host/sys/helper_thread.h"

#include "raftstore/base/clock.h"
#include "tests/unit/support/test.h"

#include <fcntl.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <sys/wait.h>
#include <unistd.h>

#define SPIN_NS (50 * NS_PER_MS) /* Much longer than the wait for a sleeping helper. */

static sem_t release, released;
static atomic_uint n_blocked_calls;

static void increment(void *data)
{
    ++*(int *)data;
}

static void block(void *data)
{
    n_blocked_calls++;
    increment(data);
    (void)sem_wait(&release);
    (void)sem_post(&released);
}

static void spin(void *data)
{
    uint64_t until_ns = clock_mono_ns(clock_system()) + SPIN_NS;
    while (clock_mono_ns(clock_system()) < until_ns)
        continue;
    increment(data);
}

static void get_flags(void *data)
{
    *(int *)data = fcntl(*(int *)data, F_GETFD);
}

TEST(busy_call_is_not_abandoned)
{
    int n = 0;
    assert_true(helper_thread_run(spin, 1, &n, sizeof n));
    assert_int_equal(n, 1);
}

TEST(helper_keeps_no_descriptor_of_the_process)
{
    int fd = STDERR_FILENO;
    assert_true(helper_thread_run(get_flags, 1, &fd, sizeof fd));
    assert_int_equal(fd, -1);
}

TEST(child_starts_its_own_helper)
{
    int n = 0, status;
    assert_true(helper_thread_run(increment, 1, &n, sizeof n));
    pid_t pid = fork();
    if (pid == 0)
        _exit(helper_thread_run(increment, 1, &n, sizeof n) ? n : 0);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(WEXITSTATUS(status), 2);
}

TEST(blocked_call_is_abandoned_and_not_repeated)
{
    int n = 0;
    assert_int_equal(sem_init(&release, 0, 0), 0);
    assert_int_equal(sem_init(&released, 0, 0), 0);
    assert_false(helper_thread_run(block, 1, &n, sizeof n));
    assert_false(helper_thread_run(block, 1, &n, sizeof n));
    assert_int_equal(n_blocked_calls, 1);
    assert_true(helper_thread_run(increment, 1, &n, sizeof n));
    assert_int_equal(sem_post(&release), 0);
    assert_int_equal(sem_wait(&released), 0);
    assert_int_equal(n, 1);
}
