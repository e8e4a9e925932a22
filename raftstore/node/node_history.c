/* Passes the records of applied commands to the history. */
#include "raftstore/node/node_internal.h"

#include "raftstore/base/log.h"
#include "raftstore/history/history.h"

#include <stdlib.h>

uint64_t node_cluster_now_ns(const struct node *n)
{
    return replica_cluster_now_ns(n->replica, clock_mono_ns(n->clock));
}

void node_history_start(struct node *n)
{
    struct history_config config = {n->data, n->incarnation, n->config.history_age_ms,
                                    n->config.history_mib << 20, n->config.memory_mib << 20};
    if (config.age_ms == 0 || config.size_bytes == 0)
        return;
    node_outage_start(n);
    int error = history_start(n->config.loop, &config, &n->history.history);
    if (error < 0)
        LOG_WARN("cannot start the history; locks are not affected", "why=%s",
                 log_quote(bytes_str(uv_strerror(error))));
}

void node_history_skip(struct node *n, const struct lock_table *table)
{
    struct lock_counts counts = lock_counts(table);
    if (n->history.history != NULL)
        history_skip(n->history.history, (struct history_position){counts.index, counts.stamp_ns});
}

static void add_with_outcome(struct history *h,
                             uint64_t index,
                             struct lock_record r,
                             const struct lock_command *c)
{
    r.outcome = c->outcome | (c->job == LOCK_JOB_STOPPED ? LOCK_OUTCOME_STOPPED : 0);
    r.run_ms = c->run_ms;
    history_add(h, index, &r);
}

/* Return true if the command has released this hold, and not merely let it expire. */
static bool was_released_by(const struct lock_record *r, const struct lock_command *c)
{
    return r->ending == LOCK_ENDING_RELEASED &&
           (c->op == LOCK_OP_SESSION_CLOSE ? r->session_id == c->session_id : r->token == c->token);
}

void node_history_effects(struct node *n,
                          uint64_t index,
                          const struct lock_command *command,
                          const struct lock_effects *effects)
{
    struct node_history *h = &n->history;
    const struct lock_result *result = &effects->result;
    struct lock_record_room room;
    struct lock_record present;
    bool has_clock = (command->op == LOCK_OP_TERM_START || command->op == LOCK_OP_TICK) &&
                     command->mtime_ns != 0;
    h->stamp_ns = command->stamp_ns;
    node_outage_applied(n, command);
    if (has_clock)
        h->logged_offset_ns = (int64_t)(command->mtime_ns - command->stamp_ns);
    if (h->history == NULL)
        return;
    if (has_clock)
        history_add_clock(h->history, index, command->stamp_ns, command->mtime_ns);
    if (command->op == LOCK_OP_TICK && command->run_ms != 0)
        history_add_outage(h->history, index, command->stamp_ns, command->run_ms);
    for (size_t i = 0; i < effects->n_records; i++) {
        const struct lock_record *r = &effects->records[i];
        progress_step(&n->progress);
        if (command->outcome != LOCK_OUTCOME_UNKNOWN && was_released_by(r, command))
            add_with_outcome(h->history, index, *r, command);
        else
            history_add(h->history, index, r);
        if (r->ending == LOCK_ENDING_REPLACED &&
            lock_describe(replica_table(n->replica), r->token, &room, &present)) {
            present.start_ns = present.end_ns;
            history_add(h->history, index, &present);
        }
    }
    if (command->outcome != LOCK_OUTCOME_UNKNOWN && command->op == LOCK_OP_RENEW &&
        result->code == LOCK_OK &&
        lock_describe(replica_table(n->replica), command->token, &room, &present))
        add_with_outcome(h->history, index, present, command);
}

void node_history_applied(struct node *n, uint64_t index)
{
    if (n->history.history != NULL)
        history_advance(n->history.history, (struct history_position){index, n->history.stamp_ns});
}

void node_history_flush(struct node *n)
{
    if (n->history.history != NULL)
        history_flush(n->history.history, n->history.stamp_ns, true);
}

void node_history_sweep(struct node *n)
{
    uint64_t now_ns = node_cluster_now_ns(n);
    uint64_t wall_ns = clock_wall_ns(n->clock) - n->clock_ahead_ms * NS_PER_MS;
    if (n->state == RAFT_LEADER &&
        llabs((int64_t)(wall_ns - now_ns) - n->history.logged_offset_ns) > (int64_t)NS_PER_S) {
        replica_log_wall_time(n->replica, clock_mono_ns(n->clock), wall_ns);
        node_wake(n);
    }
    if (n->history.history == NULL)
        return;
    history_flush(n->history.history, now_ns, false);
    node_history_copy_sweep(n);
}
