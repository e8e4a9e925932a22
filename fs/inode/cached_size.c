#include "fs/inode/cached_size.h"

#include "fs/core/fs.h"
#include "raftstore/base/log.h"

#include <errno.h>
#include <linux/close_range.h>
#include <linux/fuse.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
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

/* Switch the calling thread to a private descriptor table that holds only `a` and `b`. */
static void keep_only(int a, int b)
{
    int low = a < b ? a : b, high = a < b ? b : a;
    if (syscall(SYS_close_range, high + 1, ~0u, CLOSE_RANGE_UNSHARE) < 0)
        return;
    (void)syscall(SYS_close_range, low + 1, high - 1, 0u); /* Fails if the range is empty. */
    if (low > 0)
        (void)syscall(SYS_close_range, 0u, low - 1, 0u);
}

/* Thread function that writes batches to /dev/fuse until it receives an empty one.  A write can
 * block, even against SIGKILL, on a page that is locked until the daemon responds to a READ.  If the
 * daemon crashes then, only its replacement can respond, and the supervisor starts the replacement
 * only after the crashed daemon's descriptors have closed.  The thread must not keep them open. */
static void *write_batches(void *arg)
{
    struct size_queue *q = arg;
    keep_only(q->fuse_fd, q->sent_fd);
    for (;;) {
        if (sem_wait(&q->has_batch) < 0)
            continue; /* EINTR. */
        if (q->batch == NULL)
            return NULL;
        for (struct size_notification *n = q->batch; n != NULL; n = n->next)
            write_notification(q->fuse_fd, n);
        (void)!write(q->sent_fd, &(uint64_t){1}, sizeof(uint64_t)); /* Cannot overflow. */
    }
}

static void complete(struct size_notification *n)
{
    for (struct size_notification *next; n != NULL; n = next) {
        next = n->next;
        n->done(n->arg);
        free(n);
    }
}

void cached_size_flush(struct size_queue *q)
{
    if (q->batch != NULL || q->waiting == NULL || !q->is_open)
        return;
    q->batch = q->waiting;
    q->waiting = NULL;
    (void)sem_post(&q->has_batch);
}

/* Stop the thread, which must be idle. */
static void stop(struct size_queue *q)
{
    (void)sem_post(&q->has_batch);
    if (q->has_thread)
        (void)pthread_join(q->thread, NULL);
    uv_close((uv_handle_t *)&q->sent, NULL);
    (void)close(q->sent_fd);
    complete(q->waiting);
    q->waiting = NULL;
}

static void on_sent(uv_poll_t *poll, int status, int events)
{
    struct size_queue *q = poll->data;
    struct size_notification *sent = q->batch;
    (void)status; /* An eventfd has no error states. */
    (void)events;
    if (read(q->sent_fd, &(uint64_t){0}, sizeof(uint64_t)) < 0)
        return;
    q->batch = NULL;
    if (!q->is_open)
        stop(q);
    complete(sent);
}

int cached_size_open(struct size_queue *q, uv_loop_t *loop, int fuse_fd)
{
    *q = (struct size_queue){.fuse_fd = fuse_fd, .sent_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
    if (q->sent_fd < 0)
        return -errno;
    int r = uv_poll_init(loop, &q->sent, q->sent_fd);
    if (r < 0) {
        (void)close(q->sent_fd);
        return r;
    }
    q->sent.data = q;
    q->is_open = true;
    (void)sem_init(&q->has_batch, 0, 0);
    return uv_poll_start(&q->sent, UV_READABLE, on_sent);
}

void cached_size_close(struct size_queue *q)
{
    if (!q->is_open)
        return;
    q->is_open = false;
    if (q->batch == NULL)
        stop(q);
}

/* Start the thread unless it is running.  Return: false on failure. */
static bool start_thread(struct size_queue *q)
{
    int error = q->has_thread ? 0 : pthread_create(&q->thread, NULL, write_batches, q);
    if (error != 0)
        LOG_WARN_LIMITED("cannot start a thread, so sendfile(2) may return no report; raise the "
                         "mount's task limit (TasksMax=)",
                         "error=\"%s\"", strerror(error));
    q->has_thread = error == 0;
    return q->has_thread;
}

void cached_size_raise(
    struct fs *fs, uint64_t node, struct bytes text, void (*done)(void *arg), void *arg)
{
    if (text.size == 0 || !fs->sizes.is_open || !start_thread(&fs->sizes)) {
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
}
