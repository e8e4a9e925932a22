/* Full-screen terminal output and keyboard input for `holdfast top`.
 *
 * The terminal is reopened so that the flags of stdin and stdout, which the shell shares, do not
 * change. Output is non-blocking.  No frame starts until the previous one is written, so a slow
 * connection shows fewer frames instead of stale ones. */
#ifndef HOLDFAST_TOOLS_CLI_TERM_TERMINAL_H
#define HOLDFAST_TOOLS_CLI_TERM_TERMINAL_H

#include "tools/cli/term/keys.h"

#include "raftstore/base/buf.h"

#include <termios.h>
#include <uv.h>

#define TERMINAL_KEY_BYTES 64u

struct terminal {
    int fd;
    struct termios before;
    uv_poll_t poll;
    uv_signal_t resized, stopped, continued, closed, quit;
    unsigned width, height;
    char **shown; /* Owned: the lines on screen; NULL if unknown. */
    unsigned n_shown;
    struct buf out; /* Output not yet written. */
    uint8_t typed[TERMINAL_KEY_BYTES];
    size_t n_typed;
    bool ended; /* The terminal has hung up or failed. */
    void (*on_key)(void *arg, const struct key *key);
    void (*on_change)(void *arg); /* Called after a resize, or when a new frame can be drawn. */
    /* Called on hangup or SIGQUIT; the caller then calls terminal_close(). */
    void (*on_end)(void *arg);
    void *arg;
};

/* Return true if stdout is a terminal that supports full-screen output. */
bool terminal_is_available(void);

/* Enter full-screen mode.  The caller sets the callbacks first.  Return: 0 or a negative errno. */
int terminal_open(struct terminal *t, uv_loop_t *loop);

/* Return true if the previous frame is fully written and a new one can be drawn. */
bool terminal_is_ready(const struct terminal *t);

/* Draw a frame of `t->height` lines, each at most `t->width` columns wide. */
void terminal_draw(struct terminal *t, const struct buf *lines);

/* Discard the cached screen contents, so that the next frame is drawn in full. */
void terminal_invalidate(struct terminal *t);

/* Restore the terminal to its original state and close it. */
void terminal_close(struct terminal *t);

#endif
