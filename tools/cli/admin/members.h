/* The nodes of the cluster, as it has them, and changes of them. */
#ifndef HOLDFAST_TOOLS_CLI_ADMIN_MEMBERS_H
#define HOLDFAST_TOOLS_CLI_ADMIN_MEMBERS_H

#include "tools/cli/core/cli.h"

#define MEMBERS_MAX 32

struct member {
    uint64_t id;
    int role; /* Hf__Member__Role; -1 = no member. */
    char raft[300], client[300];
    uint64_t match_index, silent_ms, behind_ms;
};

struct members {
    struct member list[MEMBERS_MAX];
    unsigned n;
    uint64_t leader_id;
};

/* Ask for them.  Return: as cli_query(). */
int members_get(struct cli *cli, struct members *ret_members);

/* Change them, and wait until that is done.  Return: EXIT_DONE; else a sentence is printed. */
int members_add(struct cli *cli, const struct member *m); /* As a standby. */
int members_promote(struct cli *cli, uint64_t id);
int members_lead(struct cli *cli, uint64_t id); /* Hand leadership to this one. */

/* Wait until the leader hears of it, which may take a moment for a new one. */
int members_wait(struct cli *cli, uint64_t id);

/* Was a node heard of by the leader in the last second? */
bool members_is_heard(const struct member *m);

#endif
