#include "fs/locks/flock/handle_locks.h"

#include "fs/state/fuse/fuse_request.h"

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
    FOREACH_LINKED_OWNER(l, h) {
        if (l->ranges.n > 0 && !lock_owner_check(l))
            return true;
    }
    return false;
}

bool handle_owns(const struct handle *h, uint64_t token, struct bytes owner)
{
    const struct lock_owner *l;
    if (h->lease != NULL && h->lease->token == token)
        return true;
    FOREACH_LINKED_OWNER(l, h) {
        if (l->adopted != NULL ? l->adopted->token == token
                               : bytes_equal(bytes_str(l->text), owner))
            return true;
    }
    return false;
}

bool handle_caller_holds(const struct handle *h, const struct fuse_request *r)
{
    struct target target = target_of_inode(h->inode);
    struct lineage caller;
    if (lock_owner_of_handle(h) != NULL)
        return true;
    /* A descriptor of a removed file can hold the name. */
    if (lock_file_find(h->fs, &target) == NULL && h->inode->former_file_id == 0)
        return false;
    fuse_request_lineage(r, &caller);
    const struct lock_owner *l = lock_owner_find_authorized(h->fs, &target, r->caller.uid, &caller);
    return l != NULL && l->adopted == NULL;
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
