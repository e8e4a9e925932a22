#include "fs/permission.h"

#include "fs/fuse_request.h"
#include "fs/relay_rules.h"

#include <stdlib.h>

/* Return: the number of the caller's supplementary groups. */
static size_t groups_of(fuse_req_t req, gid_t **ret)
{
    int n = fuse_req_getgroups(req, 0, NULL);
    gid_t *groups = n > 0 ? xcalloc((size_t)n, sizeof groups[0]) : NULL;
    int n_now = n > 0 ? fuse_req_getgroups(req, n, groups) : 0;
    *ret = groups;
    return n_now <= 0 ? 0 : (size_t)(n_now < n ? n_now : n);
}

bool permission_by_mode(fuse_req_t req, const struct inode *inode, unsigned access)
{
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    struct relay_user user = {.uid = caller->uid, .gid = caller->gid};
    if (caller->uid == 0)
        return true;
    user.n_groups = groups_of(req, &user.groups);
    bool may = relay_user_may(&user, inode->uid, inode->gid, inode->perm, access);
    free(user.groups);
    return may;
}

bool permission_for_lease(fuse_req_t req, const struct lease *lease)
{
    struct fs *fs = fuse_request_fs(req);
    struct lineage caller;
    struct process_id process = process_of_thread(fs->processes, (uint32_t)fuse_req_ctx(req)->pid);
    (void)process_lineage(fs->processes, process, &caller); /* Unknown: n = 0. */
    return leases_authorised(&fs->leases, lease, fuse_req_ctx(req)->uid, &caller);
}

bool permission_to_remove_in(fuse_req_t req, const struct inode *directory)
{
    const struct inode *d = directory;
    while (d != NULL && (d->kind != INODE_HOLD || d->is_draft || d->ended))
        d = d->parent;
    if (d == NULL)
        return true;
    const struct lease *lease = leases_find(&fuse_request_fs(req)->leases, d->id);
    /* A lease of this host that the daemon does not know was taken through an earlier mount. */
    if (lease == NULL)
        return d->is_local && d->uid == fuse_req_ctx(req)->uid;
    return lease->state == LEASE_ENDED || permission_for_lease(req, lease);
}
