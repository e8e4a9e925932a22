/* Serves GETATTR of the mount's root, so that `.holdfast/` stays reachable without a quorum.
 *
 * The kernel checks the root's permissions before any lookup. Normally the cluster is queried, as
 * for every directory. While no leader responds, the cached attributes are returned instead. They
 * may be stale and must not grant access, so the next LOOKUP in the root revalidates them first. If
 * they have changed, that lookup fails with ESTALE and the kernel resolves the path again. */
#ifndef HOLDFAST_FS_REPORT_CACHE_ROOT_GETATTR_H
#define HOLDFAST_FS_REPORT_CACHE_ROOT_GETATTR_H

#include "fs/state/fuse/fuse_request.h"

/* Give the root the default attributes of a new cluster, marked as stale, until the cluster is
 * first reached. */
void root_assume(struct fs *fs);

/* Handle GETATTR of the root. */
void root_getattr(fuse_req_t req);

/* The cached root attributes that are being revalidated, and when the query was sent. */
struct root_cached {
    uint64_t asked_mono_ns;
    uid_t uid;
    gid_t gid;
    uint32_t perm;
};

/* Send a query to revalidate the root directory's stale attributes (fs->cache->root_stale).
 *
 * @ret_cached: receives the cached attributes against which the kernel checked the caller's access.
 * They are copied because a concurrent revalidation may update the inode.
 * @cb: as for cluster_query(). */
void root_confirm(struct fuse_request *request, struct root_cached *ret_cached, client_reply_cb cb);

/* Update the root directory from the response to root_confirm(), and compare it with `cached`.
 *
 * Return: 0 if owner and mode are unchanged; ESTALE if they differ; another positive errno. */
int root_confirmed(struct fs *fs, const struct client_reply *r, const struct root_cached *cached);

#endif
