/* Which files a process has open, by /proc. */
#ifndef HOLDFAST_FS_SYS_OPEN_FILES_H
#define HOLDFAST_FS_SYS_OPEN_FILES_H

#include <stdbool.h>
#include <stdint.h>

/* Has the process of this thread a descriptor of a file with the last name of `path`?  What is above it
 * may have other names, where a directory of the mount is bound elsewhere.  Only names are read, so the
 * mount is asked nothing.  Return: false also where it can't be told. */
bool open_files_has(uint32_t tid, const char *path);

#endif
