/* Inspects the parts of a process that the kernel can lock while the process waits for the mount.
 * docs/internals/libraries.md lists them.
 *
 * These functions use a helper thread (fs/host/sys/helper_thread.h), and return -EWOULDBLOCK instead of
 * waiting.  Except for locked_proc_descriptors(), that error means that the process is in exec(2). */
#ifndef HOLDFAST_FS_HOST_SYS_LOCKED_PROC_H
#define HOLDFAST_FS_HOST_SYS_LOCKED_PROC_H

#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

#define LOCKED_PROC_BATCH 64u

/* Read `stat`, `syscall` or `wchan` as proc_read() does.  @size: at most PROC_STAT_BYTES. */
ssize_t locked_proc_read(uint32_t pid, const char *name, char *text, size_t size);

/* Get the attributes of the target of a link, such as `ns/mnt`.  Return: 0, or a negative errno. */
int locked_proc_stat(uint32_t pid, const char *name, struct stat *ret);

/* Return 1 if two descriptors have the same open file, 0 if not, or a negative errno. */
int locked_proc_is_same_open(uint32_t pid, uint32_t fd, uint32_t other_pid, uint32_t other_fd);

struct proc_descriptor {
    uint64_t ino;
    uint32_t number;
    uint32_t mount_id;
    uint32_t access_mode;
    int error; /* 0, or the negative errno of the read. */
};

/* Fill in up to LOCKED_PROC_BATCH descriptors, whose `number` the caller has set.
 * Return: 0, or -EWOULDBLOCK if one of them is locked. */
int locked_proc_descriptors(uint32_t pid, struct proc_descriptor *list, size_t n);

/* Return 1 if a descriptor's file has a path, 0 if it is an epoll instance or another anonymous
 * file, or a negative errno. */
int locked_proc_has_path(uint32_t pid, uint32_t fd);

/* Declare that thread `tid` waits for a reply outside exec(2), until the next call.  Its process
 * cannot take the lock of exec(2) meanwhile, so locked_proc_read() needs no helper for it.
 * @tid: 0 for none. */
void locked_proc_set_waiting(uint32_t tid);

#endif
