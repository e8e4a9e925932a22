/* Keeps a copy of the cluster's revocations and removals on each node's host, so that they survive
 * the loss of the node's data and the restore of an older backup.
 *
 * CERTIFICATE_REVOKED_FILE has the registry's records of every name with a key that is revoked,
 * removed or excluded, and of every user.  A user's keys are the digests of its passwords, which a
 * removal or a finished rotation revokes.
 * Failures are at most warnings, because the renewal service retries. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_REVOCATIONS_H
#define HOLDFAST_TOOLS_CLI_SETUP_REVOCATIONS_H

#include "tools/cli/setup/cert/identities.h"

/* Repeat the revocations that only the copy has, and update the copy.  The caller holds cert_lock().
 * @rows: the result of identities_list(). */
void revocations_reconcile(struct identities *registry, const json_t *rows);

/* Connect to the cluster and reconcile, if this is root on a node's host.
 * @addresses: NULL = the nodes that this host knows. */
void revocations_sync(const char *addresses);

/* Add the revocations in the data directory of a stopped node to the copy.
 * Return: an exit code. */
[[nodiscard]] int revocations_recover(const char *data);

/* Record the keys that the data of this host's previous cluster has, and a restored cluster lacks.
 * A cluster that has removed a node would refuse them.  @tls: the node's certificate directory. */
void revocations_record_later_keys(const char *tls, const char *addresses);

#endif
