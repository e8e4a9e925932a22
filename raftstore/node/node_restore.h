/* A new cluster from what is left of another: an image (`holdfast snapshot save`, snapshot-N.db),
 * or the data directory of a node that is left.
 *
 * Each first member makes its data directory from the same source, with the same members; they then
 * have one state, and are one cluster, whose id no node of the old one accepts.
 *
 * What the source does not know was perhaps granted after it was made, and its holder may be cut
 * off. So time has to pass before the new cluster grants anything: as long as leases and sessions
 * last. Then everybody has given up by his own clock, but for longer leases; of these the ones that
 * the source knows go on (LOCK_OP_EPOCH), and to others the token is the guarantee. */
#ifndef HOLDFAST_NODE_NODE_RESTORE_H
#define HOLDFAST_NODE_NODE_RESTORE_H

#include "raftstore/node/node.h"

#define NODE_RESTORE_WAIT_AUTO   UINT64_MAX /* As long as the longest ttl in the source, ... */
#define NODE_RESTORE_WAIT_MS_MIN 30000u     /* ... but at least as a mount's leases last. */

/* Make the data directory of a first member; blocking, the wait included.
 *
 * @config:  id, data and members are used.
 * @source:  an image, or a data directory that no process has open.
 * @wait_ms: how long to wait before the new cluster can begin; NODE_RESTORE_WAIT_AUTO.
 * @take_over: the old cluster is out of reach, and may come back.  The new one then begins another era
 *             (replica_era()): its tokens are above those of the old one, whose nodes stop when they hear of
 *             it.
 * @ret_message: on failure, malloc()ed.  Then there is no new cluster in the directory.
 *
 * Return: 0; -EINVAL the members; -EBUSY a directory is in use; -EEXIST the new one belongs to a
 *         cluster; -EBADMSG, -ENOTSUP the source can't be used; other negative errno. */
int node_restore(const struct node_config *config,
                 const char *source,
                 uint64_t wait_ms,
                 bool take_over,
                 char **ret_message);

#endif
