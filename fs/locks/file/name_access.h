/* Access through an inode that stands for a name instead of a file.
 *
 * The kernel checks permissions when a file is opened.  A descriptor of a name, however, reaches
 * whichever lock or file has that name later.  It therefore keeps the credentials of its opener.
 * The mount checks them against each response that it reads, and the lock table against the target
 * of each command.
 *
 * Every user who could create a name must be able to open it and wait while it is held, unless a file
 * will outlast the hold.  The kernel then sees mode 0666 (inode.admits_waiters), and all other access
 * is checked against the hold's own mode.  A lock of HTTP or the CLI always has that mode, and so does
 * a name without a lease in a team's directory.  Any other gets it when such a user first needs it,
 * because programs check and copy the modes that they chose.
 * It then stays, since the kernel has one mode for all callers, whose calls can overlap.
 *
 * The exception is a lease that a program has created, such as a pid file: stat(2) shows 0666 only to
 * the users who need it.  start-stop-daemon(8), for example, rejects a world-writable pid file. */
#ifndef HOLDFAST_FS_LOCKS_FILE_NAME_ACCESS_H
#define HOLDFAST_FS_LOCKS_FILE_NAME_ACCESS_H

#include "fs/locks/file/handle.h"
#include "raftstore/base/credentials.h"

/* Record the opener of a handle that CREATE or OPEN returns.  `flags` are those of open(2).
 * Return: 0 or EACCES. */
void name_access_create(fuse_req_t req, struct handle *h);
int name_access_open(fuse_req_t req, struct handle *h, int flags);

/* Call before a reply with attributes, against which the kernel may check the caller. */
void name_access_admit(fuse_req_t req, struct inode *inode);

/* Return true if a GETATTR must report the hold's own mode although the inode admits waiters. */
bool name_access_sees_real_mode(fuse_req_t req, const struct inode *inode);

/* Return true if the inode has a descriptor that may wait for its lock, but may not read it. */
bool name_access_has_waiter_only(const struct inode *inode);

/* Append the credentials of a caller whose access the kernel has not checked. */
void name_access_credentials(fuse_req_t req, struct buf *out);

/* Return Query.credentials for a query of totals, which are empty for root and the mount's owner. */
ProtobufCBinaryData name_access_for_totals(uid_t uid);

/* Append the caller's credentials to `out`, unless the kernel's check of `inode` is sufficient. */
void name_access_caller(fuse_req_t req, const struct inode *inode, uint32_t needs, struct buf *out);

/* Return the owner and mode of the file that a call without a descriptor creates at a name. */
struct ownership name_access_creator(fuse_req_t req, const struct inode *inode);

/* Return false if the kernel has permitted a call without a descriptor only because of
 * inode.admits_waiters. */
bool name_access_may_change(fuse_req_t req, const struct inode *inode);

/* Return whether the credentials allow access to the file in a response, or else to its hold. */
bool name_access_allows(const struct buf *credentials, const Hf__Node *node, uint32_t needs);

/* Return whether a descriptor may read the file or hold in a response. */
bool name_access_may_read(const struct handle *h, const Hf__Node *node);

/* Record a successful access to the inode's file, which a later chmod(2) must not revoke. */
void name_access_granted(struct handle *h, uint32_t needs);

/* Let the descriptors of a file keep their access after a chmod(2) or chown(2).
 * @before: the inode's ownership before the change.
 * @owner: credentials that the cluster has accepted as the owner's; may be empty. */
void name_access_keep(const struct inode *inode, struct ownership before, const struct buf *owner);

/* Return true if a change may store a file in a directory that the kernel has not checked.
 * @h: the descriptor, or NULL. */
bool name_access_checks_parent(fuse_req_t req, const struct inode *inode, const struct handle *h);

/* Make a command conditional on the opener's access.  The command borrows from the handle. */
void name_access_require(const struct handle *h, uint32_t needs, Hf__Command *command);

/* Return true if the inode has a descriptor that may not read the file in a response. */
bool name_access_excludes(const struct inode *inode, const Hf__Node *node);

#endif
