/* Changes what the kernel has cached, through notifications that can block.
 *
 * Only FUSE_NOTIFY_STORE raises a cached file size, and only if it stores data, for which it locks the
 * page.  FUSE_NOTIFY_INVAL_ENTRY locks the directory.  A request to the daemon may hold either lock,
 * so each kind has a queue with its own thread. */
#ifndef HOLDFAST_FS_STATE_INODE_KERNEL_CACHE_H
#define HOLDFAST_FS_STATE_INODE_KERNEL_CACHE_H

#include "raftstore/base/buf.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <uv.h>

struct fs;
struct notification;

/* Embedded in struct fs.  All zeros is a closed queue. */
struct notification_queue {
    struct notification *waiting; /* The next batch. */
    struct notification *batch;   /* The batch that is being sent, or NULL. */
    bool is_open;
    bool has_thread; /* The first notification starts the thread. */
    pthread_t thread;
    sem_t has_batch; /* Wakes the thread. */
    int fuse_fd;
    int sent_fd; /* An eventfd, through which the thread reports that it has sent the batch. */
    uv_poll_t sent;
};

/* Prepare to send notifications to @fuse_fd.  Return: 0, or a negative errno. */
int kernel_cache_open(struct notification_queue *q, uv_loop_t *loop, int fuse_fd);

/* Pass the waiting notifications to the thread, if it is idle.  Call before the loop waits. */
void kernel_cache_flush(struct notification_queue *q);

/* Stop the thread once it has sent its current batch.  The loop runs until then. */
void kernel_cache_close(struct notification_queue *q);

/* Raise the cached size of FUSE node @node to at least @size, then call @done(@arg) unless @done is
 * NULL.  That can happen before the function returns. */
void kernel_cache_raise_size(struct fs *fs,
                             uint64_t node,
                             uint64_t size,
                             uint8_t last_byte,
                             void (*done)(void *arg),
                             void *arg);

/* Make the kernel drop a name, so that it sends FORGET as soon as no process uses the node. */
void kernel_cache_drop_entry(struct fs *fs, uint64_t parent, const char *name);

#endif
