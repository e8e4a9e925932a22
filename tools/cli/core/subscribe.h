/* Subscription to the lock events below a prefix, used by `holdfast events` and `holdfast top`.
 *
 * The stream starts at the time of subscription and resumes automatically after a leader change.
 * Missed events are reported through on_gap.  The prefix works as in `ls`: "a/b" matches a/b, a/b/c
 * and a/bc. */
#ifndef HOLDFAST_TOOLS_CLI_CORE_SUBSCRIBE_H
#define HOLDFAST_TOOLS_CLI_CORE_SUBSCRIBE_H

#include "tools/cli/core/cli.h"

/* An event subscription.  It must stay valid until cli_disconnect(). */
struct cli_subscription {
    struct cli *cli;
    char *prefix;            /* Owned. */
    uint64_t index;          /* All events after this log index are delivered. */
    uv_timer_t notice_timer; /* Prints a notice if the cluster is slow to respond. */
    bool begun;
    bool proxy_decides;          /* The mount's proxy decides whether this user may subscribe. */
    void (*on_begun)(void *arg); /* Called before the first event; may be NULL. */
    void (*on_event)(void *arg, const Hf__Event *event); /* Called in log order. */
    void (*on_gap)(void *arg);                           /* Called when events were missed. */
    void *arg;
};

/* Connect and wait until the subscription is active.  A user who may not read the prefix gets an
 * error, because the cluster would otherwise filter out every event silently.
 *
 * @f: has its callbacks set.  Call subscribe_deinit() on it even if this function fails.
 * @what: name of the subcommand, for error messages.
 * Return: EXIT_DONE, or another exit code after printing an error. */
int subscribe_begin(
    struct cli_subscription *f, struct cli *cli, const char *what, int n, char **words);

void subscribe_deinit(struct cli_subscription *f);

#endif
