/* Tests how `holdfast run` finds the descendants of its command. */

#include "tests/unit/support/test.h"
#include "tools/cli/run/run.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

/* Start a child that runs a script, and wait until it reports that it is ready. */
static pid_t start(const char *script)
{
    int fds[2];
    char c;
    assert_int_equal(pipe(fds), 0);
    pid_t pid = fork();
    if (pid == 0) {
        (void)dup2(fds[1], STDOUT_FILENO);
        (void)close(fds[0]);
        (void)close(fds[1]);
        (void)execl("/bin/sh", "sh", "-c", script, NULL);
        _exit(127);
    }
    (void)close(fds[1]);
    assert_int_equal(read(fds[0], &c, 1), 1);
    (void)close(fds[0]);
    return pid;
}

static void reap_all(struct descendants *d)
{
    for (pid_t pid; (pid = waitpid(-1, NULL, 0)) > 0;)
        descendants_reaped(d, pid);
}

TEST(preexisting_children_are_not_descendants)
{
    struct descendants d;
    pid_t stranger = start("sleep 1000 & echo; wait");
    descendants_init(&d);
    assert_false(descendants_are_left(&d));
    assert_null(descendants_text(&d));
    pid_t own = start("(setsid sleep 1000 &); echo; exec sleep 1000");
    assert_true(descendants_are_left(&d));
    char *text = descendants_text(&d);
    assert_int_equal(strncmp(text, "2 ", 2), 0);
    free(text);
    descendants_signal(&d, SIGTERM, own);
    int status;
    for (unsigned i = 0; i < 2; i++) {
        pid_t pid = waitpid(-1, &status, 0);
        assert_true(pid != stranger && WIFSIGNALED(status) && WTERMSIG(status) == SIGTERM);
        descendants_reaped(&d, pid);
    }
    assert_false(descendants_are_left(&d));
    /* Orphans of unrelated children look like orphans of the command, so both count as
     * descendants. */
    assert_int_equal(kill(stranger, SIGKILL), 0);
    assert_int_equal(waitpid(stranger, NULL, 0), stranger);
    descendants_reaped(&d, stranger);
    assert_true(descendants_are_left(&d));
    descendants_stop(&d, SIGKILL, 0, true);
    reap_all(&d);
    assert_false(descendants_are_left(&d));
    descendants_deinit(&d);
}

TEST(no_process_is_signalled_twice)
{
    struct descendants d;
    descendants_init(&d);
    pid_t here = start("(setsid sh -c 'echo; exec sleep 1000') & exec sleep 1000");
    pid_t elsewhere = start("exec setsid -w sh -c 'echo; exec sleep 1000'");
    descendants_begin_signal(&d, getpgrp());
    descendants_signal(&d, SIGKILL, 0);
    assert_int_equal(waitpid(-1, NULL, 0), elsewhere);
    assert_int_equal(waitpid(-1, NULL, WNOHANG), 0); /* No other process has exited. */
    descendants_signal(&d, SIGKILL, 0);
    pid_t later = start("echo; exec sleep 1000");
    descendants_signal(&d, SIGKILL, 0);
    assert_int_equal(waitpid(-1, NULL, 0), later);
    assert_int_equal(waitpid(-1, NULL, WNOHANG), 0);
    descendants_begin_signal(&d, -1); /* Start a new round of signals. */
    descendants_signal(&d, SIGKILL, here);
    reap_all(&d);
    descendants_deinit(&d);
}

TEST(stopped_process_receives_the_loss_signal)
{
    struct descendants d;
    int status;
    descendants_init(&d);
    pid_t pid = start("echo; exec sleep 1000");
    assert_int_equal(kill(pid, SIGSTOP), 0);
    assert_int_equal(waitpid(pid, &status, WUNTRACED), pid);
    assert_true(WIFSTOPPED(status));
    descendants_stop(&d, SIGTERM, pid, true);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(child_exit_code(status), 128 + SIGTERM);
    reap_all(&d);
    descendants_deinit(&d);
}

static rlim_t set_descriptor_limit(rlim_t n)
{
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){n, limit.rlim_max}), 0);
    return limit.rlim_cur;
}

TEST(descendants_are_stopped_without_a_free_descriptor)
{
    struct descendants d;
    int status;
    descendants_init(&d);
    pid_t pid = start("echo; exec sleep 1000");
    int first_free = dup(STDOUT_FILENO);
    (void)close(first_free);
    rlim_t old = set_descriptor_limit((rlim_t)first_free);
    descendants_stop(&d, SIGKILL, 0, true);
    (void)set_descriptor_limit(old);
    (void)kill(pid, SIGTERM);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(WTERMSIG(status), SIGKILL);
    descendants_deinit(&d);
}

TEST(unreadable_proc_is_not_an_exit)
{
    struct descendants d;
    sigset_t set, old_set;
    pid_t earlier_child = start("echo; exec sleep 1000");
    descendants_init(&d);
    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGCHLD);
    assert_int_equal(sigprocmask(SIG_BLOCK, &set, &old_set), 0);
    rlim_t old = set_descriptor_limit(0);
    bool are_left = descendants_are_left(&d);
    (void)set_descriptor_limit(old);
    /* The signal makes the caller check again. */
    int number = sigtimedwait(&set, NULL, &(struct timespec){.tv_sec = are_left ? 60 : 0});
    bool are_left_later = descendants_are_left(&d);
    assert_int_equal(sigprocmask(SIG_SETMASK, &old_set, NULL), 0);
    assert_int_equal(kill(earlier_child, SIGKILL), 0);
    reap_all(&d);
    descendants_deinit(&d);
    assert_true(are_left);
    assert_int_equal(number, SIGCHLD);
    assert_false(are_left_later);
}

static int become_subreaper(void **state)
{
    (void)state;
    return prctl(PR_SET_CHILD_SUBREAPER, 1);
}

TEST_GROUP_FIXTURES(become_subreaper, NULL);
