/* Host operations needed for mounting: resolving and creating directories, removing dead mounts,
 * and checking system limits. */
#ifndef HOLDFAST_FS_HOST_SYS_HOST_H
#define HOLDFAST_FS_HOST_SYS_HOST_H

/* Return the absolute path of a mount point as it appears in the kernel's mount table.  The file
 * system mounted there is not accessed, because it may be dead: only the parent directory is
 * resolved.  If the last component is a symlink, its target is resolved in the same way.
 *
 * Return: a malloc()ed path, or NULL with errno set. */
char *host_mount_point(const char *dir);

/* Return whether the topmost mount at `dir` is a Holdfast mount. */
bool host_is_holdfast(const char *dir);

/* Lazily unmount the topmost mount at `dir`.  Return: 0, or a negative errno. */
int host_unmount(const char *dir);

/* Unmount any Holdfast mounts at `dir` whose daemon has died.
 *
 * Return: 0 if `dir` is free; -EBUSY if a running Holdfast mount is there; -EIO if unmounting
 * fails. */
int host_clear_dead_mount(const char *dir);

/* Create a directory (mode 0700) and its missing parents.  Return: 0, or a negative errno. */
int host_make_directory(const char *path);

/* Log a warning if a FUSE request timeout is configured: the kernel would abort the whole mount
 * when a process waits for a lock for that long. */
void host_check_request_timeout(void);

/* Log a warning if the daemon runs in a container's PID namespace, where it cannot identify callers
 * from outside.
 *
 * @unseen_by_uid: true for the mount option `unseen=uid`, false for `unseen=token`; only logged. */
void host_check_pid_namespace(bool is_unprotected, bool unseen_by_uid);

/* Raise the soft limit on open descriptors to the hard limit. */
void host_raise_limits(void);

#endif
