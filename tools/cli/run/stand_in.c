/* Renews the locks from the guard process (guard.h), after `holdfast run` has died or stopped.
 *
 * The guard has a copy of the run's state, but none of its descriptors, and so connects again.  It
 * never releases the locks: they expire after the guard has exited. */
#include "tools/cli/run/run.h"

#include "raftstore/client/resume.h"

static bool connect_again(struct run *r)
{
    struct cli *cli = r->cli;
    uint64_t session_id = client_info(cli->client).session_id;
    cli->spans = NULL;
    cli->on_session = NULL;
    cli->on_event = NULL;
    cli->on_gap = NULL;
    cli->open_with_acquire = false;
    cli->loop.data = NULL;
    if (uv_loop_init(&cli->loop) < 0 || cli_connect(cli, true) != EXIT_DONE)
        return false;
    if (!run_uses_leases(r))
        client_join_session(cli->client, session_id);
    return true;
}

void run_keep_locks(void *arg)
{
    struct run *r = arg;
    r->is_standing_in = r->is_standing_in || connect_again(r);
    if (!r->is_standing_in)
        return;
    uint64_t now_ns = clock_boot_ns(clock_system());
    if (run_uses_leases(r) && now_ns >= r->stand_in_boot_ns) {
        r->stand_in_boot_ns = now_ns + r->cli->session_ttl_ms * NS_PER_MS / 5;
        for (unsigned i = 0; i < r->grant.n; i++)
            (void)run_renew_lease(r, i, NULL, NULL);
    }
    (void)uv_run(&r->cli->loop, UV_RUN_NOWAIT);
}
