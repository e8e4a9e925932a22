/* GETATTR of the mount's root, so that a path into `.holdfast/` can be walked without a majority.
 *
 * The kernel checks the root's permissions before it looks anything up in it, so this comes before
 * all else.  The cluster is asked as for every directory.  But while the mount is out of touch with
 * it (no leader, or none that answers), the attributes that were told last are answered instead of
 * nothing.  They may be outdated, and nothing may be granted by them: the next LOOKUP in the root
 * asks the cluster for them again first.  If they were others, it is ESTALE, and the kernel walks
 * the path anew. */
#ifndef HOLDFAST_FS_OPS_ROOT_GETATTR_H
#define HOLDFAST_FS_OPS_ROOT_GETATTR_H

#include "fs/core/fuse_request.h"

/* The cluster was never reached: the root has the attributes of a new one's until it tells. */
void root_assume(struct fs *fs);

/* Answer. */
void root_getattr(fuse_req_t req);

/* What was told of the root, and when the cluster was asked about it. */
struct root_told {
    uint64_t asked_mono_ns;
    uid_t uid;
    gid_t gid;
    uint32_t perm;
};

/* Ask whether what was told of the root still holds (fs->root_stale).
 *
 * @ret_told: what the caller got through by.  Others may ask at the same time.
 * Return: 0; positive errno: `cb` does not come. */
int root_confirm(const struct fuse_request *request,
                 struct root_told *ret_told,
                 client_reply_cb cb,
                 void *arg);

/* What the answer says.
 *
 * Return: 0 it holds; ESTALE it did not; another positive errno. */
int root_confirmed(struct fs *fs, const struct client_reply *r, const struct root_told *told);

#endif
