/* Tests the path handling, exit codes and child process of `holdfast run`. */

#include "tests/unit/support/test.h"
#include "tools/cli/run/run.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

TEST(signal_names_are_parsed)
{
    static const struct {
        const char *text;
        int number;
    } cases[] = {
        {"TERM", SIGTERM}, {"SIGTERM", SIGTERM}, {"15", 15},         {"KILL", SIGKILL},
        {"USR1", SIGUSR1}, {"64", 64},           {"0", -EINVAL},     {"65", -EINVAL},
        {"", -EINVAL},     {"SIG", -EINVAL},     {"term", -EINVAL},  {"TERM ", -EINVAL},
        {"-9", -EINVAL},   {"SIGSIG", -EINVAL},  {"99999", -EINVAL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        if (text_signal(cases[i].text) != cases[i].number)
            fail_msg("'%s': %d", cases[i].text, text_signal(cases[i].text));
}

TEST(names_are_joined)
{
    static const struct {
        const char *directory, *name, *joined;
    } cases[] = {
        {"/locks", "a", "/locks/a"},        {"/", "a", "/a"},
        {"/locks", "/other/a", "/other/a"}, {"/locks", "./a//b/./c", "/locks/a/b/c"},
        {"/locks", "a/", "/locks/a"},       {"/locks", "..a/b..", "/locks/..a/b.."},
        {"/locks", "", "/locks"},           {"/locks", "../a", NULL},
        {"/locks", "a/..", NULL},           {"/locks", "/a/../b", NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *joined = place_join(cases[i].directory, cases[i].name);
        if (cases[i].joined == NULL)
            assert_null(joined);
        else
            assert_string_equal(joined, cases[i].joined);
        free(joined);
    }
}

TEST(paths_outside_a_mount_are_rejected)
{
    char directory[] = "/tmp/hf-unit-XXXXXX", loop[64], self[64];
    static const char *const names[] = {"/", "/etc", "/etc/passwd", "/no/such/directory/x",
                                        "x", "./x",  "../x",        "/etc/passwd/x"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct place p = {0};
        assert_int_equal(place_find(names[i], false, &p), EXIT_NOT_HOLDFAST);
        assert_int_equal(place_find(names[i], true, &p), EXIT_NOT_HOLDFAST);
        assert_null(p.root);
    }
    struct place p = {0};
    assert_int_equal(place_find("", false, &p), EXIT_USAGE);
    assert_non_null(mkdtemp(directory));
    (void)snprintf(loop, sizeof loop, "%s/loop", directory);
    (void)snprintf(self, sizeof self, "%s/self", directory);
    assert_int_equal(symlink("self/../loop", loop), 0);
    assert_int_equal(symlink(directory, self), 0);
    assert_int_equal(place_find(loop, false, &p), EXIT_NOT_HOLDFAST);
    assert_int_equal(unlink(loop), 0);
    assert_int_equal(unlink(self), 0);
    assert_int_equal(rmdir(directory), 0);
}

TEST(tree_locks_cover_their_descendants)
{
    static const struct {
        const char *tree, *lock;
        bool covers;
    } cases[] = {
        {"a/.holdfast", "a/b", true},
        {"a/.holdfast", "a/b/c", true},
        {"a/.holdfast", "a/b/.holdfast", true},
        {"a/.holdfast", "a/.holdfast", false},
        {"a/.holdfast", "a", false},
        {"a/.holdfast", "ab", false},
        {"a/.holdfast", "ab/c", false},
        {"a/.holdfast", "b/a/c", false},
        {"a/b/.holdfast", "a/c", false},
        {"a/b/.holdfast", "a/.holdfast", false},
        {"a", "a/b", false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        if (lock_covers(bytes_str(cases[i].tree), bytes_str(cases[i].lock)) != cases[i].covers)
            fail_msg("%s, %s", cases[i].tree, cases[i].lock);
}

/* PostgreSQL finds the same names: tests/interop/case_postgresql.py. */
TEST(tokens_become_postgresql_options)
{
    char job[] = "job", other[] = "Reports/night_2-é";
    const struct place places[] = {{.path = job}, {.path = other}};
    static const struct {
        const char *before;
        unsigned n;
        const char *options;
    } cases[] = {
        {NULL, 1, "-c holdfast.token_job=17"},
        {"", 1, "-c holdfast.token_job=17"},
        {"-c jit=off", 2,
         "-c jit=off -c holdfast.token_job=17 -c holdfast.token_$52eports$2fnight_2$2d$c3$a9=18"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct cli_grant grant = {cases[i].n, {0, 1}, {17, 18}};
        char *options = pgoptions_new(cases[i].before, places, &grant);
        assert_string_equal(options, cases[i].options);
        free(options);
    }
}

TEST(wait_statuses_map_to_exit_codes)
{
    assert_int_equal(child_exit_code(W_EXITCODE(0, 0)), 0);
    assert_int_equal(child_exit_code(W_EXITCODE(255, 0)), 255);
    assert_int_equal(child_exit_code(W_EXITCODE(0, SIGKILL)), 137);
    assert_int_equal(child_exit_code(W_EXITCODE(0, SIGSEGV) | WCOREFLAG), 139);
}

/* ---- Processes -------------------------------------------------------------------------- */

struct rig {
    uv_loop_t loop;
    struct child child;
    int n_signals;
    int n_continued;
};

static void on_signal(void *arg, struct signal_note note)
{
    struct rig *rig = arg;
    rig->n_signals += note.number == SIGTERM;
}

static void on_continue(void *arg)
{
    ((struct rig *)arg)->n_continued++;
}

static void rig_init(struct rig *rig)
{
    const struct child_callbacks callbacks = {on_signal, on_continue, rig};
    struct sigaction old;
    memset(rig, 0, sizeof *rig);
    assert_int_equal(uv_loop_init(&rig->loop), 0);
    assert_int_equal(sigaction(SIGPIPE, NULL, &old), 0);
    assert_int_equal(child_init(&rig->child, &rig->loop, &callbacks, &old), 0);
    uv_ref((uv_handle_t *)&rig->child
               .polls[CHILD_SIGNALS]); /* No client keeps the loop alive in this test. */
}

/* Return: exit code. */
static int rig_end(struct rig *rig)
{
    while (rig->child.pid != 0 && !rig->child.over)
        (void)uv_run(&rig->loop, UV_RUN_ONCE);
    int code = child_exit_code(rig->child.status);
    (void)sigprocmask(SIG_SETMASK, &rig->child.old_mask, NULL);
    child_deinit(&rig->child);
    assert_int_equal(uv_loop_close(&rig->loop), 0);
    return code;
}

static int run_shell(const char *script)
{
    struct rig rig;
    char *words[] = {"sh", "-c", (char *)(uintptr_t)script, NULL};
    rig_init(&rig);
    assert_int_equal(child_start(&rig.child, words), 0);
    int code = rig_end(&rig);
    return code;
}

TEST(exit_status_of_the_command_is_returned)
{
    assert_int_equal(run_shell("exit 0"), 0);
    assert_int_equal(run_shell("exit 42"), 42);
    assert_int_equal(run_shell("kill -KILL $$"), 128 + SIGKILL);
    /* Background processes are awaited, but their exit status is ignored. */
    assert_int_equal(run_shell("(sleep 0.05; exit 3) & exit 4"), 4);
    assert_int_equal(waitpid(-1, NULL, WNOHANG), -1);
}

TEST(exec_failures_are_reported)
{
    static const struct {
        const char *name;
        int code, error;
    } cases[] = {
        {"/no/such/program", 127, -ENOENT},
        {"no-such-program", 127, -ENOENT},
        {"", 127, -ENOENT},
        {"/etc/passwd", 126, -EACCES},
        {"/", 126, -EACCES},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct rig rig;
        char *words[] = {(char *)(uintptr_t)cases[i].name, NULL};
        rig_init(&rig);
        assert_int_equal(child_start(&rig.child, words), 0);
        while (!rig.child.ended)
            (void)uv_run(&rig.loop, UV_RUN_ONCE);
        assert_int_equal(child_exec_error(&rig.child), cases[i].error);
        assert_int_equal(rig_end(&rig), cases[i].code);
    }
}

/* A signal from this process itself would count as one that a failed write has raised. */
static void receive_sigterm(void)
{
    pid_t pid = fork();
    if (pid == 0)
        _exit(kill(getppid(), SIGTERM));
    assert_int_equal(waitpid(pid, NULL, 0), pid);
}

/* `holdfast run` handles a signal itself until the command has started. */
TEST(signals_are_forwarded_once_the_command_runs)
{
    struct rig rig;
    char *words[] = {"sh", "-c", "trap 'exit 9' TERM; echo; while :; do sleep 0.01; done", NULL};
    int fds[2], out = dup(STDOUT_FILENO);
    char c;
    rig_init(&rig);
    receive_sigterm();
    while (rig.n_signals == 0)
        (void)uv_run(&rig.loop, UV_RUN_ONCE);
    assert_int_equal(pipe(fds), 0);
    assert_int_equal(dup2(fds[1], STDOUT_FILENO), STDOUT_FILENO);
    assert_int_equal(child_start(&rig.child, words), 0);
    assert_int_equal(dup2(out, STDOUT_FILENO), STDOUT_FILENO);
    assert_int_equal(read(fds[0], &c, 1), 1); /* The trap is set. */
    receive_sigterm();
    assert_int_equal(rig_end(&rig), 9);
    assert_int_equal(rig.n_signals, 1);
    (void)close(fds[0]);
    (void)close(fds[1]);
    (void)close(out);
}

/* The signal reaches the command, its child and an orphaned grandchild. */
TEST(all_descendants_are_signalled)
{
    struct rig rig;
    char *words[] = {"sh", "-c",
                     "trap '' TERM; (sleep 1000 & exec sleep 1000) & "
                     "(sh -c 'echo $$; exec sleep 1000' & :) ; wait; exit 5",
                     NULL};
    int fds[2], out = dup(STDOUT_FILENO);
    char text[32] = "";
    rig_init(&rig);
    assert_int_equal(pipe(fds), 0);
    assert_int_equal(dup2(fds[1], STDOUT_FILENO), STDOUT_FILENO);
    assert_int_equal(child_start(&rig.child, words), 0);
    assert_int_equal(dup2(out, STDOUT_FILENO), STDOUT_FILENO);
    assert_true(read(fds[0], text, sizeof text - 1) > 0);
    pid_t orphan = (pid_t)strtol(text, NULL, 10);
    assert_true(orphan > 0 && kill(orphan, 0) == 0);
    child_stop(&rig.child, SIGKILL);
    assert_int_equal(rig_end(&rig), 128 + SIGKILL);
    assert_int_equal(kill(orphan, 0), -1); /* The orphan was reparented to the guard. */
    (void)close(fds[0]);
    (void)close(fds[1]);
    (void)close(out);
}
