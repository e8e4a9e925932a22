/* Answers the LOOKUP of a caller's own lease from memory, so that a release needs no read.
 *
 * The lease may just have been broken or renamed on another host, so the answer is unconfirmed.
 * The cluster decides a following unlink or rename.  stat(2), open(2) and access(2) follow with a
 * GETATTR, because the answer's attributes have expired.  That GETATTR looks up the name in the
 * cluster.  If the lease is gone it fails with ESTALE, and the kernel repeats the LOOKUP, which
 * then asks the cluster too.  Only the holder's EEXIST for its own lease can thus be outdated.
 *
 * A lease that is open on this mount is always looked up in the cluster. */
#ifndef HOLDFAST_FS_REPORT_CACHE_OWN_LOOKUP_H
#define HOLDFAST_FS_REPORT_CACHE_OWN_LOOKUP_H

#include "fs/state/core/fs.h"

/* If `path` is a live lease that the caller of the LOOKUP `req` may release, return its inode and
 * note that the caller's next GETATTR must confirm it.  Otherwise return NULL. */
struct inode *own_lookup_find(fuse_req_t req, const struct inode *directory, const char *path);

/* Return whether this GETATTR must confirm the result of own_lookup_find(). */
bool own_lookup_must_confirm(fuse_req_t req, const struct inode *inode);

/* Call for a thread's requests other than GETATTR, which show that no confirmation follows.  Sets
 * fs->fuse.current.is_retry.
 * @is_path_walk: the request is a LOOKUP or READLINK, which does not complete a retried call. */
void own_lookup_forget(struct fs *fs, uint32_t thread, bool is_path_walk);

#endif
