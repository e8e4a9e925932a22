/* Lets the read of a LOOKUP serve the requests that follow it, so that `cat` of a lease costs two
 * reads instead of four.
 *
 * The kernel splits one system call into a LOOKUP and further requests: open(2) continues with OPEN,
 * listxattr(2) with LISTXATTR, and any call with GETATTR if the kernel may not cache the attributes.
 * One read is linearizable for all of them.  The mount keeps the LOOKUP's response and passes it to
 * the next handler, which checks permissions as for a response of its own.
 *
 * FUSE does not say which call a request belongs to, and a call through a descriptor sends no LOOKUP.
 * A response is therefore used only for the same thread, for ATTR_LOCK_TIMEOUT_S, and until the mount
 * learns of any later change in the cluster.  A handler may use it only for results that may be that
 * old: attributes, their list, and the snapshot for sendfile(2).  READ, GETXATTR and lock requests
 * never use it.
 *
 * Nothing here is saved for a restarted daemon, which queries again. */
#ifndef HOLDFAST_FS_REPORT_CACHE_LAST_LOOKUP_H
#define HOLDFAST_FS_REPORT_CACHE_LAST_LOOKUP_H

#include "fs/locks/cluster/cluster_rpc.h"

struct last_lookups *last_lookups_new(void);
void last_lookups_free(struct last_lookups *lookups);

/* Keep the response with which the lookup `r` has found the FUSE node `number`. */
void last_lookup_keep(const struct fuse_request *r, uint64_t number, const Hf__QueryReply *reply);

/* Call when a LOOKUP returns the node without a read, because the kept one predates that call. */
void last_lookup_forget(struct fs *fs, uint64_t number);

/* Call `cb` with the kept response for the node, as cluster_show() would with a new one.
 * Return: false if no response is usable; the caller must then query the cluster. */
bool last_lookup_show(struct fuse_request *r,
                      uint64_t number,
                      enum show_detail detail,
                      client_reply_cb cb);

#endif
