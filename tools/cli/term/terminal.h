/* A whole terminal as a screen: lines that change in place, and keys.
 *
 * It is opened anew, so that the flags of standard input and output, which the shell shares, stay as they
 * are.  What it does not take at once is written when it can; meanwhile no new picture is begun, so a slow
 * line sees fewer pictures and none late. */
#ifndef HOLDFAST_TOOLS_CLI_TERM_TERMINAL_H
#define HOLDFAST_TOOLS_CLI_TERM_TERMINAL_H

#include "tools/cli/term/keys.h"

#include "raftstore/base/buf.h"

#include <stdbool.h>
#include <termios.h>
#include <uv.h>

#define TERMINAL_KEY_BYTES 64u

struct terminal {
    int fd;
    struct termios before;
    uv_poll_t poll;
    uv_signal_t resized, stopped, continued, closed, quit;
    unsigned width, height;
    char **shown; /* Owned: the lines on it; NULL: not known. */
    unsigned n_shown;
    struct buf out; /* Still to be written. */
    uint8_t typed[TERMINAL_KEY_BYTES];
    size_t n_typed;
    bool ended; /* It is gone. */
    void (*on_key)(void *arg, const struct key *key);
    void (*on_change)(void *arg); /* It has another size, or can take a picture again. */
    void (*on_end)(void *arg);    /* It is gone, or we are told to leave it: terminal_close() it. */
    void *arg;
};

/* Is standard output one that can be drawn on? */
bool terminal_is_there(void);

/* Take it, with the callbacks filled in.  Return: 0; negative errno. */
int terminal_open(struct terminal *t, uv_loop_t *loop);

/* Does it wait for no earlier picture? */
bool terminal_is_ready(const struct terminal *t);

/* Show these: `t->height` lines, each of at most `t->width` columns. */
void terminal_draw(struct terminal *t, const struct buf *lines);

/* What is on it is not known any more: the next picture is drawn whole. */
void terminal_forget(struct terminal *t);

/* Give it back as it was. */
void terminal_close(struct terminal *t);

#endif
