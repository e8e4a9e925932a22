/* Uses /proc to check whether a process has a file open, and how it creates files. */
#ifndef HOLDFAST_FS_HOST_SYS_OPEN_FILES_H
#define HOLDFAST_FS_HOST_SYS_OPEN_FILES_H

#include <stdint.h>
#include <sys/types.h>

/* Return whether the process of thread `tid` has a file open whose name is the last component of
 * `path`.  The directories are not compared, because a bind mount can give them other names.  Only
 * symlinks in /proc are read, so the mount receives no request.  Returns false if /proc is
 * unreadable, or if exit(2) or exec(2) has unmapped the thread's program.
 *
 * The call cannot block while the thread waits for a reply from the mount. */
bool open_files_has(uint32_t tid, const char *path);

/* Return false if exit(2) or exec(2) has unmapped the thread's program, or /proc is unreadable. */
bool open_files_has_program(uint32_t tid);

/* Return the umask of thread `tid`, or 022 if /proc is unreadable. */
uint32_t open_files_umask(uint32_t tid);

/* Read the supplementary groups of thread `tid`.
 * Return: their number; -1 if /proc is unreadable, or the list exceeds `n_max` or about 4 KiB. */
int open_files_groups(uint32_t tid, int n_max, gid_t *ret_groups);

#endif
