/* Paths of locks: "a/b/c" without slashes at the ends; "" is the mount's root.  Pure. */
#ifndef HOLDFAST_FS_CORE_PATH_H
#define HOLDFAST_FS_CORE_PATH_H

#include <stdbool.h>
#include <stddef.h>

/* The path of `name` in the directory `parent`, by the rule of raftstore/base/lock_name.h.
 *
 * @ret_path: malloc()ed.
 * Return: 0; -ENAMETOOLONG when one of its bounds is passed; -EINVAL for a name that is empty, ".",
 *         ".." or holds a slash; -EPERM for the reserved name. */
int path_join(const char *parent, const char *name, char **ret_path);

/* Likewise; and the reserved name is that of the lock of the tree `parent`, which is no file. */
int path_join_any(const char *parent, const char *name, char **ret_path);

/* Is it a name by which mkdir(2) makes a lock: NAME.lock or NAME.lck? */
bool path_names_lock(const char *name);

/* Its last component; inside `path`. */
const char *path_name(const char *path);

#endif
