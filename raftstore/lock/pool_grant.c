/* Choose the lock to grant to a request for one lock out of a pool (pool.c). */
#include "raftstore/lock/layer_grant.h"

unsigned pool_find_owned(struct path_node *const *locks, unsigned n, struct bytes owner)
{
    const struct hold *oldest = NULL, *h;
    unsigned index = n;
    for (unsigned i = 0; i < n; i++) {
        if (locks[i] == NULL)
            continue;
        struct owner_cursor own = owner_holds(locks[i], owner);
        while ((h = owner_next(&own)) != NULL) {
            if (oldest == NULL || h->token < oldest->token) {
                oldest = h;
                index = i;
            }
        }
    }
    return index;
}

enum lock_code pool_choose(const struct lock_table *t, const struct waiter *w, unsigned *ret_index)
{
    struct path_node *locks[LOCK_POOL_MAX];
    for (unsigned i = 0; i < w->n_paths; i++)
        locks[i] = w->links[i].node;
    unsigned i = pool_find_owned(locks, w->n_paths, waiter_owner(w));
    bool is_owned = i < w->n_paths;
    if (!is_owned) {
        i = 0;
        while (i + 1 < w->n_paths && !link_grantable(t, &w->links[i]))
            i++;
    }
    *ret_index = i;
    struct acquisition r = waiter_request(w);
    struct hold *lease;
    r.n_paths = 1;
    /* Fail if the owner's existing hold is weaker than the request: an upgrade would wait again. */
    return !is_owned || own_all_exact(&r, &locks[i]) ||
                   own_lease(locks[i], &r, &lease) == OWN_LEASE_COVERS
               ? LOCK_OK
               : LOCK_EXISTS;
}
