/* `holdfast events`: prints one line per lock event until interrupted.
 *
 * The lines have the format of a mount's `.holdfast/events` file.  Lines that the CLI itself adds
 * carry `from=client`.  Missed events are also reported on stderr. */
#include "tools/cli/core/subscribe.h"
#include "tools/cli/locks/locks.h"
#include "tools/cli/term/async_stdout.h"

#include "raftstore/base/fields.h"
#include "raftstore/base/json_set.h"
#include "raftstore/wire/event_line.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define POLL_MS   500
#define SILENT_MS 3000 /* Report an outage only after this long, to ignore elections. */

struct event_stream {
    struct cli *cli;
    struct cli_subscription subscription;
    struct async_stdout out;
    uv_timer_t timer;
    uint64_t silent_ms; /* Loop time at which contact was lost; 0 while connected. */
    bool outage_reported;
};

/* Append a line for an event that the CLI itself generates (`from=client`), with the field
 * `key`=`value` unless `key` is NULL. */
static void
add_own(const struct cli *cli, const char *event, const char *key, uint64_t value, struct buf *out)
{
    uint64_t wall_ms = clock_wall_ns(clock_system()) / NS_PER_MS;
    if (cli->json) {
        char time[32];
        json_t *o = json_pack("{s:s, s:s, s:s}", "time", text_of_wall(wall_ms, time), "event",
                              event, "from", "client");
        if (key != NULL)
            json_set_number(o, key, value);
        json_add_line(o, out);
        return;
    }
    field_time(out, "time", wall_ms);
    field_text(out, "event", event);
    if (key != NULL)
        field_u64(out, key, value);
    field_text(out, "from", "client");
    field_end(out);
}

static void print_own(struct event_stream *s, const char *event, const char *key, uint64_t value)
{
    struct buf line = BUF_INIT;
    add_own(s->cli, event, key, value, &line);
    async_stdout_add(&s->out, buf_bytes(&line));
    buf_deinit(&line);
}

static void on_begun(void *arg)
{
    struct event_stream *s = arg;
    async_stdout_open(&s->out, &s->cli->loop);
    print_own(s, "following", "index", s->subscription.index);
}

static void on_event(void *arg, const Hf__Event *event)
{
    struct event_stream *s = arg;
    struct buf line = BUF_INIT;
    if (s->cli->json)
        json_add_line(event_json(event), &line);
    else
        event_line(event, &line);
    async_stdout_add(&s->out, buf_bytes(&line));
    buf_deinit(&line);
}

/* Print a non-fatal notice.  Unlike cli_fail(), this does not record it for --errors. */
static void print_notice(const char *message, const char *why)
{
    (void)fprintf(stderr, "holdfast: %s%s\n", message, why);
}

static void on_missed(void *arg)
{
    struct event_stream *s = arg;
    print_own(s, "missed", NULL, 0);
    print_notice("events are missing: the cluster was unreachable for too long or was replaced; "
                 "run 'holdfast ls' to see the current locks",
                 "");
}

static void add_gap(void *arg, uint64_t bytes, struct buf *out)
{
    const struct event_stream *s = arg;
    add_own(s->cli, "gap", "bytes", bytes, out);
    print_notice("events are missing: they came faster than they were read", "");
}

static void check_connection(uv_timer_t *timer)
{
    struct event_stream *s = timer->data;
    uint64_t now = uv_now(timer->loop);
    char why[CLIENT_REASON_BYTES];
    if (client_in_touch(s->cli->client)) {
        if (s->outage_reported)
            print_notice("the cluster responds again", "");
        s->silent_ms = 0;
        s->outage_reported = false;
        return;
    }
    if (s->silent_ms == 0)
        s->silent_ms = now;
    if (s->outage_reported || now - s->silent_ms < SILENT_MS)
        return;
    client_reason(s->cli->client, why, sizeof why);
    print_notice("no response from the cluster; events resume when it is reachable: ", why);
    s->outage_reported = true;
}

static void on_access(void *arg, const struct client_reply *reply)
{
    (void)arg;
    if (reply->status == -EACCES)
        print_notice("not authorized to read this path, so its events are omitted: ", reply->text);
}

/* A mount's socket drops the events that the user may not read, which looks like an idle lock. */
static void warn_if_unreadable(const struct event_stream *s)
{
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__SHOW;
    query.path = pack_binary(bytes_str(s->subscription.prefix));
    query.brief = true;
    if (s->cli->socket != NULL && query.path.len > 0)
        (void)client_query(s->cli->client, &query, s->cli->timeout_ms, false, on_access, NULL);
}

/* Stream events until interrupted or stdout closes.  Return: the exit code. */
static int stream_events(struct event_stream *s)
{
    struct cli *cli = s->cli;
    (void)uv_timer_init(&cli->loop, &s->timer); /* These libuv calls cannot fail. */
    s->timer.data = s;
    (void)uv_timer_start(&s->timer, check_connection, POLL_MS, POLL_MS);
    warn_if_unreadable(s);
    bool ended = cli_run(cli, &s->out.ended);
    async_stdout_close(&s->out);
    uv_close((uv_handle_t *)&s->timer, NULL);
    if (ended && s->out.error != 0)
        return cli_fail(EXIT_CANT_WRITE, "cannot write the events: %s", strerror(s->out.error));
    if (ended)
        return EXIT_DONE;
    return cli->interrupted ? EXIT_SIGNAL : cli_fail_status(cli, -ETIMEDOUT, "events", "");
}

int cli_events(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    struct event_stream *s = xcalloc(1, sizeof *s);
    (void)options;
    s->cli = cli;
    s->subscription.on_begun = on_begun;
    s->subscription.on_event = on_event;
    s->subscription.on_gap = on_missed;
    s->subscription.arg = s;
    s->out.add_gap = add_gap;
    s->out.arg = s;
    int code = subscribe_begin(&s->subscription, cli, "events", n, words);
    if (code == EXIT_DONE)
        code = stream_events(s);
    cli_disconnect(cli); /* Also finishes closing the libuv handles. */
    subscribe_deinit(&s->subscription);
    free(s);
    return code;
}
