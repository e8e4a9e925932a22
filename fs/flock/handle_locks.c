#include "fs/flock/handle_locks.h"

/* Return true if the descriptor has used a lock on its lease, which has ended.  The lease's path does
 * not lead to that lock after a rename, because lock owners keep the old one. */
static bool has_used_ended_lease(const struct handle *h)
{
    struct lease *lease =
        inode_is_lease(h->inode) ? leases_find(&h->fs->leases, h->inode->id) : NULL;
    const struct lock_owner *l;
    if (lease == NULL)
        return false;
    LIST_FOREACH(l, &lease->lockers, in_lease) {
        if (lock_owner_has_used(l, h) && !lease_check(lease))
            return true;
    }
    return false;
}

bool handle_lost(const struct handle *h)
{
    struct lock_owner *l;
    if (h->lost || (handle_lease(h) != NULL && !lease_check(h->lease)))
        return true;
    if (h->lease != NULL && h->lease->is_leaving && lease_is_over(h->lease))
        return true;
    /* The cluster has either the lease or the lock, so both must be valid. */
    if (referent_is(h, REFERENT_CONVERTING) &&
        (lease_is_over(h->lease) || !client_session_live(h->fs->client)))
        return true;
    LIST_FOREACH(l, &h->lock_owners, in_handle) {
        if (l->ranges.n > 0 && !lock_owner_check(l))
            return true;
    }
    const struct lock_file *f = h->was_locked ? lock_file_of(h->fs, h->inode) : NULL;
    for (l = f != NULL ? LIST_FIRST(&f->fcntl) : NULL; l != NULL; l = LIST_NEXT(l, in_fcntl)) {
        if (l->ranges.n > 0 && lock_owner_has_used(l, h) && !lock_owner_check(l))
            return true;
    }
    return h->was_locked && has_used_ended_lease(h);
}

bool handle_owns(const struct handle *h, uint64_t token, struct bytes owner)
{
    const struct lock_owner *l;
    if (h->lease != NULL && h->lease->token == token)
        return true;
    LIST_FOREACH(l, &h->lock_owners, in_handle) {
        if (l->adopted != NULL ? l->adopted->token == token
                               : bytes_equal(bytes_str(l->text), owner))
            return true;
    }
    return false;
}

void bind_inode_to_file(struct fs *fs, struct inode *inode, uint64_t file_id)
{
    if (inode->file_id != 0 || file_id == 0)
        return;
    struct target name = target_of_inode(inode);
    referent_bind(inode, file_id);
    struct target file = target_of_inode(inode);
    lock_owners_bind(fs, &name, &file);
}
