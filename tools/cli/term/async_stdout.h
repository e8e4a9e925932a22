/* Lines to standard output, without waiting for whoever reads them.
 *
 * A reader that is slower than the cluster gets them late; beyond a megabyte they are left out, and
 * what was left out is told.  The loop goes on meanwhile, so that the program keeps its connection and
 * obeys signals.  The flags of the descriptor, which others may share, stay as they are. */
#ifndef HOLDFAST_TOOLS_CLI_TERM_ASYNC_STDOUT_H
#define HOLDFAST_TOOLS_CLI_TERM_ASYNC_STDOUT_H

#include "raftstore/base/buf.h"

#include <stdbool.h>
#include <uv.h>

#define OUTFLOW_BYTES_MAX (1u << 20)

struct outflow {
    struct buf waiting;
    uint64_t dropped_bytes; /* Left out, and not told yet. */
    int watcher;     /* epoll(7) of standard output alone; -1: it never makes anybody wait. */
    uv_poll_t poll;  /* Of the watcher. */
    bool wants_room; /* The watcher tells of room. */
    bool ended;      /* Nobody reads any more, or it can't be written. */
    int error;       /* Why it can't be written, a positive errno; 0: somebody had enough. */
    /* Append the line that tells of what was left out. */
    void (*add_gap)(void *arg, uint64_t bytes, struct buf *out);
    void *arg;
};

/* Begin, with add_gap and arg filled in. */
void outflow_open(struct outflow *o, uv_loop_t *loop);

/* Print whole lines. */
void outflow_add(struct outflow *o, struct bytes lines);

/* What still waits is written if that needs no waiting. */
void outflow_close(struct outflow *o);

#endif
