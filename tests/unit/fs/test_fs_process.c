/* Unit tests of fs/host/sys/process.h, fs/host/sys/open_files.c and fs/state/core/owner_id.c, with real processes. */

#include <errno.h>
#include <grp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/host/sys/open_files.h"
#include "fs/host/sys/process.h"
#include "fs/state/core/owner_id.h"
#include "raftstore/base/proc.h"
#include "raftstore/base/process_tree.h"
#include "tests/unit/support/support.h"
#include "tests/unit/support/test.h"

static struct process_table *table;

static int setup(void **state)
{
    (void)state;
    table = process_table_new();
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    process_table_free(table);
    return 0;
}

static struct process_id self(void)
{
    return process_of_thread(table, (uint32_t)getpid());
}

/* qemu-user emulates a process's own /proc/PID/stat.  It reports no arguments, and the start time
 * of the reading thread, so the process can appear younger than its children. */
static bool is_own_stat_emulated(void)
{
    char text[PROC_STAT_BYTES];
    assert_true(proc_read((uint32_t)getpid(), "stat", text, sizeof text) > 0);
    return proc_stat_number(text, PROC_STAT_ARGUMENTS_START) == 0;
}

/* This is a macro because SKIP() reports the name of the function that contains it. */
#define REQUIRE_OWN_START_TIME()                                                                   \
    do {                                                                                           \
        if (is_own_stat_emulated())                                                                \
            SKIP("the process's own /proc/PID/stat is emulated, as under qemu-user");              \
    } while (0)

/* A child that waits until its pipe closes, then exits with the given status. */
struct child {
    pid_t pid;
    int fd;
};

static struct child spawn_to_end(int status)
{
    int fds[2];
    char byte;
    assert_int_equal(pipe(fds), 0);
    struct child c = {fork(), fds[1]};
    if (c.pid == 0) {
        (void)close(fds[1]);
        (void)!read(fds[0], &byte, 1);
        _exit(status);
    }
    (void)close(fds[0]);
    return c;
}

static struct child spawn(void)
{
    return spawn_to_end(0);
}

static void reap(struct child c)
{
    (void)close(c.fd);
    assert_int_equal(waitpid(c.pid, NULL, 0), c.pid);
}

TEST(test_own_process_is_identified, setup, teardown)
{
    REQUIRE_OWN_START_TIME();
    struct lineage l;
    struct process_id me = self();
    assert_true(me.pid == (uint32_t)getpid() && me.start > 0);
    assert_true(process_alive(table, me));
    assert_true(process_lineage(table, me, &l));
    assert_true(process_equal(l.ids[0], me));
    assert_true(l.n < 2 || l.ids[1].pid == (uint32_t)getppid());
    assert_int_equal(l.ids[l.n - 1].pid, 1);
    /* The second lookup uses the cache. */
    struct lineage again;
    assert_true(process_lineage(table, me, &again));
    assert_int_equal(l.n, again.n);
    assert_memory_equal(l.ids, again.ids, l.n * sizeof l.ids[0]);
}

TEST(test_unknown_process_is_not_found, setup, teardown)
{
    REQUIRE_OWN_START_TIME();
    struct lineage l = {.n = 5};
    struct process_id me = self();
    assert_int_equal(process_of_thread(table, 0).pid, 0);
    assert_int_equal(process_of_thread(table, 0x7ffffff0u).pid, 0);
    assert_false(process_lineage(table, (struct process_id){0, 0}, &l));
    assert_int_equal(l.n, 0);
    me.start++; /* Simulate pid reuse. */
    assert_false(process_lineage(table, me, &l));
    assert_false(process_alive(table, me));
    struct process_entry *entry;
    assert_int_equal(process_entry_get(table, me, &entry), -ESRCH);
}

static void *thread_main(void *arg)
{
    *(struct process_id *)arg = process_of_thread(table, (uint32_t)syscall(SYS_gettid));
    return NULL;
}

TEST(test_thread_maps_to_its_process, setup, teardown)
{
    REQUIRE_OWN_START_TIME();
    pthread_t thread;
    struct process_id id = {0, 0};
    assert_int_equal(pthread_create(&thread, NULL, thread_main, &id), 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_true(process_equal(id, self()));
}

static void *identify_repeatedly(void *arg)
{
    struct process_id *ids = arg;
    uint32_t tid = (uint32_t)syscall(SYS_gettid);
    ids[0] = process_of_thread(table, tid);
    ids[1] = process_of_thread(table, tid);
    ids[2] = process_of_thread(table, tid + (1u << 30)); /* An unused ID with the same hint. */
    return NULL;
}

TEST(test_remembered_process_of_a_thread_is_verified, setup, teardown)
{
    REQUIRE_OWN_START_TIME();
    pthread_t thread;
    struct process_id ids[3];
    assert_int_equal(pthread_create(&thread, NULL, identify_repeatedly, ids), 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_true(process_equal(ids[0], self()));
    assert_true(process_equal(ids[1], self()));
    assert_int_equal(ids[2].pid, 0);
}

TEST(test_umask_is_read_once_for_each_request)
{
    uint32_t tid = (uint32_t)getpid();
    mode_t original = umask(027);
    proc_set_caller(tid);
    assert_int_equal(process_leader_of(tid), tid);
    (void)umask(077);
    assert_int_equal(open_files_umask(tid), 027);
    proc_set_caller(tid);
    assert_int_equal(open_files_umask(tid), 077);
    proc_set_caller(0);
    (void)umask(0);
    assert_int_equal(open_files_umask(tid), 0);
    (void)umask(original);
    assert_int_equal(open_files_umask(tid), original);
}

TEST(test_status_of_another_process_does_not_replace_the_callers)
{
    uint32_t tid = (uint32_t)getpid();
    struct child c = spawn();
    proc_set_caller(tid);
    assert_int_equal(process_leader_of(tid), tid);
    assert_int_equal(process_leader_of((uint32_t)c.pid), c.pid);
    assert_int_equal(process_leader_of(tid), tid);
    assert_int_equal(open_files_umask(0x7ffffff0u), 022);
    proc_set_caller(0);
    reap(c);
}

TEST(test_pid_of_an_identified_caller_needs_no_read, setup, teardown)
{
    struct child c = spawn();
    uint32_t tid = (uint32_t)c.pid;
    struct lineage l;
    assert_int_equal(process_pid_of_thread(table, tid), tid);
    proc_set_caller(tid);
    assert_int_equal(process_identify(table, tid, &l), 0);
    reap(c); /* /proc no longer has the process. */
    assert_int_equal(process_pid_of_thread(table, tid), tid);
    proc_set_caller(0);
    assert_int_equal(process_pid_of_thread(table, tid), 0);
}

TEST(test_caller_is_identified_once_for_each_request, setup, teardown)
{
    REQUIRE_OWN_START_TIME();
    struct child c = spawn();
    uint32_t tid = (uint32_t)c.pid;
    struct lineage l, again;
    proc_set_caller(tid);
    assert_int_equal(process_identify(table, tid, &l), 0);
    reap(c);
    assert_true(process_equal(process_of_thread(table, tid), l.ids[0]));
    assert_true(process_lineage(table, l.ids[0], &again));
    assert_true(again.n == l.n && again.n_successors == l.n_successors);
    assert_memory_equal(l.ids, again.ids, l.n * sizeof l.ids[0]);
    assert_int_equal(process_identify(table, tid, &again), 0);
    assert_true(again.n == l.n && process_equal(again.ids[0], l.ids[0]));
    assert_true(process_lineage(table, self(), &again));
    assert_int_equal(again.ids[0].pid, getpid());
    proc_set_caller(tid);
    assert_int_equal(process_of_thread(table, tid).pid, 0);
    assert_false(process_lineage(table, l.ids[0], &again));
    proc_set_caller(0);
}

/* Start a child that changes its real, effective and saved user IDs when it receives a byte. */
static struct child spawn_changing_user(uid_t real, uid_t effective, uid_t saved)
{
    int fds[2];
    char byte;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    struct child c = {fork(), fds[1]};
    if (c.pid == 0) {
        (void)close(fds[1]);
        while (read(fds[0], &byte, 1) == 1 && setresuid(real, effective, saved) == 0)
            (void)!write(fds[0], &byte, 1);
        _exit(0);
    }
    (void)close(fds[0]);
    return c;
}

TEST(test_permission_to_signal_follows_the_current_user_ids, setup, teardown)
{
    const uid_t real = 1001, effective = 1002, saved = 1003;
    char byte = 0;
    struct lineage l;
    if (getuid() != 0)
        SKIP("only root can change the user IDs of a child");
    struct child c = spawn_changing_user(real, effective, saved);
    uint32_t tid = (uint32_t)c.pid;
    assert_int_equal(process_identify(table, tid, &l), 0);
    assert_int_equal(process_may_signal(table, l.ids[0], real), -EPERM);
    assert_int_equal(write(c.fd, &byte, 1), 1);
    if (read(c.fd, &byte, 1) != 1) {
        reap(c);
        SKIP("this user namespace maps no other user");
    }
    /* Within one request, the result for one user must not be given to the next. */
    proc_set_caller(tid);
    assert_int_equal(process_identify(table, tid, &l), 0);
    for (uid_t uid = real; uid <= saved + 1; uid++) {
        int expected = uid == real || uid == saved ? 0 : -EPERM;
        assert_int_equal(process_signal(l.ids[0], uid, 0), expected);
        assert_int_equal(process_may_signal(table, l.ids[0], uid), expected);
    }
    assert_int_equal(process_may_signal(table, l.ids[0], 0), 0);
    reap(c);
    assert_int_equal(process_may_signal(table, l.ids[0], 0), 0); /* Once for each request. */
    proc_set_caller(0);
    assert_int_equal(process_may_signal(table, l.ids[0], 0), -ESRCH);
}

TEST(test_range_of_pids_has_exactly_its_processes)
{
    struct child c = spawn();
    uint32_t pid = (uint32_t)c.pid;
    struct id_list l = {0};
    assert_int_equal(process_list_range(pid - 1, pid, SIZE_MAX, &l), 0);
    assert_true(l.n == 1 && l.ids[0] == pid);
    assert_int_equal(process_list_range(0, pid, 1, &l), 0);
    assert_true(l.n == 2 && l.ids[1] == 1);
    l.n = 0;
    assert_int_equal(process_list_range(0, pid - 1, SIZE_MAX, &l), 0);
    assert_int_equal(process_list_range(pid, INT32_MAX, SIZE_MAX, &l), 0);
    assert_false(id_list_has(&l, pid));
    assert_true(id_list_has(&l, (uint32_t)getpid()));
    free(l.ids);
    reap(c);
}

TEST(test_pending_signals_are_current_during_a_request)
{
    uint32_t tid = (uint32_t)getpid();
    sigset_t set;
    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGURG); /* Its default action is to ignore it. */
    assert_int_equal(pthread_sigmask(SIG_BLOCK, &set, NULL), 0);
    proc_set_caller(tid);
    assert_int_equal(process_leader_of(tid), tid);
    assert_int_equal(raise(SIGURG), 0);
    assert_int_equal(proc_status_number(tid, "SigPnd", 16, 0), 1u << (SIGURG - 1));
    proc_set_caller(0);
    assert_int_equal(pthread_sigmask(SIG_UNBLOCK, &set, NULL), 0);
}

TEST(test_groups_are_complete_or_unknown)
{
    enum { MANY = 1000 };
    gid_t original[MANY], groups[MANY], found[MANY];
    uint32_t tid = (uint32_t)getpid();
    int n = getgroups(MANY, original);
    assert_int_equal(open_files_groups(0, MANY, found), -1);
    assert_int_equal(open_files_groups(0x7ffffff0u, MANY, found), -1);
    for (unsigned i = 0; i < MANY; i++)
        groups[i] = 10000 + i;
    if (n < 0 || setgroups(MANY, groups) < 0)
        SKIP("only root can change its groups");
    assert_int_equal(open_files_groups(tid, MANY, found), -1); /* The line exceeds 4 KiB. */
    assert_int_equal(setgroups(3, groups), 0);
    assert_int_equal(open_files_groups(tid, 2, found), -1);
    memset(found, 0, sizeof found);
    assert_int_equal(open_files_groups(tid, 3, found), 3);
    assert_memory_equal(found, groups, 3 * sizeof groups[0]);
    assert_int_equal(setgroups(0, NULL), 0);
    assert_int_equal(open_files_groups(tid, MANY, found), 0);
    assert_int_equal(setgroups((size_t)n, original), 0);
}

/* Report the thread id and wait to be killed. */
static void *last_thread(void *arg)
{
    uint32_t tid = (uint32_t)syscall(SYS_gettid);
    (void)!write(*(int *)arg, &tid, sizeof tid);
    (void)pause();
    return NULL;
}

/* /proc shows a zombie when the main thread has exited, although the other threads still run.  Go
 * and Java programs can be in this state. */
TEST(test_process_outlives_its_main_thread, setup, teardown)
{
    REQUIRE_OWN_START_TIME();
    int report[2];
    uint32_t tid = 0;
    char path[64], text[64] = "";
    assert_int_equal(pipe(report), 0);
    pid_t pid = fork();
    if (pid == 0) {
        pthread_t thread;
        (void)alarm(300); /* In case the test fails. */
        if (pthread_create(&thread, NULL, last_thread, &report[1]) == 0)
            (void)syscall(SYS_exit, 0); /* Exit only this thread. */
        _exit(1);
    }
    assert_int_equal(read(report[0], &tid, sizeof tid), sizeof tid);
    (void)snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    for (int i = 0; i < 60000 && strstr(text, ") Z ") == NULL; i++) {
        FILE *f = fopen(path, "re");
        assert_non_null(f);
        assert_non_null(fgets(text, sizeof text, f));
        (void)fclose(f);
        (void)usleep(1000);
    }
    assert_non_null(strstr(text, ") Z "));
    struct process_id id = process_of_thread(table, tid);
    struct lineage l;
    assert_int_equal(id.pid, pid);
    assert_true(process_alive(table, id));
    assert_true(process_lineage(table, id, &l));
    assert_true(lineage_contains(&l, self()));
    assert_int_equal(kill(pid, SIGKILL), 0);
    assert_int_equal(waitpid(pid, NULL, 0), pid);
    assert_false(process_alive(table, id));
    (void)close(report[0]);
    (void)close(report[1]);
}

TEST(test_process_exit_is_detected, setup, teardown)
{
    REQUIRE_OWN_START_TIME();
    struct child c = spawn();
    struct process_id id = process_of_thread(table, (uint32_t)c.pid);
    struct lineage l;
    assert_true(id.pid == (uint32_t)c.pid);
    assert_true(process_lineage(table, id, &l));
    assert_true(l.n >= 2 && process_equal(l.ids[1], self()));
    assert_true(lineage_contains(&l, self()));
    struct process_entry *entry, *again;
    assert_int_equal(process_entry_get(table, id, &entry), 0);
    struct pollfd p = {.fd = process_entry_pidfd(entry), .events = POLLIN};
    assert_int_equal(poll(&p, 1, 0), 0);
    assert_false(process_entry_ended(entry));
    (void)close(c.fd);
    assert_int_equal(poll(&p, 1, 60000), 1);
    assert_false(process_alive(table, id)); /* A zombie is dead. */
    assert_false(process_lineage(table, id, &l));
    assert_int_equal(waitpid(c.pid, NULL, 0), c.pid);
    assert_false(process_alive(table, id));
    assert_int_equal(process_entry_get(table, id, &again), -ESRCH);
    assert_true(process_entry_ended(entry));
    process_entry_unref(entry);
}

/* `middle` forks a grandchild, reports its pid and waits for the order to exit. */
static pid_t spawn_family(struct child *middle, bool new_session)
{
    int report[2], fds[2];
    char byte;
    pid_t grandchild = 0;
    assert_int_equal(pipe(report), 0);
    assert_int_equal(pipe(fds), 0);
    middle->pid = fork();
    middle->fd = fds[1];
    if (middle->pid == 0) {
        (void)close(fds[1]);
        if (new_session)
            (void)setsid();
        pid_t pid = fork();
        if (pid == 0) {
            (void)close(report[0]);
            (void)prctl(PR_SET_PDEATHSIG, 0);
            (void)pause();
            _exit(0);
        }
        (void)!write(report[1], &pid, sizeof pid);
        (void)!read(fds[0], &byte, 1);
        _exit(0);
    }
    (void)close(fds[0]);
    assert_int_equal(read(report[0], &grandchild, sizeof grandchild), sizeof grandchild);
    (void)close(report[0]);
    (void)close(report[1]);
    return grandchild;
}

/* This process adopts the grandchild when its parent dies.  The table must detect that, although it
 * has cached the old parent. */
TEST(test_reparenting_is_detected, setup, teardown)
{
    REQUIRE_OWN_START_TIME();
    struct child middle;
    struct lineage l;
    assert_int_equal(prctl(PR_SET_CHILD_SUBREAPER, 1), 0);
    pid_t pid = spawn_family(&middle, true);
    struct process_id id = process_of_thread(table, (uint32_t)pid);
    struct process_id middle_id = process_of_thread(table, (uint32_t)middle.pid);
    assert_true(process_lineage(table, id, &l));
    assert_true(l.n >= 3);
    assert_true(process_equal(l.ids[1], middle_id));
    assert_true(process_equal(l.ids[2], self()));
    assert_true(l.n_successors >= 3); /* A child's setsid(1) keeps the lineage intact. */
    reap(middle);
    assert_true(process_lineage(table, id, &l));
    assert_true(process_equal(l.ids[1], self()));
    assert_int_equal(l.n_successors, 1); /* Its session leader has exited, so it was adopted. */
    assert_false(lineage_contains(&l, middle_id));
    assert_int_equal(kill(pid, SIGKILL), 0);
    assert_int_equal(waitpid(pid, NULL, 0), pid);
    assert_int_equal(prctl(PR_SET_CHILD_SUBREAPER, 0), 0);
}

TEST(test_cached_caller_is_not_identified_after_its_exit, setup, teardown)
{
    REQUIRE_OWN_START_TIME();
    struct child middle;
    struct lineage l;
    assert_int_equal(prctl(PR_SET_CHILD_SUBREAPER, 1), 0);
    pid_t pid = spawn_family(&middle, true);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(process_identify(table, (uint32_t)pid, &l), 0);
        assert_int_equal(l.ids[1].pid, middle.pid);
    }
    reap(middle);
    assert_int_equal(process_identify(table, (uint32_t)pid, &l), 0);
    assert_true(process_equal(l.ids[1], self()));
    assert_int_equal(kill(pid, SIGKILL), 0);
    assert_int_equal(waitpid(pid, NULL, 0), pid);
    assert_int_equal(process_identify(table, (uint32_t)pid, &l), 0);
    assert_int_equal(l.n, 0);
    assert_int_equal(prctl(PR_SET_CHILD_SUBREAPER, 0), 0);
}

/* holdfast-files(7) specifies which process inherits a lease. */
TEST(test_lease_inheritance_rules)
{
    static const struct {
        struct process_job heir, ended;
        enum process_end end;
        bool inherits;
    } cases[] = {
        /* A script, and its helper. */
        {{7, 3}, {7, 3}, PROCESS_ENDED_WELL, true},
        {{7, 3}, {7, 3}, PROCESS_FAILED, true},
        {{7, 3}, {7, 3}, PROCESS_KILLED, false},
        /* An interactive shell and its command. */
        {{3, 3}, {7, 3}, PROCESS_ENDED_WELL, true},
        {{3, 3}, {7, 3}, PROCESS_FAILED, false},
        {{3, 3}, {7, 3}, PROCESS_KILLED, false},
        /* A launcher and its daemon. */
        {{3, 3}, {7, 7}, PROCESS_ENDED_WELL, false},
        /* The group or session began outside the PID namespace, as under `unshare --pid --fork`. */
        {{0, 0}, {0, 0}, PROCESS_ENDED_WELL, true},
        {{0, 0}, {0, 0}, PROCESS_FAILED, true},
        {{0, 0}, {0, 0}, PROCESS_KILLED, false},
        {{0, 0}, {7, 0}, PROCESS_ENDED_WELL, true},
        {{0, 0}, {7, 0}, PROCESS_FAILED, false},
        {{0, 0}, {7, 7}, PROCESS_ENDED_WELL, false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        if (process_inherits(cases[i].heir, cases[i].ended, cases[i].end) != cases[i].inherits)
            fail_msg("case %zu", i);
}

TEST(test_process_group_and_session_are_read, setup, teardown)
{
    REQUIRE_OWN_START_TIME();
    struct child c = spawn();
    struct process_job mine = process_job_of(self());
    struct process_job its = process_job_of((struct process_id){(uint32_t)c.pid, 1});
    assert_int_equal(mine.group, getpgrp());
    assert_int_equal(mine.session, getsid(0));
    assert_memory_equal(&mine, &its, sizeof mine);
    reap(c);
    its = process_job_of((struct process_id){(uint32_t)c.pid, 1});
    assert_int_equal(its.group + its.session, 0);
}

/* The result is checked before and after the child is reaped. */
TEST(test_exit_is_distinguished_from_kill, setup, teardown)
{
    static const struct {
        int number, status;
        enum process_end end;
    } cases[] = {
        {0, 0, PROCESS_ENDED_WELL},   {0, 1, PROCESS_FAILED},
        {0, 137, PROCESS_FAILED}, /* A shell's exit status for a killed command. */
        {SIGTERM, 0, PROCESS_KILLED}, {SIGKILL, 0, PROCESS_KILLED},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct child c = spawn_to_end(cases[i].status);
        struct process_id id = process_of_thread(table, (uint32_t)c.pid);
        struct process_entry *entry;
        assert_int_equal(process_entry_get(table, id, &entry), 0);
        if (cases[i].number != 0)
            assert_int_equal(kill(c.pid, cases[i].number), 0);
        (void)close(c.fd);
        struct pollfd p = {.fd = process_entry_pidfd(entry), .events = POLLIN};
        assert_int_equal(poll(&p, 1, 60000), 1);
        assert_int_equal(process_entry_end(entry), cases[i].end);
        assert_int_equal(waitpid(c.pid, NULL, 0), c.pid);
        enum process_end end = process_entry_end(entry);
        if (end != cases[i].end) /* The status is unavailable before Linux 6.15. */
            assert_int_equal(end, PROCESS_ENDED_WELL);
        process_entry_finish(entry);
        assert_true(poll(&p, 1, 0) == 1 && p.revents == POLLNVAL); /* The pidfd is closed. */
        assert_true(process_entry_ended(entry));
        assert_int_equal(process_entry_end(entry), end);
        process_entry_unref(entry);
    }
}

TEST(test_more_processes_than_the_cache_holds, setup, teardown)
{
    enum { N = 300 };
    struct child children[N];
    struct process_id ids[N];
    for (int i = 0; i < N; i++) {
        children[i] = spawn();
        ids[i] = process_of_thread(table, (uint32_t)children[i].pid);
        assert_true(ids[i].pid != 0);
    }
    for (int i = 0; i < N; i++)
        assert_true(process_alive(table, ids[i]));
    for (int i = 0; i < N; i++)
        (void)close(children[i].fd);
    for (int i = 0; i < N; i++)
        reap((struct child){children[i].pid, dup(0)});
    for (int i = 0; i < N; i++)
        assert_false(process_alive(table, ids[i]));
}

static rlim_t set_descriptor_limit(rlim_t n)
{
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){n, limit.rlim_max}), 0);
    return limit.rlim_cur;
}

/* Return the id of a child without caching it in `table`. */
static struct process_id uncached_id(struct child c)
{
    struct process_id id = process_of_thread(table, (uint32_t)c.pid);
    process_table_free(table);
    table = process_table_new();
    return id;
}

TEST(test_processes_are_identified_and_signaled_without_free_descriptors, setup, teardown)
{
    REQUIRE_OWN_START_TIME();
    struct lineage l;
    struct process_entry *entry;
    siginfo_t info;
    struct child c = spawn();
    struct process_id id = uncached_id(c), recycled = {id.pid, id.start + 1};
    int first_free = dup(c.fd);
    (void)close(first_free);
    rlim_t old = set_descriptor_limit((rlim_t)first_free);
    assert_int_equal(process_identify(table, id.pid, &l), 0);
    assert_true(l.n >= 2 && process_equal(l.ids[0], id) && process_equal(l.ids[1], self()));
    assert_int_equal(process_entry_get(table, id, &entry), -EMFILE);
    assert_true(process_alive(table, id));
    assert_false(process_alive(table, recycled));
    assert_int_equal(process_signal(recycled, getuid(), SIGTERM), -ESRCH);
    assert_int_equal(process_signal(id, getuid(), SIGKILL), 0);
    assert_int_equal(waitid(P_PID, (id_t)c.pid, &info, WEXITED | WNOWAIT), 0);
    assert_int_equal(info.si_status, SIGKILL);
    assert_false(process_alive(table, id)); /* A zombie has exited. */
    (void)set_descriptor_limit(old);
    reap(c);
}

/* With a limit of 0 even the spare descriptor is useless, and poll(2) fails too. */
TEST(test_error_is_not_an_exit, setup, teardown)
{
    struct lineage l;
    struct process_entry *entry;
    struct child c = spawn();
    struct process_id id = process_of_thread(table, (uint32_t)c.pid);
    assert_int_equal(process_entry_get(table, id, &entry), 0);
    rlim_t old = set_descriptor_limit(0);
    assert_false(process_entry_ended(entry));
    assert_true(process_alive(table, id));
    assert_true(process_equal(successors_first_alive(table, &id, 1), id));
    assert_int_equal(process_identify(table, id.pid, &l), -EMFILE);
    assert_int_equal(process_signal(id, getuid(), SIGKILL), -EMFILE);
    reap(c);
    assert_false(process_alive(table, id));
    (void)set_descriptor_limit(old);
    process_entry_unref(entry);
}

TEST(test_provisional_id_matches_earlier_ids_but_authorizes_nothing, setup, teardown)
{
    REQUIRE_OWN_START_TIME();
    struct process_id id = self();
    struct process_id in_exec = {id.pid, process_seen_now(id.pid).start | PROCESS_IN_EXEC};
    struct process_id later = {id.pid, process_ticks(in_exec) + 1};
    assert_true(process_equal(id, in_exec));
    assert_false(process_equal(later, in_exec));
    assert_false(successors_authorize(table, &id, 1, &(struct lineage){.n = 1, .ids = {in_exec}}));
    /* A lock that was taken during the exec belongs to the process afterwards. */
    assert_true(successors_authorize(table, &in_exec, 1, &(struct lineage){.n = 1, .ids = {id}}));
    assert_true(process_alive(table, in_exec));
}

TEST(test_owner_id_round_trips)
{
    struct owner_namer namer, other;
    struct process_id id = {4242, 81733}, parsed = {0, 0};
    struct buf text = BUF_INIT, text2 = BUF_INIT;
    owner_namer_init(&namer, "db1/x");
    assert_string_equal(namer.host, "db1_x");
    owner_format(&namer, id, 2, &text);
    owner_format(&namer, id, 4, &text2);
    assert_false(bytes_equal(buf_bytes(&text), buf_bytes(&text2)));
    assert_true(owner_parse(&namer, buf_bytes(&text), &parsed));
    assert_true(process_equal(parsed, id));
    owner_namer_init(&other, "db2");
    assert_false(owner_parse(&other, buf_bytes(&text), &parsed));
    owner_namer_init(&other, "db1_x"); /* The next daemon of this host. */
    assert_true(owner_parse(&other, buf_bytes(&text), &parsed));
    memcpy(other.boot, "zzzzzzzz", 8); /* Another boot. */
    assert_false(owner_parse(&other, buf_bytes(&text), &parsed));
    for (size_t n = 0; n < text.size; n++) /* No truncation causes a read past the end. */
        (void)owner_parse(&namer, bytes_of(text.data, n), &parsed);
    buf_deinit(&text);
    buf_deinit(&text2);
    /* The longest possible id fits the owner size limit. */
    char host[100];
    memset(host, 'h', sizeof host);
    host[99] = '\0';
    owner_namer_init(&namer, host);
    owner_format(&namer, (struct process_id){4194304, UINT64_C(999999999999)}, UINT64_MAX, &text);
    assert_true(text.size <= 128);
    buf_deinit(&text);
}

TEST(test_malformed_owner_id_is_rejected)
{
    static const char *const rest[] = {
        "", "1", "1.", "1.2", ".2/x", "a.2/x", "1.b/x", "0.2/x", "-1.2/x", "99999999999.2/x",
    };
    struct owner_namer namer;
    struct process_id parsed;
    owner_namer_init(&namer, "h");
    for (size_t i = 0; i < sizeof rest / sizeof rest[0]; i++) {
        struct buf text = BUF_INIT;
        buf_printf(&text, "h/%s/%s", namer.boot, rest[i]);
        assert_false(owner_parse(&namer, buf_bytes(&text), &parsed));
        buf_deinit(&text);
    }
    assert_false(owner_parse(&namer, bytes_of(NULL, 0), &parsed));
    assert_false(owner_parse(&namer, bytes_str("alice"), &parsed));
}
