/* `holdfast dev`: runs a temporary cluster until a signal arrives or the user's command exits. */
#include "tools/cli/dev/dev.h"

#include "tools/cli/run/run.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define GRACE_MS  5000 /* Time between SIGTERM and SIGKILL for the command's processes. */
#define RESCAN_MS 100  /* Interval of further SIGKILLs, for processes that were forked meanwhile. */

struct dev {
    uv_loop_t *loop;
    struct workspace workspace;
    struct endpoints endpoints;
    struct child child; /* The user's command, and this process's signals. */
    int link_fd;        /* Socket to the supervisor. */
    uv_poll_t link_poll;
    int stop_signal; /* The signal that arrived while no command was running, or 0. */
    bool is_ready;
    bool is_mounted;
    bool has_failed;
};

static void on_signal(void *arg, struct signal_note note)
{
    struct dev *d = arg;
    d->stop_signal = note.number;
}

static void on_continue(void *arg)
{
    (void)arg;
}

static void on_report(uv_poll_t *poll, int status, int events)
{
    struct dev *d = poll->data;
    char report = 0;
    (void)status, (void)events; /* recv() reports any error. */
    if (recv(d->link_fd, &report, 1, MSG_DONTWAIT) < 0 && errno == EAGAIN)
        return;
    if (report == SUPERVISOR_READY || report == SUPERVISOR_READY_MOUNTED) {
        d->is_ready = true;
        d->is_mounted = report == SUPERVISOR_READY_MOUNTED;
        return;
    }
    if (report != SUPERVISOR_FAILED)
        cli_report("the temporary cluster failed: its supervisor process was killed");
    d->has_failed = true;
    (void)uv_poll_stop(poll);
}

static bool should_stop(const struct dev *d)
{
    return d->has_failed || d->stop_signal != 0;
}

/* ---- The user's command ---------------------------------------------------------------------- */

static void on_grace_expired(uv_timer_t *timer)
{
    child_stop(timer->data, SIGKILL);
}

/* Terminate the command and its descendants, so that none of them outlives its locks. */
static void terminate_command(struct dev *d)
{
    uv_timer_t timer;
    if (d->child.over)
        return;
    (void)uv_timer_init(d->loop, &timer); /* These timer calls cannot fail. */
    timer.data = &d->child;
    uv_update_time(d->loop);
    (void)uv_timer_start(&timer, on_grace_expired, GRACE_MS, RESCAN_MS);
    /* A process that may not be signaled, such as one started by sudo, is abandoned. */
    uint64_t deadline_ms = uv_now(d->loop) + 2 * (uint64_t)GRACE_MS;
    child_stop(&d->child, SIGTERM);
    while (!d->child.over && uv_now(d->loop) < deadline_ms)
        (void)uv_run(d->loop, UV_RUN_ONCE);
    uv_close((uv_handle_t *)&timer, NULL);
    (void)uv_run(d->loop, UV_RUN_NOWAIT);
}

static int run_command(struct dev *d, char **command)
{
    int rv = child_start(&d->child, command);
    if (rv < 0)
        return cli_fail(EXIT_OS, "cannot create a process for %s: %s; check the limit on processes",
                        command[0], strerror(-rv));
    while (!d->child.ended && !d->has_failed)
        (void)uv_run(d->loop, UV_RUN_ONCE);
    terminate_command(d);
    rv = child_exec_error(&d->child);
    if (rv < 0)
        (void)cli_fail(0, "cannot run %s: %s", command[0], strerror(-rv));
    return child_exit_code(d->child.status);
}

/* ---- Main flow ------------------------------------------------------------------------------- */

/* Set the variables and print where the cluster is.  Return: an exit code. */
static int announce(const struct dev *d, bool has_command)
{
    const struct endpoints *e = &d->endpoints;
    char address[DEV_ADDRESS_BYTES];
    int code = EXIT_DONE;
    char *url = xasprintf("http://%s", address_format(&e->gateway, address, sizeof address));
    char *script = environment_apply(e->listen[ENDPOINT_CLIENT], url,
                                     d->is_mounted ? d->workspace.mount_point : NULL);
    if (e->is_exposed)
        cli_report("warning: the gateway on %s is unauthenticated: any client that reaches it can "
                   "acquire, break and read every lock",
                   e->listen[ENDPOINT_GATEWAY]);
    if (has_command)
        cli_report("the temporary cluster is ready; web UI: %s/ui", url);
    else if (dprintf(STDOUT_FILENO,
                     "%s# Web UI: %s/ui\n# Press Ctrl-C to stop the cluster and delete its data.\n",
                     script, url) < 0)
        code = cli_fail(EXIT_CANT_WRITE, "cannot write to standard output: %s", strerror(errno));
    free(script);
    free(url);
    return code;
}

static int use_cluster(struct dev *d, char **command)
{
    while (!d->is_ready && !should_stop(d))
        (void)uv_run(d->loop, UV_RUN_ONCE);
    if (should_stop(d))
        return command != NULL ? 128 + d->stop_signal : EXIT_DONE;
    int code = announce(d, command != NULL);
    if (command != NULL)
        return run_command(d, command);
    while (code == EXIT_DONE && !should_stop(d))
        (void)uv_run(d->loop, UV_RUN_ONCE);
    return code;
}

static int run_cluster(struct dev *d, char **command)
{
    char report;
    pid_t supervisor = supervisor_start(&d->workspace, &d->endpoints, &d->link_fd);
    int code, rv = supervisor < 0 ? supervisor : uv_poll_init(d->loop, &d->link_poll, d->link_fd);
    if (rv < 0) {
        code = cli_fail(EXIT_OS,
                        "cannot start the temporary cluster: %s; check the limits on processes and "
                        "open files",
                        strerror(-rv));
    } else {
        d->link_poll.data = d;
        (void)uv_poll_start(&d->link_poll, UV_READABLE, on_report);
        code = use_cluster(d, command);
        uv_close((uv_handle_t *)&d->link_poll, NULL);
    }
    if (supervisor < 0)
        return code;
    (void)shutdown(d->link_fd, SHUT_WR);
    (void)waitpid(supervisor, NULL, 0); /* Fails if child.c has already reaped the supervisor. */
    while (recv(d->link_fd, &report, 1, MSG_DONTWAIT) == 1)
        d->has_failed |= report == SUPERVISOR_FAILED;
    (void)close(d->link_fd);
    return d->has_failed ? EXIT_UNAVAILABLE : code;
}

static int run_with_signals(struct dev *d, const struct cli *cli, char **command)
{
    const struct child_callbacks callbacks = {on_signal, on_continue, d};
    /* A shell starts background jobs with SIGINT ignored, but `kill -INT` must stop the cluster. */
    if (command == NULL)
        (void)signal(SIGINT, SIG_DFL);
    int rv = child_init(&d->child, d->loop, &callbacks, &cli->old_pipe);
    if (rv < 0)
        return cli_fail(EXIT_OS, "cannot set up signal handling: %s; check the limit on open files",
                        strerror(-rv));
    int code = workspace_create(&d->workspace);
    if (code == EXIT_DONE) {
        code = run_cluster(d, command);
        workspace_remove(&d->workspace); /* The supervisor may have been killed. */
    }
    workspace_deinit(&d->workspace);
    child_deinit(&d->child);
    return code;
}

int cli_dev(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    struct dev d = {.loop = &cli->loop};
    if (n > 0)
        return cli_fail(EXIT_USAGE,
                        "dev: unexpected argument '%s': put '--' before the command to run",
                        words[0]);
    if (options->command != NULL && options->command[0] == NULL)
        return cli_fail(EXIT_USAGE, "dev: missing command after '--' (see holdfast dev --help)");
    int code = endpoints_init(&d.endpoints, options->listen_unauthenticated);
    if (code == EXIT_DONE)
        code = run_with_signals(&d, cli, options->command);
    endpoints_deinit(&d.endpoints);
    return code;
}
