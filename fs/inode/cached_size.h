/* Raise the file size that the kernel has cached, without waiting for a FUSE request to respond to.
 *
 * Only FUSE_NOTIFY_STORE can do this, and only if it stores data.  It locks the page, which may be
 * locked until the daemon responds to a READ, so another thread sends the notifications. */
#ifndef HOLDFAST_FS_INODE_CACHED_SIZE_H
#define HOLDFAST_FS_INODE_CACHED_SIZE_H

#include "raftstore/base/buf.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <uv.h>

struct fs;
struct size_notification;

/* Embedded in struct fs.  All zeros is a closed queue. */
struct size_queue {
    struct size_notification *waiting; /* The next batch. */
    struct size_notification *batch;   /* The batch that is being sent, or NULL. */
    bool is_open;
    bool has_thread; /* The first notification starts the thread. */
    pthread_t thread;
    sem_t has_batch; /* Wakes the thread. */
    int fuse_fd;
    int sent_fd; /* An eventfd, through which the thread reports that it has sent the batch. */
    uv_poll_t sent;
};

/* Prepare to send notifications to @fuse_fd.  Return: 0, or a negative errno. */
int cached_size_open(struct size_queue *q, uv_loop_t *loop, int fuse_fd);

/* Pass the waiting notifications to the thread, if it is idle.  Call before the loop waits. */
void cached_size_flush(struct size_queue *q);

/* Stop the thread once it has sent its current batch.  The loop runs until then. */
void cached_size_close(struct size_queue *q);

/* Raise the cached size of FUSE node @node to at least the length of @text, the file's contents,
 * then call @done(@arg).  If @text is empty, @done is called before the function returns. */
void cached_size_raise(
    struct fs *fs, uint64_t node, struct bytes text, void (*done)(void *arg), void *arg);

#endif
