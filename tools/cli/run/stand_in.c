/* Renews and frees the locks from the guard process (guard.h), after `holdfast run` has died or stopped.
 *
 * The guard has a copy of the run's state as of the job's start, but none of its descriptors, and so
 * connects again. */
#include "tools/cli/run/run.h"

#include "raftstore/client/resume.h"
#include "raftstore/client/session_retry.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#define CONNECT_POLL_MS 2
#define UNUSED_SEQ      (UINT64_C(1) << 48) /* Above every sequence number that `run` has used. */

static bool connect_again(struct run *r, bool has_run_died)
{
    struct cli *cli = r->cli;
    cli->spans = NULL;
    cli->trace = (struct trace_context){};
    cli->on_session = NULL;
    cli->on_event = NULL;
    cli->on_gap = NULL;
    cli->is_checking_holds = NULL;
    cli->open_with_acquire = false;
    cli->loop.data = NULL;
    uint64_t session_id = client_info(cli->client).session_id;
    if (uv_loop_init(&cli->loop) < 0 || cli_connect(cli, true) != EXIT_DONE)
        return false;
    /* The inherited timers and leases belong to the loop and the client of `run`. */
    (void)uv_timer_init(&cli->loop, &r->renew_timer); /* Cannot fail. */
    (void)uv_timer_init(&cli->loop, &r->message_timer);
    memset(r->holds, 0, sizeof r->holds);
    /* Any session can extend a lease, but only the one that has acquired it can shorten it. */
    if (session_id != 0 && (has_run_died || !run_uses_leases(r)))
        client_join_session(cli->client, session_id, has_run_died ? UNUSED_SEQ : 1);
    return true;
}

static bool stand_in(struct run *r, bool has_run_died)
{
    r->is_standing_in = r->is_standing_in || connect_again(r, has_run_died);
    return r->is_standing_in;
}

void run_keep_locks(void *arg)
{
    struct run *r = arg;
    if (!stand_in(r, false))
        return;
    uint64_t now_ns = clock_boot_ns(clock_system());
    if (run_uses_leases(r) && now_ns >= r->stand_in_boot_ns) {
        r->stand_in_boot_ns = now_ns + r->cli->session_ttl_ms * NS_PER_MS / 5;
        for (unsigned i = 0; i < r->grant.n; i++)
            (void)run_renew_lease(r, i, NULL, NULL); /* The next round retries, within the TTL. */
    }
    (void)uv_run(&r->cli->loop, UV_RUN_NOWAIT);
}

/* The reader of a pipe from `run` must not wait for the cluster. */
static void detach_streams(void)
{
    int fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    for (int stream = STDIN_FILENO; stream <= STDERR_FILENO && fd >= 0; stream++)
        (void)dup2(fd, stream);
    if (fd > STDERR_FILENO)
        (void)close(fd);
}

static bool wait_for_leader(struct cli *cli)
{
    uint64_t end_ns = clock_mono_ns(clock_system()) + RUN_RESPONSE_MS * NS_PER_MS;
    while (!client_info(cli->client).connected) {
        if (cli_is_refused(cli) || clock_mono_ns(clock_system()) >= end_ns)
            return false;
        cli_sleep(cli, CONNECT_POLL_MS);
    }
    return true;
}

void run_free_locks(void *arg, int exit_code)
{
    struct run *r = arg;
    r->run_ms = (clock_boot_ns(clock_system()) - r->start_boot_ns) / NS_PER_MS;
    r->result = LOCK_OUTCOME_EXITED + (uint32_t)exit_code;
    detach_streams();
    if (!stand_in(r, true) || !wait_for_leader(r->cli))
        return; /* The locks expire. */
    client_set_outcome(r->cli->client, r->result, r->run_ms);
    run_hold_end(r, exit_code);
    if (run_uses_leases(r) && client_is_session_loss(r->holds[0].code))
        run_hold_end(r, exit_code);              /* The leases outlive that session. */
    if (r->may_be_broken || !run_uses_leases(r)) /* Closing a session does not reveal a break. */
        run_confirm_stop(r);
    cli_disconnect(r->cli);
}

[[noreturn]] static void guard_wait(struct run *r, int link_fd)
{
    char byte;
    (void)setsid();
    helper_rename(PROCESS_RUN_GUARD);
    (void)helper_begin(link_fd); /* All signals stay blocked. */
    detach_streams();
    if (recv(link_fd, &byte, 1, 0) == 0 && stand_in(r, true) && wait_for_leader(r->cli)) {
        if (run_uses_leases(r)) { /* A lease that was just granted would outlive the session. */
            run_abandon_owner(r);
            (void)cli_settle(r->cli);
        }
        cli_disconnect(r->cli);
    }
    _exit(0);
}

void run_guard_wait(struct run *r)
{
    int fds[2];
    run_end_wait_guard(r);
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) < 0)
        return;
    if (fork() == 0)
        guard_wait(r, fds[0]);
    (void)close(fds[0]);
    r->wait_guard_fd = fds[1];
}

void run_end_wait_guard(struct run *r)
{
    if (r->wait_guard_fd < 0)
        return;
    /* The byte tells that process that this one lives.  The call fails only if it has exited. */
    (void)send(r->wait_guard_fd, "", 1, MSG_NOSIGNAL);
    (void)close(r->wait_guard_fd);
    r->wait_guard_fd = -1;
}
