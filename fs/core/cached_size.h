/* Raise the file size that the kernel has cached, without waiting for a FUSE request to respond to.
 *
 * Only FUSE_NOTIFY_STORE can do this, and only if it stores data.  It locks the page, which may be
 * locked until the daemon responds to a READ, so another thread sends the notifications.  Starting
 * that thread costs more than the rest of an open, so it sends all notifications that are waiting. */
#ifndef HOLDFAST_FS_CORE_CACHED_SIZE_H
#define HOLDFAST_FS_CORE_CACHED_SIZE_H

#include "raftstore/base/buf.h"

#include <stdint.h>
#include <uv.h>

struct fs;
struct size_notification;

/* Embedded in struct fs.  All zeros is an empty queue. */
struct size_queue {
    struct size_notification *waiting; /* The next batch. */
    struct size_notification *batch;   /* The batch that is being sent, or NULL. */
    int fd;                            /* /dev/fuse, for that batch. */
    uv_work_t work;
};

/* Raise the cached size of FUSE node @node to at least the length of @text, the file's contents,
 * then call @done(@arg).  If @text is empty, @done is called before the function returns. */
void cached_size_raise(
    struct fs *fs, uint64_t node, struct bytes text, void (*done)(void *arg), void *arg);

#endif
