/* fleet-load: idle clients with the session of a mount, for tools/bench/fleet.py.
 *
 * Ten times a second it prints one line with these numbers: sessions opened, sessions lost, open
 * connections, and the CLOCK_BOOTTIME in nanoseconds at which the oldest of the clients' latest
 * acknowledged keepalives was sent. It runs until it receives a signal. */
#include "raftstore/client/client.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#define SESSION_TTL_MS 10000
#define TICK_MS        10
#define REPORT_MS      100
#define OPENING_MAX    50 /* Clients without a session yet; slows the start on a busy machine. */
#define CLIENTS_MAX    100000

struct fleet {
    struct client_config config;
    struct client **clients;
    uint64_t n_wanted, n_started, n_opened, n_lost;
    uint64_t per_second;
    uint64_t began_ms, reported_ms;
};

static void on_session(void *arg, enum client_session_event event)
{
    struct fleet *f = arg;
    f->n_opened += event == CLIENT_SESSION_OPENED;
    f->n_lost += event == CLIENT_SESSION_LOST || event == CLIENT_SESSION_ENDED;
}

static void count_socket(uv_handle_t *handle, void *arg)
{
    *(uint64_t *)arg += handle->type == UV_TCP && uv_is_active(handle);
}

static void report(const struct fleet *f)
{
    uint64_t oldest_ns = UINT64_MAX, n_connections = 0;
    for (uint64_t i = 0; i < f->n_started; i++) {
        uint64_t acked_ns = client_info(f->clients[i]).session_acked_boot_ns;
        oldest_ns = acked_ns < oldest_ns ? acked_ns : oldest_ns;
    }
    uv_walk(f->config.loop, count_socket, &n_connections);
    (void)printf("%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", f->n_opened, f->n_lost,
                 n_connections, oldest_ns);
    (void)fflush(stdout);
}

static void on_tick(uv_timer_t *timer)
{
    struct fleet *f = timer->data;
    uint64_t now_ms = uv_now(timer->loop);
    uint64_t due = (now_ms - f->began_ms) * f->per_second / 1000;
    due = due < f->n_opened + OPENING_MAX ? due : f->n_opened + OPENING_MAX;
    for (; f->n_started < due && f->n_started < f->n_wanted; f->n_started++) {
        int rc = client_new(&f->config, &f->clients[f->n_started]);
        if (rc < 0) {
            (void)fprintf(stderr, "fleet-load: cannot create a client: %s\n", strerror(-rc));
            exit(1);
        }
    }
    if (now_ms - f->reported_ms < REPORT_MS)
        return;
    f->reported_ms = now_ms;
    report(f);
}

/* Return the number in `text`, or 0 unless it is from 1 to CLIENTS_MAX. */
static uint64_t parse_count(const char *text)
{
    char *end;
    uint64_t n = strtoull(text, &end, 10);
    return *end == '\0' && n <= CLIENTS_MAX ? n : 0;
}

int main(int argc, char **argv)
{
    static struct fleet f;
    static uv_timer_t timer;
    char *message = NULL;
    if (argc < 4 || argc > 5 || (f.n_wanted = parse_count(argv[2])) == 0 ||
        (f.per_second = parse_count(argv[3])) == 0) {
        (void)fputs("usage: fleet-load ADDRESSES CLIENTS CLIENTS_PER_SECOND [TLS_DIR]\n", stderr);
        return 2;
    }
    f.config = (struct client_config){.loop = uv_default_loop(),
                                      .addresses = argv[1],
                                      .agent = "fleet-load",
                                      .host = "fleet", /* As in the certificate, mount/fleet. */
                                      .session_ttl_ms = SESSION_TTL_MS,
                                      .events_session = true,
                                      .on_session = on_session,
                                      .arg = &f};
    if (argc == 5 && tls_context_load(argv[4], &f.config.tls, &message) < 0) {
        (void)fprintf(stderr, "fleet-load: %s\n", message);
        free(message);
        return 1;
    }
    (void)signal(SIGPIPE, SIG_IGN);
    f.clients = xcalloc(f.n_wanted, sizeof(struct client *));
    f.began_ms = uv_now(f.config.loop);
    (void)uv_timer_init(f.config.loop, &timer); /* These two calls cannot fail. */
    (void)uv_timer_start(&timer, on_tick, TICK_MS, TICK_MS);
    timer.data = &f;
    return uv_run(f.config.loop, UV_RUN_DEFAULT);
}
