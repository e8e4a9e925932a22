/* The quotas and their largest consumers, for the status of a node. */
#include "raftstore/node/node_internal.h"

#include "raftstore/lock/view.h"

static Hf__Quota *quota_make(const struct lock_table *table,
                             struct arena *arena,
                             enum lock_resource resource,
                             bool with_users)
{
    struct lock_quota_view v = lock_quota(table, resource);
    Hf__Quota *q = arena_alloc(arena, sizeof *q);
    hf__quota__init(q);
    q->resource = resource;
    q->quota = v.quota;
    q->total = v.total;
    q->n_users = with_users ? v.n_users : 0;
    q->users = arena_alloc(arena, LOCK_TOP_USERS * sizeof(Hf__Usage *));
    for (size_t i = 0; i < q->n_users; i++) {
        q->users[i] = arena_alloc(arena, sizeof *q->users[i]);
        hf__usage__init(q->users[i]);
        q->users[i]->user = pack_binary(v.users[i].name);
        q->users[i]->used = v.users[i].used;
    }
    return q;
}

void status_add_quotas(const struct lock_table *table,
                       struct arena *arena,
                       bool with_users,
                       Hf__Counts *counts)
{
    if (lock_level(table) < LOCK_LEVEL_FAIRNESS)
        return;
    counts->n_quotas =
        lock_level(table) < LOCK_LEVEL_SESSION_QUOTA ? LOCK_RESOURCE_SESSIONS : LOCK_RESOURCES;
    counts->quotas = arena_alloc(arena, LOCK_RESOURCES * sizeof(Hf__Quota *));
    for (unsigned i = 0; i < counts->n_quotas; i++)
        counts->quotas[i] = quota_make(table, arena, (enum lock_resource)i, with_users);
}
