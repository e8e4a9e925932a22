/* run: the locks while they are held, and their end.
 *
 * They hang on this process's session, and end with it.  --at-least wants more: that they stay when
 * the command has ended, and this process or its host right after it.  Nothing that is done then could
 * see to that, so they are leases from the beginning:
 *
 *     granted for --ttl --> renewed once, for --at-least --> the command runs
 *         --> when less than --ttl is left: renewed for that again and again, as a session would be
 *         --> the command ends --> released, or what is left of --at-least stays as their ttl
 *
 * Whatever dies on the way, there is no moment in which a lock is free too early, and none is kept for
 * longer than --at-least or, after the last sign of life, --ttl.  While the command runs, each
 * lease has the grace period added to its ttl.  A lock-delay is unsuitable: it would also apply
 * when --at-least expires after the command has exited. */
#include "tools/cli/run/run.h"

#include "raftstore/client/deadline.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define ANSWER_MS 5000 /* Then they end by themselves. */
#define LOOK_MS   1000 /* From one look at leases to the next, at most. */

bool run_leases(const struct run *r)
{
    return r->cli->at_least_ms != 0;
}

static uint64_t now_boot_ns(void)
{
    return clock_boot_ns(clock_system());
}

/* Return the ttl to request for a lease that the command can rely on for `ttl_ms`. */
static uint64_t with_grace(const struct run *r, uint64_t ttl_ms)
{
    uint64_t sum_ms = ttl_ms + r->cli->grace_ms;
    return sum_ms < WIRE_TTL_MS_MAX ? sum_ms : WIRE_TTL_MS_MAX;
}

/* Return the longest time that the cluster keeps the locks without a renewal. */
static uint64_t longest_ttl_ms(const struct run *r)
{
    const struct cli *cli = r->cli;
    return with_grace(r, cli->at_least_ms > cli->session_ttl_ms ? cli->at_least_ms
                                                                : cli->session_ttl_ms);
}

/* ---- One command for each lock ---------------------------------------------------------- */

static void on_ordered(void *arg, const struct client_result *result)
{
    struct run_hold *h = arg;
    struct run *r = h->run;
    bool done = result->status == 0 && result->result->code == WIRE_CODE_OK;
    h->deadline_boot_ns = done ? result->deadline_boot_ns : 0;
    r->timed_out |= result->status != 0;
    r->ordered = --r->n_orders == 0;
}

/* Wait for the answers.  Return: were all there in time? */
static bool order(struct run *r, Hf__Command *command)
{
    r->ordered = r->timed_out = false;
    for (unsigned i = 0; i < r->n; i++) {
        ProtobufCBinaryData path = pack_binary(bytes_str(r->places[r->first + i].path));
        command->paths = &path;
        command->n_paths = 1;
        command->token = r->token + i;
        r->holds[i].run = r;
        r->holds[i].deadline_boot_ns = 0;
        if (client_command(r->cli->client, command, ANSWER_MS, on_ordered, &r->holds[i], NULL) == 0)
            r->n_orders++;
    }
    return (r->n_orders == 0 || cli_run(r->cli, &r->ordered)) && !r->timed_out;
}

void run_give_back(struct run *r, unsigned first, unsigned n, uint64_t token)
{
    for (unsigned i = 0; i < n; i++) {
        Hf__Command command = HF__COMMAND__INIT;
        ProtobufCBinaryData path = pack_binary(bytes_str(r->places[first + i].path));
        command.op = WIRE_OP_RELEASE;
        command.paths = &path;
        command.n_paths = 1;
        command.token = token + i;
        /* Refused: the client is closing.  It ends with the session, or soon after it. */
        (void)client_command(r->cli->client, &command, CLIENT_NO_TIMEOUT, NULL, NULL, NULL);
    }
}

/* ---- Leases ----------------------------------------------------------------------------- */

static void on_lost(void *arg, struct client_lease *lease, uint32_t reason)
{
    struct run_hold *h = arg;
    (void)lease;
    run_lose(h->run, reason == WIRE_CODE_EXPIRED ? run_lost_silence : "ended by the cluster");
}

static void on_kept(void *arg, const struct client_result *result)
{
    struct run_hold *h = arg;
    h->asked = false;
    if (h->lease == NULL || result->status != 0)
        return; /* It is asked again. */
    if (result->result->code == WIRE_CODE_OK) {
        client_lease_renewed(h->lease, result->result->stamp_ns, result->result->ttl_ms,
                             result->deadline_boot_ns);
        client_lease_keep(h->lease, true);
        h->kept = true;
    } else if (result->result->code == WIRE_CODE_NOT_HELD ||
               result->result->code == WIRE_CODE_NOT_OWNER) {
        client_lease_ended(h->lease, result->result->code);
    }
}

/* It was to last for --at-least; from now on, for as long as we live. */
static void keep(struct run_hold *h, unsigned i)
{
    struct run *r = h->run;
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path = pack_binary(bytes_str(r->places[r->first + i].path));
    command.op = WIRE_OP_RENEW;
    command.flags = WIRE_F_NO_LESS;
    command.paths = &path;
    command.n_paths = 1;
    command.token = r->token + i;
    command.ttl_ms = with_grace(r, r->cli->session_ttl_ms);
    uint64_t timeout_ms = r->cli->session_ttl_ms / 3 + 1;
    h->asked = client_command(r->cli->client, &command, timeout_ms, on_kept, h, NULL) == 0;
}

static void on_look(uv_timer_t *timer)
{
    struct run *r = timer->data;
    uint64_t soon_ns = now_boot_ns() + r->cli->session_ttl_ms * NS_PER_MS / 3 * 2;
    for (unsigned i = 0; i < r->n; i++) {
        struct run_hold *h = &r->holds[i];
        uint64_t end_ns = h->lease != NULL ? client_lease_deadline_boot_ns(h->lease) : 0;
        if (end_ns != 0 && end_ns < soon_ns && !h->kept && !h->asked)
            keep(h, i);
    }
}

/* Nobody looks after the leases any more. */
static void forget(struct run *r)
{
    (void)uv_timer_stop(&r->keeper);
    for (unsigned i = 0; i < WIRE_PATHS_MAX; i++) {
        client_lease_free(r->holds[i].lease);
        r->holds[i].lease = NULL;
    }
}

static int begin_leases(struct run *r)
{
    uint64_t look_ms = r->cli->session_ttl_ms / 10 + 1;
    Hf__Command command = HF__COMMAND__INIT;
    command.op = WIRE_OP_RENEW;
    command.ttl_ms = longest_ttl_ms(r);
    bool ordered = order(r, &command);
    if (r->cli->interrupted) /* Perhaps in the moment of the answer. */
        return -EINTR;
    if (!ordered)
        return -ETIMEDOUT;
    r->least_boot_ns = now_boot_ns() + r->cli->at_least_ms * NS_PER_MS;
    for (unsigned i = 0; i < r->n; i++)
        if (deadline_before_grace(r->holds[i].deadline_boot_ns, r->cli->grace_ms) <= now_boot_ns())
            return -ESTALE;
    for (unsigned i = 0; i < r->n; i++) {
        struct run_hold *h = &r->holds[i];
        h->asked = h->kept = false;
        h->lease =
            client_lease_new(r->cli->client, bytes_str(r->places[r->first + i].path), r->token + i,
                             command.ttl_ms, h->deadline_boot_ns, false, on_lost, h);
        client_lease_reserve_grace(h->lease);
    }
    look_ms = look_ms < LOOK_MS ? look_ms : LOOK_MS;
    (void)uv_timer_start(&r->keeper, on_look, look_ms, look_ms); /* Never fails. */
    return 0;
}

int run_hold_begin(struct run *r)
{
    if (r->cli->interrupted)
        return -EINTR;
    if (run_leases(r))
        return begin_leases(r);
    return client_session_live(r->cli->client) ? 0 : -ESTALE;
}

bool run_hold_is_live(const struct run *r)
{
    bool live = true;
    if (!run_leases(r))
        return client_session_live(r->cli->client);
    for (unsigned i = 0; i < r->n; i++)
        live = live && r->holds[i].lease != NULL &&
               client_lease_deadline_boot_ns(r->holds[i].lease) > now_boot_ns();
    return live;
}

uint64_t run_hold_grace_end_boot_ns(const struct run *r)
{
    uint64_t first_ns = UINT64_MAX;
    if (!run_leases(r))
        return client_session_grace_end_boot_ns(r->cli->client);
    for (unsigned i = 0; i < r->n; i++) {
        uint64_t end_ns = client_lease_grace_end_boot_ns(r->holds[i].lease, r->cli->grace_ms);
        first_ns = end_ns < first_ns ? end_ns : first_ns;
    }
    return first_ns;
}

/* ---- The end ---------------------------------------------------------------------------- */

void run_release(struct run *r)
{
    Hf__Command command = HF__COMMAND__INIT;
    command.op = WIRE_OP_RELEASE;
    forget(r);
    if (run_leases(r))
        r->cli->interrupted = false; /* Without a session to end with they need it more. */
    (void)order(r, &command);        /* Interrupted: they end with the session. */
    if (r->timed_out)
        (void)cli_fail(0,
                       "the cluster does not answer; what was locked becomes free within %llu ms",
                       (unsigned long long)longest_ttl_ms(r));
}

/* Whoever asks why the lock is held is told that nobody works any more. */
static void leave_note(struct run *r, int exit_code)
{
    char note[WIRE_NOTE_BYTES_MAX + 1];
    Hf__Command command = HF__COMMAND__INIT;
    (void)snprintf(note, sizeof note, "ended with status %d, kept by --at-least: %s", exit_code,
                   run_note(r));
    command.op = WIRE_OP_NOTE;
    command.note = pack_binary(bytes_str(note));
    (void)order(r, &command); /* Else the old one stays. */
}

void run_hold_end(struct run *r, int exit_code)
{
    uint64_t now_ns = now_boot_ns();
    if (!run_leases(r) || now_ns >= r->least_boot_ns) {
        run_release(r);
        return;
    }
    Hf__Command command = HF__COMMAND__INIT;
    uint64_t left_ms = (r->least_boot_ns - now_ns + NS_PER_MS - 1) / NS_PER_MS;
    forget(r);
    command.op = WIRE_OP_RENEW;
    command.ttl_ms = left_ms > WIRE_TTL_MS_MIN ? left_ms : WIRE_TTL_MS_MIN;
    if (order(r, &command)) /* Else they stay as they are: for as long, or a --ttl longer. */
        leave_note(r, exit_code);
}

void run_hold_deinit(struct run *r)
{
    forget(r);
    uv_close((uv_handle_t *)&r->keeper, NULL);
}
