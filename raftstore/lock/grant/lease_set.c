/* Lease sets: an all-or-none ACQUIRE of several leases with LOCK_F_NO_LESS.
 *
 * Other multi-path requests replace the owner's holds in order to issue consecutive tokens.  A
 * lease set keeps them, because the client may rely on a lease that another request reported.
 * Every lease that is kept is also renewed, so a release with LOCK_F_UNTOUCHED cannot end it.
 *
 * Several locks of a pool (lock_command.count) are granted in the same way, even as session holds.
 *
 * The result cache stores one token per command, which for a lease set is the highest.  Holds that
 * are granted later have higher tokens, so a retry can recover the others from the table. */
#include "raftstore/lock/layer_grant.h"

bool command_is_lease_set(const struct lock_table *t, const struct lock_command *c)
{
    if (c->count != 0)
        return command_is_pool(c) && c->n_paths <= LOCK_POOL_MAX;
    return !old_ignores_lease_sets(t) && c->op == LOCK_OP_ACQUIRE && c->n_paths > 1 &&
           c->n_paths <= LOCK_PATHS_MAX && c->ttl_ms != 0 && !kind_is_posix(c->kind) &&
           (c->flags & (LOCK_F_NO_LESS | LOCK_F_ANY)) == LOCK_F_NO_LESS;
}

/* Classify the owner's hold on one lock of a set.  A session hold is incompatible with a lease,
 * because it cannot promise a deadline and replacing it would take it from its session. */
static enum own_lease
own_member(const struct path_node *n, const struct acquisition *r, struct hold **ret_hold)
{
    struct acquisition one = *r;
    one.n_paths = 1;
    *ret_hold = r->ttl_ms == 0 ? own_exact(n, r, false) : NULL;
    if (*ret_hold != NULL && (*ret_hold)->ttl_ms == 0)
        return OWN_LEASE_COVERS;
    enum own_lease own = own_lease(n, &one, ret_hold);
    return own == OWN_LEASE_NONE && own_exact(n, r, true) != NULL ? OWN_LEASE_OTHER : own;
}

enum own_lease lease_set_own(const struct acquisition *r, struct path_node *const *nodes)
{
    enum own_lease all = OWN_LEASE_COVERS;
    for (unsigned i = 0; i < r->n_paths; i++) {
        struct hold *h;
        enum own_lease own = own_member(nodes[i], r, &h);
        if (own == OWN_LEASE_OTHER)
            return own;
        if (own != OWN_LEASE_COVERS)
            all = OWN_LEASE_NONE;
    }
    return all;
}

void lease_set_grant(struct lock_table *t,
                     const struct acquisition *r,
                     struct path_node *const *nodes,
                     bool waited,
                     struct lock_result *ret)
{
    ret->grant = lease_set_own(r, nodes) == OWN_LEASE_COVERS ? LOCK_GRANT_REPEATED : LOCK_GRANT_NEW;
    for (unsigned i = 0; i < r->n_paths; i++) {
        struct hold *h = NULL;
        enum own_lease own = own_member(nodes[i], r, &h);
        if (own == OWN_LEASE_UPGRADE)
            h = hold_set_mode(t, h, true);
        if (own == OWN_LEASE_NONE)
            h = grant_path(t, r, nodes[i], take_tokens(t, 1));
        else
            h = grant_one_again(t, r, h, false);
        if (waited || own == OWN_LEASE_NONE)
            emit_granted(t, r, h, waited)->grant = ret->grant;
        if (i == 0 || h->token > ret->token)
            ret->token = h->token;
        if (i == 0 || hold_deadline(h) < ret->deadline_ns) {
            ret->deadline_ns = hold_deadline(h);
            ret->ttl_ms = h->ttl_ms;
        }
        /* A waiter is granted during another command, whose result may be using the array. */
        if (!waited)
            t->set_tokens[ret->n_tokens++] = h->token;
    }
    ret->tokens = waited ? NULL : t->set_tokens;
}

bool lease_set_find_grant(const struct op *o, const struct kept *k)
{
    const struct lock_command *c = o->c;
    const struct acquisition r = {
        .claim = {c->owner, c->start, c->end, c->mode == LOCK_EXCLUSIVE, c->limit},
        .ttl_ms = (uint32_t)c->ttl_ms,
        .kind = c->kind,
    };
    unsigned n_found = 0;
    for (unsigned i = 0; i < c->n_paths; i++) {
        struct hold *h = NULL;
        bool found =
            own_member(node_lock(node_find(o->t, c->paths[i])), &r, &h) == OWN_LEASE_COVERS &&
            h->token <= k->token && hold_deadline(h) >= k->deadline_ns;
        o->t->set_tokens[i] = found ? h->token : 0;
        n_found += found;
    }
    return n_found == (c->count != 0 ? c->count : c->n_paths);
}
