/* Following what happens below a prefix, for `events` and `top`.
 *
 * It begins now, is complete from then on, and goes on by itself after a change of leader; what could
 * not be told all the same is a gap.  PREFIX is that of `ls`: "a/b" stands for a/b, a/b/c and a/bc. */
#ifndef HOLDFAST_TOOLS_CLI_CORE_SUBSCRIBE_H
#define HOLDFAST_TOOLS_CLI_CORE_SUBSCRIBE_H

#include "tools/cli/core/cli.h"

/* Kept by its user until cli_disconnect(). */
struct follow {
    struct cli *cli;
    char *prefix;        /* Owned. */
    uint64_t index;      /* It is complete behind this log index. */
    uv_timer_t patience; /* Of a person, while nobody answers. */
    bool begun;
    bool by_leave;               /* By way of a mount, which lets ordinary users follow or not. */
    void (*on_begun)(void *arg); /* Before the first event; may be NULL. */
    void (*on_event)(void *arg, const Hf__Event *event); /* In the order of the log. */
    void (*on_gap)(void *arg);                           /* Events are missing. */
    void *arg;
};

/* Connect, and wait until events come; a person who waits for long is told for what.  Of what the caller
 * may not see they would not come, without a word: so who may see nothing there is refused.
 *
 * @f: with the callbacks.  @what: the command.
 * Return: EXIT_DONE: it has begun; else a sentence is printed.  In both cases for follow_deinit(). */
int follow_begin(struct follow *f, struct cli *cli, const char *what, int n, char **words);

void follow_deinit(struct follow *f);

#endif
