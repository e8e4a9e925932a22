#include "fs/program/daemon/restart_gate.h"

#include "raftstore/client/resume.h"

#define POLL_MS        5u
#define RENEW_WAIT_MS  2000u /* Enough for a connection and a commit on a slow link and disk. */
#define SOCKET_WAIT_MS 1500u /* Exceeds a client's longest pause between connection attempts. */

static void on_poll(uv_timer_t *timer)
{
    struct restart_gate *g = timer->data;
    uint64_t now_ms = uv_now(timer->loop);
    if (!g->is_renewed) {
        if (now_ms < g->until_ms && client_has_due_renewal(g->client))
            return;
        g->is_renewed = true;
        g->until_ms = now_ms + SOCKET_WAIT_MS;
        proxy_listen(g->proxy);
    }
    unsigned n_sessions = proxy_flush(g->proxy);
    if (now_ms < g->until_ms && n_sessions < crash_context()->n_socket_sessions)
        return;
    crash_context()->n_socket_sessions = n_sessions;
    proxy_serve_all(g->proxy);
    (void)uv_timer_stop(timer); /* Never fails. */
    g->on_open(g->arg);
}

uint64_t restart_gate_max_ms(void)
{
    return RENEW_WAIT_MS + SOCKET_WAIT_MS + 2 * POLL_MS;
}

void restart_gate_start(struct restart_gate *g)
{
    uv_update_time(g->timer.loop);
    g->timer.data = g;
    g->until_ms = uv_now(g->timer.loop) + RENEW_WAIT_MS;
    (void)uv_timer_start(&g->timer, on_poll, 0, POLL_MS); /* Never fails. */
}
