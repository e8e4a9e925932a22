/* Uses /proc to find the descriptors that another process has for a file of the mount.
 *
 * The mount receives no request.  Some kernels lock the links in /proc/PID/fd during an exec, and a
 * job's new child is likely to be in one, so this module reads /proc/PID/fdinfo instead. */
#ifndef HOLDFAST_FS_HOST_JOB_DESCRIPTORS_H
#define HOLDFAST_FS_HOST_JOB_DESCRIPTORS_H

#include "raftstore/base/process_tree.h"

#define FILE_IDENTITY_INOS 3u

struct file_identity {
    uint64_t device; /* st_dev of the mount; 0 if unknown. */
    /* The values of st_ino that the kernel may have cached.  It changes when a name gets a file. */
    uint64_t inos[FILE_IDENTITY_INOS];
};

/* The descriptors of one process.  Set `pid`, and zero the rest. */
struct descriptors {
    uint32_t pid;
    uint32_t thread; /* A living thread, through which they were read. */
    bool is_read;
    bool is_hidden;               /* The daemon may not inspect the process. */
    struct proc_descriptor *list; /* Sorted by inode number.  The owner frees it. */
    size_t n;
    struct id_list unread; /* The owner frees its `ids`. */
};

/* Read up to `*budget` more descriptors, and reduce that.  Return: true if all are read, which the
 * functions below require. */
bool descriptors_read(struct descriptors *d, long *budget);

/* Return true if the process waits in close(2) or an exec, or has given up all its descriptors in order to exit. */
bool descriptors_are_closing(const struct descriptors *d);

/* Return false if the process is known not to have `file` open. */
bool descriptors_may_have(struct descriptors *d, const struct file_identity *file);

/* Return how many opens of `file` the process has.  Duplicates can count separately. */
size_t descriptors_count_opens(struct descriptors *d, const struct file_identity *file);

enum sharing {
    SHARING_UNKNOWN,
    SHARING_NONE, /* Both processes have the file open, but separately. */
    SHARING_ALL,  /* The first process has every open of the file that the second has. */
};

enum sharing
descriptors_compare(struct descriptors *a, struct descriptors *b, const struct file_identity *file);

/* Return st_dev of the file system on `dir` without sending it a request, or 0. */
uint64_t descriptors_device_of(const char *dir);

#endif
