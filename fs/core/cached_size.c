#include "fs/core/cached_size.h"

#include "fs/core/fs.h"

#include <linux/close_range.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

struct size_notification {
    struct size_notification *next;
    struct fuse_notify_store_out store;
    uint8_t last_byte;
    void (*done)(void *arg);
    void *arg;
};

static void write_notification(int fd, struct size_notification *n)
{
    struct fuse_out_header head = {.len = sizeof head + sizeof n->store + 1,
                                   .error = FUSE_NOTIFY_STORE};
    struct iovec parts[] = {{&head, sizeof head}, {&n->store, sizeof n->store}, {&n->last_byte, 1}};
    ssize_t written = writev(fd, parts, 3);
    (void)written; /* The write fails only if the inode or mount no longer exists. */
}

/* Thread function that writes a batch to /dev/fuse. A write can block, even against SIGKILL, on a
 * page that is locked until the daemon responds to a READ. If the daemon crashes then, only its
 * replacement can respond, and the supervisor starts the replacement only after the crashed
 * daemon's descriptors have closed. The thread therefore first switches to a private descriptor
 * table that holds only /dev/fuse, so that it keeps no other descriptor open while it is blocked.
 */
static void *write_batch(void *arg)
{
    const struct size_queue *q = arg;
    if (syscall(SYS_close_range, (unsigned)q->fd + 1, ~0u, CLOSE_RANGE_UNSHARE) == 0 && q->fd > 0)
        (void)syscall(SYS_close_range, 0u, (unsigned)q->fd - 1, 0u);
    for (struct size_notification *n = q->batch; n != NULL; n = n->next)
        write_notification(q->fd, n);
    return NULL;
}

/* Run write_batch() and wait for it. This function runs in libuv's thread pool, whose threads must
 * keep the daemon's descriptor table. */
static void run_writer(uv_work_t *work)
{
    struct fs *fs = work->data;
    pthread_t thread;
    if (pthread_create(&thread, NULL, write_batch, &fs->sizes) == 0)
        (void)pthread_join(thread, NULL);
}

static void send_waiting(struct fs *fs);

static void on_sent(uv_work_t *work, int status)
{
    struct fs *fs = work->data;
    struct size_notification *n = fs->sizes.batch, *next;
    (void)status; /* The work is never canceled. */
    fs->sizes.batch = NULL;
    send_waiting(fs);
    for (; n != NULL; n = next) {
        next = n->next;
        n->done(n->arg);
        free(n);
    }
}

static void send_waiting(struct fs *fs)
{
    struct size_queue *q = &fs->sizes;
    if (q->batch != NULL || q->waiting == NULL)
        return;
    q->batch = q->waiting;
    q->waiting = NULL;
    q->fd = fs->fuse_fd;
    q->work.data = fs;
    (void)uv_queue_work(fs->loop, &q->work, run_writer, on_sent); /* Cannot fail. */
}

void cached_size_raise(
    struct fs *fs, uint64_t node, struct bytes text, void (*done)(void *arg), void *arg)
{
    if (text.size == 0 || fs->closed) {
        done(arg);
        return;
    }
    struct size_notification *n = xmalloc(sizeof *n);
    *n = (struct size_notification){
        .next = fs->sizes.waiting,
        .store = {.nodeid = node, .offset = text.size - 1, .size = 1},
        .last_byte = ((const uint8_t *)text.data)[text.size - 1],
        .done = done,
        .arg = arg,
    };
    fs->sizes.waiting = n;
    send_waiting(fs);
}
