/* Handles the cluster's results, failures and events for commands.  command.c describes their
 * states. */
#include "raftstore/client/command_internal.h"
#include "raftstore/client/resume.h"

#include <errno.h>

#define BUSY_BACKOFF_MS    4
#define BUSY_MAX_MS        500
#define UNKNOWN_BACKOFF_MS 20
/* Interval for resending a command that waits for a lock, in case its event is lost. */
#define QUEUED_POLL_MS 30000
/* Delay before a waiting command is resent after its cancel, in case its event is lost. */
#define CANCEL_POLL_MS 200

/* Record the latency of a command's first response. */
static void count_response(struct client *c, struct command *k)
{
    if (!k->internal && !k->orphan && !k->counted)
        stats_answered(c, &c->stats.commands, k->sent_boot_ns);
    k->counted = true;
}

static void on_queued(struct client *c, struct command *k)
{
    bool first = k->state != COMMAND_QUEUED;
    count_response(c, k);
    commands_set_state(c, k, COMMAND_QUEUED);
    k->has_waited = true;
    k->n_tries = 0;
    k->polling = false;
    command_set_timer(c, k, client_after_ms(c, QUEUED_POLL_MS + random_below(&c->random, 5000)));
    if (first && (k->orphan || k->canceled) && !k->cancel_sent)
        commands_cancel(c, k);
    commands_pump(c);
}

/* Handle the response to a cancel. If the command to cancel was still waiting for its lock,
 * complete it as canceled. Otherwise the cluster has already granted or refused it, and the event
 * that reports this is in flight. */
static void on_cancel_done(struct client *c, uint64_t target_id, uint32_t code)
{
    struct command *k = commands_find(c, target_id);
    if (k == NULL || !k->cancel_sent)
        return;
    if (k->state != COMMAND_QUEUED) {
        /* The cancel arrived before the command that it cancels. Send it again once the cluster has
         * queued that command. */
        k->cancel_sent = false;
        return;
    }
    if (code == LOCK_OK)
        command_finish_code(c, k, LOCK_CANCELED);
    else if (!k->parked)
        boot_timer_set(&c->timers, &k->timer, client_after_ms(c, CANCEL_POLL_MS));
}

/* Return whether the command as a whole, over all its attempts, made a new grant. */
static Hf__Grant grant_of(const struct command *k, const Hf__Result *r)
{
    if (r->grant == HF__GRANT__GRANT_UNKNOWN)
        return k->resubmitted ? HF__GRANT__GRANT_UNKNOWN : k->event_grant;
    return k->resubmitted && r->grant != HF__GRANT__GRANT_NEW ? HF__GRANT__GRANT_UNKNOWN : r->grant;
}

static void on_final(struct client *c, struct command *k, const Hf__Result *r)
{
    bool granted = r->code == LOCK_OK && command_makes_hold(k);
    uint64_t target = k->op == LOCK_OP_CANCEL ? k->target_id : 0;
    uint32_t code = r->code;
    Hf__Result result = *r;
    result.grant = grant_of(k, r);
    count_response(c, k);
    if (k->orphan && granted)
        commands_undo_grant(c, k, r->token, r);
    if (r->token > c->commands.token_max) {
        c->commands.token_max = r->token;
        client_save_position(c);
    }
    if (k->unclaimed)
        resume_on_answer(c, k, granted ? r->token : 0);
    else
        command_finish(c, k, 0, &result);
    if (target != 0)
        on_cancel_done(c, target, code);
    commands_pump(c);
}

/* Schedule a retry after an attempt that certainly had no effect. */
static void on_not_done(struct client *c, struct command *k, uint64_t again_ms)
{
    if (k->n_unresolved > 0)
        k->n_unresolved--;
    if (k->state != COMMAND_QUEUED)
        commands_set_state(c, k, COMMAND_PAUSED);
    command_set_timer(c, k, client_after_ms(c, again_ms));
}

bool commands_on_result(struct client *c, uint64_t id, const Hf__Result *r)
{
    struct command *k = commands_find(c, id);
    if (k == NULL)
        return false;
    if (k->seq == 0 || k->state == COMMAND_ANSWERED)
        return true; /* Ignore a stale or duplicate response. */
    deadline_learn(&c->pair, k->sent_boot_ns, r->stamp_ns);
    commands_learn_index(c, r->index);
    if (r->code == LOCK_QUEUED) {
        on_queued(c, k);
    } else if (r->code == LOCK_EARLY) {
        on_not_done(c, k, RETRY_TIMEOUT_MS);
        k->is_early = c->commands.has_early = k->state != COMMAND_QUEUED;
        commands_pump(c);
    } else if (r->code == LOCK_NO_SESSION && k->session_id == c->session.id) {
        k->no_session = true;
        k->n_no_session++;
        if (k->state != COMMAND_QUEUED)
            commands_set_state(c, k, COMMAND_PAUSED);
        /* The keepalive's result leads to commands_on_session_kept() or
         * commands_on_session_ended(). */
        session_verify(c);
    } else if (r->code == LOCK_STALE_SEQ && k->parked) {
        /* The cluster no longer caches this command's result, because the client has acknowledged
         * its sequence number. The response belongs to a retry that was sent before that. */
        commands_resubmit(c, k);
        commands_pump(c);
    } else {
        on_final(c, k, r);
    }
    return true;
}

void commands_on_event(struct client *c, const Hf__Event *e)
{
    struct command *k = NULL;
    bool granted = e->type == LOCK_EFFECT_GRANTED || e->type == LOCK_EFFECT_CONVERTED;
    if (e->session_id == c->session.id)
        commands_learn_index(c, e->index);
    if (e->seq == 0 || e->session_id != c->session.id || e->session_id == 0 ||
        (!granted && e->type != LOCK_EFFECT_REFUSED) || !e->waited)
        return;
    HASH_FIND(hh_seq, c->commands.by_seq, &e->seq, sizeof e->seq, k);
    if (k == NULL || k->state == COMMAND_ANSWERED)
        return;
    k->has_waited = true;
    /* A grant of several paths has one event per path, so resend the command to fetch the complete
     * result from the cluster's cache. */
    if (granted && k->many) {
        k->event_grant = e->grant;
        if (k->state == COMMAND_QUEUED)
            command_poll(c, k, now_boot(c));
        return;
    }
    Hf__Result r = HF__RESULT__INIT;
    r.code = granted ? LOCK_OK : e->code;
    r.stamp_ns = e->stamp_ns;
    r.token = granted ? e->token : 0;
    r.deadline_ns = granted ? e->deadline_ns : 0;
    r.ttl_ms = e->ttl_ms;
    r.file_id = e->file_id;
    r.index = e->index;
    r.grant = e->grant;
    on_final(c, k, &r);
}

/* Handle an overload response. If the retry budget is exhausted and no attempt can have taken
 * effect, fail immediately: a later attempt would probably be rejected too. */
static void on_busy(struct client *c, struct command *k)
{
    uint64_t now = now_boot(c);
    on_not_done(c, k, client_backoff_ms(c, BUSY_BACKOFF_MS, BUSY_MAX_MS, k->n_tries++));
    if (command_is_exempt(k) || k->paid || k->canceled)
        return;
    if (retry_budget_take(&c->budget, now)) {
        k->paid = true;
    } else if (k->n_unresolved == 0) {
        command_finish(c, k, -EBUSY, NULL);
        commands_pump(c);
    } else {
        command_retry_later(c, k);
    }
}

/* Handle an attempt that a retry would not help.  An earlier attempt of a change may still run. */
static void on_rejected(struct client *c, struct command *k, int status, const char *text)
{
    if (k->n_unresolved > 0)
        k->n_unresolved--;
    if (k->is_change && k->op != LOCK_OP_CANCEL && command_may_have_run(k)) {
        command_give_up(c, k, status);
        return;
    }
    command_finish_with(c, k, status, NULL, text != NULL ? text : "");
    commands_pump(c);
}

bool commands_on_failure(struct client *c, struct client_peer *p, uint64_t id, const Hf__Failure *f)
{
    struct command *k = commands_find(c, id);
    if (k == NULL)
        return false;
    if (k->seq == 0 || k->serial != p->serial || k->state == COMMAND_ANSWERED)
        return true; /* The command was resent on another connection or has completed. */
    k->was_busy = f->code == HF__FAILURE__CODE__BUSY;
    switch (f->code) {
    case HF__FAILURE__CODE__BAD_REQUEST:
        on_rejected(c, k, -EINVAL, "");
        break;
    case HF__FAILURE__CODE__DENIED:
    case HF__FAILURE__CODE__REFUSED:
        on_rejected(c, k, -EPERM, f->text);
        break;
    case HF__FAILURE__CODE__VERSION:
        if (k->sent_level < c->route.level) /* A former leader had not seen the level rise. */
            on_not_done(c, k, RETRY_TIMEOUT_MS);
        else
            on_rejected(c, k, -EOPNOTSUPP, f->text);
        break;
    case HF__FAILURE__CODE__NOT_LEADER:
    case HF__FAILURE__CODE__SHUTTING_DOWN:
        on_not_done(c, k, RETRY_TIMEOUT_MS); /* Usually a new leader triggers the retry earlier. */
        break;
    case HF__FAILURE__CODE__BUSY:
        on_busy(c, k);
        break;
    default: /* The command may or may not have been executed. */
        k->n_unresolved++;
        on_not_done(c, k, client_backoff_ms(c, UNKNOWN_BACKOFF_MS, BUSY_MAX_MS, k->n_tries++));
        break;
    }
    return true;
}
