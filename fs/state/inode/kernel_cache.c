#include "fs/state/inode/kernel_cache.h"

#include "fs/state/core/fs.h"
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

struct notification {
    struct notification *next;
    enum fuse_notify_code code;
    struct buf body;
    void (*done)(void *arg); /* May be NULL. */
    void *arg;
};

static void write_notification(int fd, struct notification *n)
{
    struct fuse_out_header head = {.len = (uint32_t)(sizeof head + n->body.size),
                                   .error = (int)n->code};
    struct iovec parts[] = {{&head, sizeof head}, {n->body.data, n->body.size}};
    ssize_t written = writev(fd, parts, 2);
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
 * block, even against SIGKILL, on a lock that is held until the daemon responds to a request.  If the
 * daemon crashes then, only its replacement can respond, and the supervisor starts the replacement
 * only after the crashed daemon's descriptors have closed.  The thread must not keep them open. */
static void *write_batches(void *arg)
{
    struct notification_queue *q = arg;
    keep_only(q->fuse_fd, q->sent_fd);
    for (;;) {
        if (sem_wait(&q->has_batch) < 0)
            continue; /* EINTR. */
        if (q->batch == NULL)
            return NULL;
        for (struct notification *n = q->batch; n != NULL; n = n->next)
            write_notification(q->fuse_fd, n);
        (void)!write(q->sent_fd, &(uint64_t){1}, sizeof(uint64_t)); /* Cannot overflow. */
    }
}

static void complete(struct notification *n)
{
    for (struct notification *next; n != NULL; n = next) {
        next = n->next;
        if (n->done != NULL)
            n->done(n->arg);
        buf_deinit(&n->body);
        free(n);
    }
}

void kernel_cache_flush(struct notification_queue *q)
{
    if (q->batch != NULL || q->waiting == NULL || !q->is_open)
        return;
    q->batch = q->waiting;
    q->waiting = NULL;
    (void)sem_post(&q->has_batch);
}

/* Stop the thread, which must be idle. */
static void stop(struct notification_queue *q)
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
    struct notification_queue *q = poll->data;
    struct notification *sent = q->batch;
    (void)status; /* An eventfd has no error states. */
    (void)events;
    if (read(q->sent_fd, &(uint64_t){0}, sizeof(uint64_t)) < 0)
        return;
    q->batch = NULL;
    if (!q->is_open)
        stop(q);
    complete(sent);
}

int kernel_cache_open(struct notification_queue *q, uv_loop_t *loop, int fuse_fd)
{
    *q = (struct notification_queue){.fuse_fd = fuse_fd,
                                     .sent_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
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

void kernel_cache_close(struct notification_queue *q)
{
    if (!q->is_open)
        return;
    q->is_open = false;
    if (q->batch == NULL)
        stop(q);
}

/* Start the thread unless it is running.  Return: false on failure. */
static bool start_thread(struct notification_queue *q)
{
    int error = q->has_thread ? 0 : pthread_create(&q->thread, NULL, write_batches, q);
    if (error != 0)
        LOG_WARN_LIMITED("cannot start a thread, so sendfile(2) may return no report; raise the "
                         "mount's task limit (TasksMax=)",
                         "error=\"%s\"", strerror(error));
    q->has_thread = error == 0;
    return q->has_thread;
}

static void enqueue(struct notification_queue *q, struct notification notification)
{
    struct notification *n = xmemdup(&notification, sizeof notification);
    if (!q->is_open || !start_thread(q)) {
        complete(n);
        return;
    }
    n->next = q->waiting;
    q->waiting = n;
}

void kernel_cache_raise_size(struct fs *fs,
                             uint64_t node,
                             uint64_t size,
                             uint8_t last_byte,
                             void (*done)(void *arg),
                             void *arg)
{
    struct fuse_notify_store_out store = {.nodeid = node, .offset = size - 1, .size = 1};
    struct notification n = {.code = FUSE_NOTIFY_STORE, .done = done, .arg = arg};
    buf_add(&n.body, &store, sizeof store);
    buf_add(&n.body, &last_byte, 1);
    enqueue(&fs->sizes, n);
}

void kernel_cache_drop_entry(struct fs *fs, uint64_t parent, const char *name)
{
    struct fuse_notify_inval_entry_out entry = {.parent = parent,
                                                .namelen = (uint32_t)strlen(name)};
    struct notification n = {.code = FUSE_NOTIFY_INVAL_ENTRY};
    buf_add(&n.body, &entry, sizeof entry);
    buf_add(&n.body, name, entry.namelen + 1);
    enqueue(&fs->dropped_entries, n);
}
