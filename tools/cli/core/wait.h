/* The deadline that --wait sets for `holdfast run` and `holdfast acquire`.
 *
 * It covers every step up to the grant, so that an outage delays a command like a busy lock does.
 * A process has one deadline.  Without --wait, no time is left and only --timeout applies. */
#ifndef HOLDFAST_TOOLS_CLI_CORE_WAIT_H
#define HOLDFAST_TOOLS_CLI_CORE_WAIT_H

#include "tools/cli/core/cli.h"

#define CLI_RETRY_MS 50 /* Delay before a failed step is retried. */

/* Set the deadline to `wait_ms` from now; 0 = none. */
void cli_wait_begin(uint64_t wait_ms);

/* Return the milliseconds that remain of --wait. */
uint64_t cli_wait_left_ms(void);

/* Return true if a deadline was set and has passed. */
bool cli_wait_is_over(void);

/* Return the wait_ms for an acquire request.  It is at least 1 if a deadline was set, so that the
 * cluster reports a busy lock as a timeout rather than a conflict. */
uint64_t cli_wait_request_ms(void);

/* Allow the next requests --timeout or the rest of --wait, whichever is longer. */
void cli_restart_timeout(struct cli *cli);

/* If a system call on `path` has failed because the cluster did not respond, wait for the cluster.
 * Return true if time remains to retry the call.  errno is preserved. */
bool cli_wait_retries_call(const char *path);

/* Like cli_run(), for acquire requests sent since cli_restart_timeout().
 *
 * The cluster measures a wait from when it queues the request, which an outage can delay, and it
 * cannot end a wait during an outage.  After the deadline, this function therefore calls `cancel`
 * and allows --timeout for the response: LOCK_CANCELED, or a grant that came first. */
[[nodiscard]] bool
cli_wait_run(struct cli *cli, const bool *done, void (*cancel)(void *arg), void *arg);

#endif
