/* Track whether a node must remain a standby, so that `holdfast cluster join` does not promote it
 * to voter. */
#include "raftstore/node/node_internal.h"

#include "raftstore/base/log.h"

#define MARK "demoted"

bool node_stays_standby(const struct node *n)
{
    return n->config.standby || node_mark_is_set(n, MARK);
}

void node_note_role(struct node *n, const struct raft_configuration *members)
{
    int role = -1;
    for (unsigned i = 0; i < members->n; i++)
        if (members->servers[i].id == n->config.id)
            role = members->servers[i].role;
    bool was_voter = n->votes;
    n->votes = role == RAFT_VOTER;
    if (n->votes == was_voter || role == -1)
        return;
    int rv = n->votes && !node_mark_is_set(n, MARK) ? 0 : node_mark_set(n, MARK, !n->votes);
    if (rv < 0)
        LOG_WARN("cannot record that this node was demoted", "why=%s",
                 log_quote(bytes_str(uv_strerror(rv))));
}
