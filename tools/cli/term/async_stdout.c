#include "tools/cli/term/async_stdout.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <sys/epoll.h>
#include <unistd.h>

/* Poll stdout for writability only while output is buffered.  Hangups are always reported. */
static void watch(struct async_stdout *o)
{
    bool waits = o->waiting.size > 0;
    struct epoll_event event = {.events = waits ? EPOLLOUT : 0};
    if (o->watcher >= 0 && waits != o->wants_room)
        (void)epoll_ctl(o->watcher, EPOLL_CTL_MOD, STDOUT_FILENO, &event);
    o->wants_room = waits;
}

/* Return true if stdout is writable.  A writable pipe accepts PIPE_BUF bytes without blocking. */
static bool has_room(void)
{
    struct pollfd p = {.fd = STDOUT_FILENO, .events = POLLOUT};
    return poll(&p, 1, 0) == 1;
}

static void push(struct async_stdout *o)
{
    size_t done = 0;
    while (!o->ended && done < o->waiting.size && has_room()) {
        size_t left = o->waiting.size - done;
        ssize_t n = write(STDOUT_FILENO, o->waiting.data + done, left < PIPE_BUF ? left : PIPE_BUF);
        if (n < 0 && (errno == EINTR || errno == EAGAIN))
            break;
        o->ended = n < 0;
        o->error = n < 0 && errno != EPIPE ? errno : 0;
        done += n > 0 ? (size_t)n : 0;
    }
    buf_consume(&o->waiting, done);
    if (o->dropped_bytes > 0 && o->waiting.size < ASYNC_STDOUT_BYTES_MAX / 2) {
        uint64_t bytes = o->dropped_bytes;
        o->dropped_bytes = 0;
        o->add_gap(o->arg, bytes, &o->waiting);
    }
    watch(o);
}

static void on_ready(uv_poll_t *poll_handle, int status, int events)
{
    struct async_stdout *o = poll_handle->data;
    struct epoll_event event = {0};
    (void)status;
    (void)events;
    if (epoll_wait(o->watcher, &event, 1, 0) == 1 && (event.events & (EPOLLERR | EPOLLHUP)) != 0)
        o->ended = true;
    push(o);
    if (o->ended)
        (void)uv_poll_stop(poll_handle);
}

void async_stdout_open(struct async_stdout *o, uv_loop_t *loop)
{
    struct epoll_event event = {0};
    o->waiting = BUF_INIT;
    o->watcher = epoll_create1(EPOLL_CLOEXEC);
    if (o->watcher >= 0 && epoll_ctl(o->watcher, EPOLL_CTL_ADD, STDOUT_FILENO, &event) < 0) {
        (void)close(o->watcher); /* stdout is a regular file, which is always writable. */
        o->watcher = -1;
    }
    if (o->watcher < 0)
        return;
    (void)uv_poll_init(loop, &o->poll, o->watcher); /* Fails only for a bad descriptor. */
    o->poll.data = o;
    (void)uv_poll_start(&o->poll, UV_READABLE, on_ready);
}

void async_stdout_add(struct async_stdout *o, struct bytes lines)
{
    if (o->dropped_bytes > 0 || o->waiting.size + lines.size > ASYNC_STDOUT_BYTES_MAX)
        o->dropped_bytes += lines.size;
    else
        buf_add(&o->waiting, lines.data, lines.size);
    push(o);
}

void async_stdout_close(struct async_stdout *o)
{
    push(o);
    if (o->watcher >= 0) {
        uv_close((uv_handle_t *)&o->poll, NULL);
        (void)close(o->watcher);
    }
    buf_deinit(&o->waiting);
}
