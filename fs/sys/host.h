/* What this machine must be asked around a mount: directories, limits, a mount left behind. */
#ifndef HOLDFAST_FS_SYS_HOST_H
#define HOLDFAST_FS_SYS_HOST_H

#include <stdbool.h>

/* The absolute path of the mount point as the kernel has it in its list of mounts, without touching what is
 * mounted on it (a dead mount answers nothing): its parent is resolved, its name appended.  If that is a
 * symbolic link, the same goes for its target.
 *
 * Return: malloc()ed; NULL with errno. */
char *host_mount_point(const char *dir);

/* Is the topmost mount at `dir` one of Holdfast? */
bool host_is_holdfast(const char *dir);

/* Unmount lazily what is topmost at `dir`.  Return: 0; negative errno. */
int host_unmount(const char *dir);

/* Take away a Holdfast mount whose daemon has died.
 *
 * Return: 0 the place is free; -EBUSY a living Holdfast mount is there; -EIO it can't be unmounted.
 */
int host_clear_dead_mount(const char *dir);

/* Make a directory with its parents (mode 0700 for the last).  Return: 0; negative errno. */
int host_make_directory(const char *path);

/* Warn in the log when the kernel would abort the mount over a request that waits. */
void host_check_request_timeout(void);

/* Warn in the log when there may be callers of whom nothing can be known: we are in a container.
 *
 * @unseen_by_uid: the option `unseen`. */
void host_check_pid_name_space(bool unseen_by_uid);

/* As many descriptors as we may have. */
void host_raise_limits(void);

#endif
