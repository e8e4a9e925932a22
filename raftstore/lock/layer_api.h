/* Layer 7 of the lock table (see table.h): the entry points, which apply a command or query,
 * export, import and verify the whole table. */
#ifndef HOLDFAST_LOCK_LAYER_API_H
#define HOLDFAST_LOCK_LAYER_API_H

#include "raftstore/lock/layer_command.h"

/* view.c */

struct lock_node_view view_node(const struct path_node *n, struct bytes path);

/* check.c */

/* Check, in linear time, the invariants that a corrupt snapshot could violate, except the digest.
 */
const char *check_imported(const struct lock_table *t);

/* digest_sum.c */

/* Recompute the digest from all objects. */
unsigned __int128 digest_sum(const struct lock_table *t);

#endif
