/* Derives inodes and their stat(2) attributes from the cluster's responses. */
#ifndef HOLDFAST_FS_REPORT_ATTR_ATTR_H
#define HOLDFAST_FS_REPORT_ATTR_ATTR_H

#include "fs/report/attr/read_rule.h"
#include "fs/state/core/fs.h"
#include "holdfast.pb-c.h"

/* How long the kernel may cache a lock file's attributes: just long enough that the stat(2) that
 * looked up the name needs no second request. Names are never cached. A hold's owner and mode never
 * change; its renewal time, seen through a descriptor, can be stale by this much. */
#define ATTR_LOCK_TIMEOUT_S 0.01

/* Return the hold that represents the file at a path: the first one that this mount is not
 * releasing. A response can still list a hold whose release is in flight.
 *
 * Return: NULL if the lock is free. */
const Hf__Hold *attr_hold(const struct fs *fs, const Hf__Node *node);

/* Return true if the node has a hold with this token. */
bool attr_has_hold(const Hf__Node *node, uint64_t token);

/* Find or create the inode of the file that had the name `path` at log index `index`. The caller
 * receives a reference.
 *
 * @node: the file as a query has shown it, or NULL. */
struct inode *attr_file_inode(struct fs *fs,
                              struct inode *directory,
                              const char *path,
                              uint64_t file_id,
                              uint64_t index,
                              const Hf__Node *node);

/* Fill in an entry from the response to a SHOW query, and find or create its inode.
 *
 * @directory: the parent in which the name was looked up; NULL if the query named a directory by
 * ID.
 * @asked_mono_ns: when the query was sent.
 * @ret_inode: the caller receives a reference.
 * Return: 0; -ENOENT if the name does not exist. */
int attr_entry(struct fs *fs,
               struct inode *directory,
               const Hf__QueryReply *reply,
               uint64_t asked_mono_ns,
               struct fuse_entry_param *ret_entry,
               struct inode **ret_inode);

/* Get the cached attributes of an inode. */
void attr_inode(const struct inode *inode, struct stat *ret_stat);

/* Reply with those attributes, unless `req` is NULL. */
void attr_reply(fuse_req_t req, const struct inode *inode, double timeout_s);

/* The same for a new directory entry.  Return: false if the kernel no longer waits for it. */
bool attr_reply_entry(fuse_req_t req, struct inode *inode, double timeout_s);

/* Get the attributes for a descriptor whose lease has ended and that has since been locked with
 * flock or fcntl. fstat(2) must then match what stat(2) shows at the path.
 *
 * Return: false if the inode is not in that state. */
bool attr_inode_locked(struct fs *fs, const struct inode *inode, struct stat *ret_stat);

/* Return how long the kernel may cache an inode's attributes, in seconds. */
double attr_timeout_s(const struct fs *fs, const struct inode *inode);

/* Return the file type for a kind of hold: S_IFREG, S_IFDIR or S_IFLNK. */
mode_t attr_type_of_kind(uint32_t kind);

/* Return the st_ino of a lease's file. */
uint64_t attr_file_number(const Hf__Hold *hold);

/* Update an inode from the cluster's description of a hold, a small file (if any) or a directory.
 *
 * @asked_mono_ns: when the query was sent. A response to an older query than the last is ignored.
 */
void attr_update_hold(struct inode *inode, const Hf__Node *node, const Hf__Hold *hold);
void attr_update_file(struct fs *fs, struct inode *inode, const Hf__Node *node);
void attr_update_directory(struct inode *inode, const Hf__Node *node, uint64_t asked_mono_ns);

/* Return how much longer a directory's cached attributes are valid. They expire `dircache=` after
 * the query was sent, and the kernel may cache them for the remainder.
 *
 * Return: seconds; 0 if the cluster must be queried. */
double attr_directory_fresh_s(const struct fs *fs, const struct inode *inode);

struct handle;

/* Return a hash of a lock's holders and their modes, for detecting changes.
 *
 * @h: the holds of this handle are excluded; may be NULL. */
uint64_t attr_lock_state(const struct handle *h, const Hf__Node *node);

/* Return true if another host can change the inode's size: it is a file, a name that may get
 * one, or that host's lock file. */
bool attr_changes_remotely(const struct fs *fs, const struct inode *inode);

/* Return true if a reader of `inode` gets the report of `node`, and false if it gets the file. */
bool attr_reads_report(const struct fs *fs,
                       const struct inode *inode,
                       const Hf__Node *node,
                       enum read_role role);

#endif
