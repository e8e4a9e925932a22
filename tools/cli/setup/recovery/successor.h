/* The identity of the node that succeeds this host's node in `holdfast cluster replace-disk`.
 *
 * The successor has the same key, because a joined host's mount shares it.  HOST_SUCCESSOR_DIR
 * exists from the first change until the replacement is complete.  It has the plan, and it is the
 * successor's certificate directory until the node's own has that certificate.
 *
 * An int result is EXIT_DONE, or another exit code after printing an error. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_SUCCESSOR_H
#define HOLDFAST_TOOLS_CLI_SETUP_SUCCESSOR_H

#include "tools/cli/setup/members.h"

#define REPLACE_DISK "cluster replace-disk"

struct successor_plan {
    uint64_t old_id;
    uint64_t new_id; /* 0 until an id has been chosen. */
    bool is_voter;   /* The old node was a voter, so its successor is promoted. */
};

/* Read the plan of an unfinished replacement.  Return: false if there is none. */
bool successor_read_plan(struct successor_plan *ret);
[[nodiscard]] int successor_write_plan(const struct successor_plan *plan);

/* Choose plan->new_id if necessary, save the plan, and issue and record the successor's
 * certificate.  Then bind the host's other certificates to the new id.  The old node must still be
 * a member.  Idempotent.
 *
 * @addresses: the client addresses of the nodes. */
[[nodiscard]] int successor_issue(struct successor_plan *plan,
                                  const struct members *members,
                                  const char *addresses,
                                  uint64_t timeout_ms);

/* Undo successor_issue() for a member that is about to be removed for good.  An abandoned replacement
 * would otherwise leave its host a valid certificate, and hide its administrators. */
int successor_cancel(const struct cli *cli, uint64_t node_id);

/* Make the successor's certificate that of this host's node. */
[[nodiscard]] int successor_install(void);

/* Remove HOST_SUCCESSOR_DIR. */
[[nodiscard]] int successor_finish(void);

#endif
