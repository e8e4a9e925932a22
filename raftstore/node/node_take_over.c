/* Stop a node permanently after another cluster has taken over during a partition (node_restore.h).
 *
 * A takeover assumes that the old cluster is down. If it is running or returns, both clusters grant
 * the same locks, and resources that check fencing tokens reject the old cluster's. An old node
 * learns of the takeover from a former member and stops. It also persists that fact, because it may
 * be restarted where it cannot reach that member.
 *
 * The log index encodes the era, so that needs no further replicated state.  Tokens advance by
 * one year per era, and stay above the old cluster's even if it elects new leaders during that
 * year.  One member of a later era is sufficient evidence, since an operator has decided. */
#include "raftstore/node/node_internal.h"

#include "raftstore/base/log.h"

#include <errno.h>

#define MARK "taken-over"

uint64_t node_era(const struct node *n)
{
    return n->replica != NULL ? replica_era(replica_view(n->replica).last_index) : 0;
}

void node_taken_over(void *arg, uint64_t by)
{
    struct node *n = arg;
    const char *address = "";
    if (!node_is_alive(n))
        return;
    const struct raft_configuration *c = replica_members(n->replica);
    for (unsigned i = 0; i < c->n; i++)
        if (c->servers[i].id == by)
            address = node_client_address(c->servers[i].address);
    int rv = node_mark_set(n, MARK, true);
    if (rv < 0)
        LOG_ERROR("cannot record that another cluster has taken over", "why=%s",
                  log_quote(bytes_str(uv_strerror(rv))));
    node_fail(n,
              "the cluster of node %llu at %s has taken over from this node's cluster, so this "
              "node stops permanently: run 'holdfast cluster join %s --standby' to add this host "
              "to the new cluster",
              (unsigned long long)by, address, address);
}

int node_check_taken_over(const struct node *n, char **ret_message)
{
    if (!node_mark_is_set(n, MARK))
        return 0;
    *ret_message =
        xasprintf("another cluster has taken over from the one in %s, so this node cannot start: "
                  "to add this host to the new cluster, run 'holdfast cluster join HOST:PORT "
                  "--standby' with the address of one of its nodes",
                  n->data);
    return -EBADMSG;
}
