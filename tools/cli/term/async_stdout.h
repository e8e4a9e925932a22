/* Non-blocking, line-oriented output to stdout.
 *
 * Up to 1 MiB is buffered for a slow reader.  Beyond that, lines are dropped and the loss is
 * reported. The event loop keeps running, so the program stays connected and handles signals.  The
 * descriptor's flags are not changed, because other processes may share them. */
#ifndef HOLDFAST_TOOLS_CLI_TERM_ASYNC_STDOUT_H
#define HOLDFAST_TOOLS_CLI_TERM_ASYNC_STDOUT_H

#include "raftstore/base/buf.h"

#include <uv.h>

#define ASYNC_STDOUT_BYTES_MAX (1u << 20)

struct async_stdout {
    struct buf waiting;
    uint64_t dropped_bytes; /* Bytes dropped and not yet reported. */
    int watcher;            /* epoll descriptor that watches stdout; -1 if stdout never blocks. */
    uv_poll_t poll;         /* Polls the epoll descriptor. */
    bool wants_room;        /* EPOLLOUT is enabled. */
    bool ended;             /* The reader closed stdout, or a write failed. */
    int error;              /* Positive errno of the failed write; 0 if the reader closed stdout. */
    /* Appends a line that reports `bytes` of dropped output. */
    void (*add_gap)(void *arg, uint64_t bytes, struct buf *out);
    void *arg;
};

/* Start the writer.  The caller sets add_gap and arg first. */
void async_stdout_open(struct async_stdout *o, uv_loop_t *loop);

/* Queue complete lines for output. */
void async_stdout_add(struct async_stdout *o, struct bytes lines);

/* Write as much buffered output as possible without blocking, and close the writer. */
void async_stdout_close(struct async_stdout *o);

#endif
