/* Choose the locks to grant to a request for a pool (pool.c). */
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

bool pool_count_valid(const struct lock_table *t, uint32_t count, unsigned n_paths)
{
    return count == 0 ||
           (!old_rejects_count(t) && count >= 2 && count <= n_paths && count <= LOCK_PATHS_MAX);
}

unsigned pool_first(uint64_t mask)
{
    return (unsigned)__builtin_ctzll(mask);
}

/* Does the owner's existing hold satisfy the request?  An upgrade would have to wait again. */
static bool own_hold_suffices(struct acquisition r, struct path_node *lock)
{
    struct hold *lease;
    r.n_paths = 1;
    if (r.count != 0)
        return lease_set_own(&r, &lock) == OWN_LEASE_COVERS;
    return own_all_exact(&r, &lock) || own_lease(lock, &r, &lease) == OWN_LEASE_COVERS;
}

enum lock_code pool_choose(const struct acquisition *r,
                           struct path_node *const *locks,
                           uint64_t available,
                           uint64_t *ret_chosen)
{
    struct path_node *rest[LOCK_POOL_MAX];
    memcpy(rest, locks, r->n_paths * sizeof(struct path_node *));
    *ret_chosen = 0;
    for (unsigned n = r->count != 0 ? r->count : 1; n > 0; n--) {
        unsigned i = pool_find_owned(rest, r->n_paths, r->claim.owner);
        bool is_owned = i < r->n_paths;
        if (is_owned && !own_hold_suffices(*r, locks[i])) {
            *ret_chosen = UINT64_C(1) << i;
            return LOCK_EXISTS;
        }
        if (!is_owned && available == 0)
            return LOCK_CONFLICT;
        if (!is_owned)
            i = pool_first(available);
        rest[i] = NULL;
        *ret_chosen |= UINT64_C(1) << i;
        available &= ~*ret_chosen;
    }
    return LOCK_OK;
}
