/* Builds and inspects lock paths, which have the form "a/b/c" without leading or trailing slashes.
 * The mount's root is "". */
#ifndef HOLDFAST_FS_STATE_INODE_PATH_H
#define HOLDFAST_FS_STATE_INODE_PATH_H

#include <stddef.h>

/* Join the directory `parent` and `name`, and validate the result (raftstore/base/lock_name.h).
 *
 * @ret_path: receives a malloc()ed path.
 * Return: 0; -ENAMETOOLONG if a length or depth limit is exceeded; -EINVAL if the name is empty,
 * "." or "..", or contains a slash; -EPERM for the reserved name. */
int path_join(const char *parent, const char *name, char **ret_path);

/* Join `parent` and `name` as path_join() does, but also accept the reserved name `.holdfast`,
 * which denotes the tree lock on `parent`. */
int path_join_any(const char *parent, const char *name, char **ret_path);

/* Return whether `name` ends in .lock or .lck, which makes mkdir(2) acquire a lock. */
bool path_names_lock(const char *name);

/* Return a pointer to the last component of `path`. */
const char *path_name(const char *path);

#endif
