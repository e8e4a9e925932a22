/* Private declarations shared by command.c, command_send.c, command_response.c and
 * command_submit.c. */
#ifndef HOLDFAST_CLIENT_COMMAND_INTERNAL_H
#define HOLDFAST_CLIENT_COMMAND_INTERNAL_H

#include "raftstore/client/internal.h"

#define RETRY_TIMEOUT_MS 3000 /* Resend a command that has no response after this time. */

static inline uint64_t now_boot(const struct client *c)
{
    return clock_boot_ns(c->config.clock);
}

static inline bool counts_on_wire(const struct command *k)
{
    return k->state == COMMAND_SENT || k->state == COMMAND_PAUSED;
}

/* Return true unless every attempt of the command is known to have had no effect. */
static inline bool command_may_have_run(const struct command *k)
{
    return k->n_unresolved > k->n_no_session || k->state == COMMAND_QUEUED;
}

/* ---- change.c ---- */

#define CHANGE_CONDITIONS_BYTES_MAX 24u

/* Classify a new command. */
void change_init(struct client *c, struct command *k, const Hf__Command *command);

/* Pack the preconditions of the command's next attempt.  Return: their size. */
size_t change_pack_conditions(const struct client *c, const struct command *k, uint8_t *out);

/* Resend, in order, the commands that were early, up to the next pending change. */
void changes_resend_early(struct client *c);

/* Return true if the previous process sent this change for a call that has not been replayed yet.
 * The client must remember such a change, or the replay would run it a second time. */
bool change_awaits_replay(const struct command *k);

/* Replace a change with a command that has no effect.
 * @status: what the caller gets if the change has certainly not run; otherwise it gets -ETIMEDOUT. */
void change_revoke(struct client *c, struct command *k, int status);

/* ---- command.c ---- */

/* Add a command that has a sequence number to its list and, if it may wait, to the table that looks
 * commands up by that number. */
void command_assign(struct client *c, struct command *k);
void command_unassign(struct client *c, struct command *k);

/* Complete a command: run its callback and free it. */
void command_finish_with(
    struct client *c, struct command *k, int status, const Hf__Result *r, const char *text);
void command_finish(struct client *c, struct command *k, int status, const Hf__Result *r);
void command_finish_code(struct client *c, struct command *k, uint32_t code);

/* ---- command_send.c ---- */

/* Send a command that has a sequence number to the leader, which must be connected. */
void command_send(struct client *c, struct command *k, uint64_t now);

/* Resend a command that waits for a lock, to learn whether it is still waiting. It is resent until
 * a response arrives, because the event with its outcome may have been missed. */
void command_poll(struct client *c, struct command *k, uint64_t now);

/* Return true if the retry budget does not apply to the command: a renewal, release or cancel, a
 * command whose result no caller awaits, or the occasional resend of a command that waits for a
 * lock. */
bool command_is_exempt(const struct command *k);

/* Fail a command for its caller.  If the cluster may still grant it a lock, shorten a lease or apply
 * a change, the client keeps tracking it without a callback until its outcome is known. */
void command_give_up(struct client *c, struct command *k, int status);

/* Postpone a retry that the budget denied. */
void command_retry_later(struct client *c, struct command *k);

/* Set the command's timer to the retry time `again_ns`, or to its deadline if that is earlier. */
void command_set_timer(struct client *c, struct command *k, uint64_t again_ns);
void command_on_timer(struct boot_timer *t);

#endif
