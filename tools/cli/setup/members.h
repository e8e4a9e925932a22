/* Queries and changes the cluster's membership. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_MEMBERS_H
#define HOLDFAST_TOOLS_CLI_SETUP_MEMBERS_H

#include "tools/cli/core/cli.h"

#define MEMBERS_MAX LOCK_MEMBERS_MAX

struct member {
    uint64_t id;
    int role; /* Hf__Member__Role; -1 = not a member. */
    char raft[300], client[300];
    uint64_t match_index, silent_ms, behind_ms;
    Hf__Health health;
    char too_small[300]; /* Why the leader would refuse to promote this standby; "" = no reason. */
};

struct members {
    struct member list[MEMBERS_MAX];
    unsigned n;
    uint64_t leader_id;
};

/* Fetch the member list.  Return: as cli_query(). */
int members_get(struct cli *cli, struct members *ret_members);

/* members_add(), members_promote() and members_transfer_leader() request a change and wait for it.
 * They return an exit code and print any error. */
[[nodiscard]] int members_add(struct cli *cli,
                              const struct member *m); /* Adds the node as a standby. */
[[nodiscard]] int members_promote(struct cli *cli, uint64_t id);
[[nodiscard]] int
members_transfer_leader(struct cli *cli,
                        uint64_t id); /* With `id` 0, the leader chooses its successor. */

/* Remove a node without retiring its host.  If it is the leader, transfer leadership first.
 * Return: an exit code; errors are printed. */
[[nodiscard]] int members_remove(struct cli *cli, uint64_t id);

/* Wait until the leader has heard from node `id`.  Return: an exit code; errors are printed. */
int members_wait(struct cli *cli, uint64_t id);

/* Return true if the leader has heard from the member within the last second. */
bool members_is_reachable(const struct member *m);

#endif
