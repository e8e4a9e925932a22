/* Locks that were taken through a descriptor of a name, when the name gets a file or is removed.
 *
 * The rules are in docs/internals/mount.md, "What a descriptor refers to". */
#ifndef HOLDFAST_FS_LOCKS_FLOCK_NAME_LOCK_H
#define HOLDFAST_FS_LOCKS_FLOCK_NAME_LOCK_H

#include "fs/locks/flock/lock_owner.h"

/* Return true if a descriptor that is not bound to a file holds the name. */
bool name_lock_is_held(const struct fs *fs, const struct target *name);

/* Bind an inode other than the one in the current reply.  The kernel may cache the attributes of a
 * name, but not those of an open file, so they are invalidated. */
void name_lock_bind_inode(struct fs *fs, struct inode *inode, uint64_t file_id);

/* Bind the inode of another mount's lease to the small file that the lease has become.  The response
 * at log index `index` must show that the file with `file_id` exists and is not leased. */
void name_lock_bind_ended_lease(struct fs *fs,
                                struct inode *inode,
                                uint64_t file_id,
                                uint64_t index);

/* Bind the descriptors that hold a name to the file that had the name at log index `index`. */
void name_lock_bind(struct fs *fs, const struct target *name, uint64_t file_id, uint64_t index);

/* The same for the holders that a response shows under any name of a file.  `node` may be NULL. */
void name_lock_bind_shown(struct fs *fs, const Hf__Node *node, uint64_t index);

/* Bind the descriptors of an unlocked name to the file that this mount has linked or renamed to it. */
void name_lock_bind_new_name(struct fs *fs,
                             const struct target *name,
                             uint64_t file_id,
                             uint64_t index);

/* Make an inode's descriptors lock only its file.  Call before the inode takes the path of another
 * hard link: after the file's removal, they would lock a name that they have not opened. */
void name_lock_forget_name(const struct fs *fs, const struct inode *inode);

/* Record the current name of `file` in the private inodes of the wait descriptors that have locked it.
 * No lookup reaches those inodes, but a lost lock must fence the last known name of its file. */
void name_lock_move_private(struct fs *fs, const struct inode *file);

/* Return LOCK_F_FOLLOW if this mount can find its locks on `name` under any other name of the file
 * `file_id`, and otherwise 0.
 * @absent_owners: receives the owners whose locks the cluster must check; may be NULL. */
uint32_t name_lock_follow_flag(const struct fs *fs,
                               const struct target *name,
                               uint64_t file_id,
                               struct buf *absent_owners);

/* Return the value of inode.former_file_id for a lookup that has found `node`. */
uint64_t name_lock_former_file(const struct fs *fs, const Hf__Node *node);

/* Detach descriptors from a name that its holder `l` removes.  Call before releasing the lock. */
void name_lock_unlink(const struct lock_owner *l);

/* If an inode has such a descriptor, hide it from lookups and return true.  fchmod(2) and
 * futimens(2) name only an inode, so later users of the name need another one. */
bool name_lock_hide_unlinked(const struct fs *fs, struct inode *inode);

/* Make an inode that a path resolves to show the number of a descriptor that locks it. */
void name_lock_share_number(const struct fs *fs, struct inode *inode);

#endif
