#include "fs/locks/file/tree_lock.h"

#include "fs/locks/file/permission.h"
#include "fs/locks/file/user_access.h"
#include "fs/state/inode/path.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/lock_name.h"

#include <errno.h>

int tree_lock_child(struct fs *fs,
                    fuse_ino_t parent,
                    const char *name,
                    struct inode **ret_directory,
                    char **ret_path)
{
    struct inode *directory = inode_get(&fs->inodes, parent);
    bool is_subdirectory = parent != INODE_ROOT && directory != NULL && directory->type == S_IFDIR;
    if (strcmp(name, LOCK_COMPONENT_RESERVED) != 0 || !is_subdirectory)
        return inode_child(&fs->inodes, parent, name, ret_directory, ret_path);
    int r = path_join_any(directory->path, name, ret_path);
    if (r == 0 && ret_directory != NULL)
        *ret_directory = directory;
    /* -EPERM means that the directory's path leaves no room for the tree lock's name. */
    return r == -EPERM ? -ENAMETOOLONG : r;
}

int tree_lock_refusal(fuse_req_t req, const struct inode *directory)
{
    uid_t uid = fuse_req_ctx(req)->uid;
    if (uid == 0 || directory == NULL)
        return uid == 0 ? 0 : EACCES;
    if ((directory->perm & S_ISVTX) != 0 && uid != directory->uid)
        return EPERM;
    return permission_by_mode(req, directory, USER_ACCESS_WRITE) ? 0 : EACCES;
}
