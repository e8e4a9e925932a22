/* Implements Query.public_only, which a gateway without authentication sets. */
#ifndef HOLDFAST_NODE_QUERY_PUBLIC_H
#define HOLDFAST_NODE_QUERY_PUBLIC_H

#include "holdfast.pb-c.h"
#include "raftstore/lock/lock.h"

/* Remove from a response the contents and notes that a mount would not show to a user who is
 * neither the owner nor in the group. */
void query_keep_public(const struct lock_table *table, Hf__QueryReply *reply);

#endif
