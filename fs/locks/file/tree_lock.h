/* Tree locks as files: DIRECTORY/.holdfast locks everything below DIRECTORY
 * (raftstore/lock/tree_lock.h).
 *
 * The file exists while the lock is held, and is acquired and released like any other lock file. It
 * never becomes a small file and never has a second name, so text written to it is the holder's
 * note, even with `-o files`. The mount's root has no tree lock, because the control directory uses
 * the name there. */
#ifndef HOLDFAST_FS_LOCKS_FILE_TREE_LOCK_H
#define HOLDFAST_FS_LOCKS_FILE_TREE_LOCK_H

#include "fs/state/core/fs.h"
#include "raftstore/base/lock_name.h"

#include <string.h>

/* Return true if `path` names a tree lock. */
static inline bool tree_lock_is_at(const char *path)
{
    return strchr(path, '/') != NULL && lock_name_is_tree(bytes_str(path));
}

/* Build the path of `name` in directory `parent` as inode_child() does, but also accept
 * `.holdfast`, the name of the directory's tree lock. */
int tree_lock_child(struct fs *fs,
                    fuse_ino_t parent,
                    const char *name,
                    struct inode **ret_directory,
                    char **ret_path);

/* Check that the caller may take the tree lock of a directory. Read access to the lock file is not
 * enough, because the lock excludes other users from the whole directory.
 *
 * Return: 0; EACCES if the caller cannot write to the directory; EPERM if the directory is sticky
 * and belongs to another user. */
int tree_lock_refusal(fuse_req_t req, const struct inode *directory);

#endif
