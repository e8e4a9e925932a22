/* Tree locks as files: DIRECTORY/.holdfast is the lock of all that is in the directory
 * (raftstore/lock/tree_lock.h).
 *
 * It is shown while it is held, and is taken and released like any lock.  But no file ever stands there that
 * nobody holds, and it has no other name.  So text is its holder's note, with `-o files`, too.  Not in the root:
 * there fs/control/control.c has the name.  With older nodes the name is refused everywhere. */
#ifndef HOLDFAST_FS_FILE_TREE_LOCK_H
#define HOLDFAST_FS_FILE_TREE_LOCK_H

#include "fs/core/fs.h"

/* Is it the path of such a lock? */
bool tree_lock_is_at(const char *path);

/* As inode_child(), where the name may be that of the directory's tree lock. */
int tree_lock_child(struct fs *fs,
                    fuse_ino_t parent,
                    const char *name,
                    struct inode **ret_directory,
                    char **ret_path);

/* May the caller lock all that is in the directory?  Who may only read the lock's file must not keep others out
 * by locking that.
 *
 * Return: 0; EACCES: it is not writable for him; EPERM: it has the sticky bit, and is somebody else's. */
int tree_lock_refusal(fuse_req_t req, const struct inode *directory);

#endif
