/* Restore a new cluster from a snapshot (`holdfast snapshot save`, snapshot-N.db) or from the data
 * directory of a surviving node.
 *
 * Each initial member creates its data directory from the same source and member list. All then
 * have the same state and a new cluster id, which the old nodes reject.
 *
 * The old cluster may have granted locks after the source was written, and their holders may be
 * partitioned. The new cluster therefore waits for the lifetime of leases and sessions before it
 * grants anything, so that those holders time out by their own clocks. Longer leases continue if
 * the source contains them (LOCK_OP_EPOCH). For longer leases that the source lacks, only the
 * fencing token protects the resource. */
#ifndef HOLDFAST_NODE_NODE_RESTORE_H
#define HOLDFAST_NODE_NODE_RESTORE_H

#include "raftstore/node/node.h"

/* Value of wait_ms: wait for the longest lease or session TTL in the backup and the old data.  The
 * restore then fails unless a data directory is at least as new as the backup. */
#define NODE_RESTORE_WAIT_AUTO UINT64_MAX
/* Minimum wait with NODE_RESTORE_WAIT_AUTO: the default TTL of a mount's leases. */
#define NODE_RESTORE_WAIT_MS_MIN 30000u

struct node_restore_options {
    const char *source;   /* A snapshot file, or a data directory that no process has open. */
    const char *old_data; /* The node's previous data directory; NULL = search near the new one. */
    uint64_t wait_ms;     /* Delay before the new cluster may start, or NODE_RESTORE_WAIT_AUTO. */
    /* The old cluster is unreachable and may return. The new cluster increments its takeover count
     * (replica_era()): its fencing tokens exceed the old cluster's, and old nodes stop when they
     * learn of it. */
    bool take_over;
};

/* Create the data directory for an initial member of a restored cluster. Blocks until the directory
 * is written, which includes the wait. The node keeps the history of its old data, and the
 * revocations there and in CERTIFICATE_REVOKED_FILE.  A sole member also outranks that data.
 *
 * @config: only id, data, members, tls and policy are used.
 * @ret_message: may be malloc()ed on failure. The directory then contains no new cluster.
 *
 * Return: 0; -EINVAL invalid members, or no wait; -EBUSY a directory is in use; -EEXIST the target already
 * belongs to a cluster; -EBADMSG or -ENOTSUP unusable source; another negative errno. */
[[nodiscard]] int node_restore(const struct node_config *config,
                               const struct node_restore_options *opt,
                               char **ret_message);

/* Verify a snapshot file or data directory without changing it, and print a JSON summary.
 * @policy: the policy file, or NULL. Return: as node_restore(). */
int node_inspect(const char *path, const char *policy, bool shows_digests, char **ret_message);

#endif
