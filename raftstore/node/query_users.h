/* Responds to Query.USERS, with which gateways copy the users (lock/registry_users.h). */
#ifndef HOLDFAST_NODE_QUERY_USERS_H
#define HOLDFAST_NODE_QUERY_USERS_H

#include "raftstore/lock/lock.h"
#include "raftstore/wire/pack.h"

/* Fill in `reply`.  The list is allocated from `arena`, and omitted if the client has it already. */
void query_users(const struct lock_table *t,
                 struct arena *arena,
                 const Hf__Query *q,
                 Hf__QueryReply *reply);

#endif
