#include "fs/locks/file/permission.h"

#include "fs/locks/file/user_access.h"
#include "fs/state/fuse/fuse_request.h"

#include <stdlib.h>

/* Read the caller's supplementary groups from /proc.  Return: false if that fails. */
static bool read_groups(fuse_req_t req, struct access_user *user)
{
    int n = fuse_req_getgroups(req, 0, NULL);
    if (n <= 0)
        return n == 0;
    user->groups = xcalloc((size_t)n, sizeof user->groups[0]);
    int n_now = fuse_req_getgroups(req, n, user->groups);
    user->n_groups = n_now <= 0 ? 0 : (size_t)(n_now < n ? n_now : n);
    return n_now >= 0;
}

bool permission_by_mode(fuse_req_t req, const struct inode *inode, unsigned access)
{
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    struct access_user user = {.uid = caller->uid, .gid = caller->gid};
    if (caller->uid == 0)
        return true;
    bool has_groups = read_groups(req, &user);
    bool may = user_access_allowed(&user, inode->uid, inode->gid, inode->perm, access);
    if (!has_groups) { /* The caller may be in a group to which the mode denies this access. */
        user.gid = inode->gid;
        may = may && user_access_allowed(&user, inode->uid, inode->gid, inode->perm, access);
    }
    free(user.groups);
    return may;
}

bool permission_for_lease(fuse_req_t req, const struct lease *lease)
{
    struct fs *fs = fuse_request_fs(req);
    struct lineage caller;
    (void)process_identify(fs->processes, (uint32_t)fuse_req_ctx(req)->pid, &caller);
    return leases_authorised(&fs->leases, lease, fuse_req_ctx(req)->uid, &caller);
}

bool permission_to_remove_in(fuse_req_t req, const struct inode *directory)
{
    const struct inode *d = directory;
    while (d != NULL && (d->kind != INODE_HOLD || d->is_provisional_dir || d->ended))
        d = d->parent;
    if (d == NULL)
        return true;
    const struct lease *lease = leases_find(&fuse_request_fs(req)->leases, d->id);
    /* A lease of this host that the daemon does not know was taken through an earlier mount. */
    if (lease == NULL)
        return d->is_local && d->uid == fuse_req_ctx(req)->uid;
    return lease->state == LEASE_ENDED || permission_for_lease(req, lease);
}
