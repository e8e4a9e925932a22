#include "raftstore/replica/libraft_fields.h"

/* The layout of libraft's private record of a follower, whose match index no function can lower. */
struct core_progress {
    uint16_t state; /* 0: probing for the end of the follower's log. */
    uint16_t other[3];
    uint64_t next_index, match_index;
    uint64_t times_and_snapshot[4];
};

void libraft_disable_tracing(struct raft *core)
{
    core->tracer = NULL;
}

void libraft_set_election_start(struct raft *core, uint64_t start_ms)
{
    core->election_timer_start = start_ms;
}

void libraft_forget_leader(struct raft *core)
{
    raft_free(core->follower_state.current_leader.address);
    core->follower_state.current_leader.id = 0;
    core->follower_state.current_leader.address = NULL;
}

void libraft_expire_candidacy(struct raft *core)
{
    core->candidate_state.disrupt_leader = false;
    core->candidate_state.randomized_election_timeout = 0;
}

void libraft_set_leader_timeout(struct raft *core, unsigned timeout_ms)
{
    core->election_timeout = timeout_ms;
}

void libraft_repeat_transfer(struct raft *core)
{
    core->leader_state.transferring = false;
}

void libraft_set_transfer_start(struct raft *core, uint64_t start_ms)
{
    core->leader_state.transfer_start = start_ms;
}

bool libraft_forget_progress(struct raft *core, uint64_t id, uint64_t next_index)
{
    struct core_progress *all = (struct core_progress *)core->leader_state.progress, *p = NULL;
    const struct raft_configuration *c = &core->configuration;
    for (unsigned i = 0; i < c->n; i++) {
        raft_index match = 0;
        if (raft_match_index(core, c->servers[i].id, &match) != 0 || all[i].match_index != match)
            return false;
        if (c->servers[i].id == id)
            p = &all[i];
    }
    if (p == NULL)
        return false;
    p->state = 0;
    p->match_index = 0;
    p->next_index = next_index;
    return true;
}
