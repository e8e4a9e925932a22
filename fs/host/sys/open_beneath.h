/* Opens a directory below another one without leaving its mount or following a symbolic link. */
#ifndef HOLDFAST_FS_HOST_SYS_OPEN_BENEATH_H
#define HOLDFAST_FS_HOST_SYS_OPEN_BENEATH_H

/* Open the directory `path`, relative to the directory `root`, with O_PATH.  The empty path opens
 * `root` itself.  Uses openat2(2), or open_beneath_by_walk() if a seccomp filter rejects that call,
 * as systemd's RestrictSUIDSGID= and some container runtimes do.
 *
 * Return: a descriptor that the caller must close; -EXDEV if the path leaves `root` or its mount;
 * -ELOOP if it contains a symbolic link; or another negative errno. */
int open_beneath(int root, const char *path);

/* Like open_beneath(), but open and check one component at a time.  Any ".." fails with -EXDEV. */
int open_beneath_by_walk(int root, const char *path);

#endif
