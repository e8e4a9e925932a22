/* Resumes the session and pending commands of a client whose process has died.
 *
 * A client with client_config.records saves its state there. A successor process opens the records
 * and creates a client with them. The effect is that of a reconnect: session holds and queue
 * positions remain, and a sent command keeps its sequence number, so the cluster executes it once.
 * The successor must claim each command whose outcome it wants. It proceeds in this order, before
 * its loop runs:
 *
 *   1. Call client_new(), with the session_ttl_ms for later sessions.  client_info() returns the
 *      resumed session (0 = none); no event reports it.
 *   2. Restore the application's state.  client_claimable_next() lists the pending commands.  Treat
 *      a pending RELEASE as executed.
 *   3. Call client_check_session(), which reports a session that was lost in the meantime.
 *   4. Redo incomplete operations.  client_command() claims an inherited command that is identical
 *      except for mtime_ns, so the outcome may predate the call; client_claim() claims a specific
 *      one.  A different command on the same owner, hold or path ends matching for the inherited
 *      ones, so a later unlock is not mistaken for an earlier one.  A lock never overtakes an
 *      unlock of its owner.
 *   5. Call client_settle() after the last claim.
 *
 * Events, including CLIENT_SESSION_* events, may be delivered again after a crash. None is omitted
 * without a call of on_gap().
 *
 * Changes that a callback makes to the records join the batch that completes its command or event,
 * unless the callback commits first. So change the records, then commit, then notify other
 * processes. */
#ifndef HOLDFAST_CLIENT_RESUME_H
#define HOLDFAST_CLIENT_RESUME_H

#include "raftstore/base/records.h"
#include "raftstore/client/client.h"

/* Check that this version can resume from the crash-recovery records. Return: 0 or -EBADMSG. */
[[nodiscard]] int client_check_records(const struct records *r);

/* Return the local deadline (boot time) of the recorded session; 0 if there is no live session.
 *
 * @ret_grace_ms: receives the grace period of the session, if one is recorded; may be NULL. */
uint64_t client_records_deadline_boot_ns(const struct records *r, uint64_t *ret_grace_ms);

/* Return the ID of the recorded session, or 0. */
uint64_t client_records_session_id(const struct records *r);

/* A command that the previous process left pending and whose result no caller has claimed yet. */
struct client_claimable {
    uint64_t handle;            /* For client_claim(), and afterwards for client_cancel(). */
    const Hf__Command *command; /* Valid until the next client_claimable_next(). */
    bool sent;                  /* If false, the command was certainly not executed. */
    /* The command is being canceled.  client_claim() can claim it, but submitting an identical
     * command does not. */
    bool canceled;
};

/* Get the next command that the previous process left pending and no caller has claimed yet, in
 * send order.
 * @after: the previous handle, or 0 to start.
 * Return: false at the end. */
bool client_claimable_next(struct client *c, uint64_t after, struct client_claimable *ret);

/* Return the handle of a call's unclaimed change (see client_command_for_call()), or 0.  A revoked
 * change matches every `op`, and fails with -ETIMEDOUT when it is claimed. */
uint64_t client_claimable_of_call(const struct client *c, uint64_t call_id, uint32_t op);

/* Claim a command that the previous process left pending. `cb` receives its outcome as if
 * client_command() had just been called.
 * Return: 0; -ENOENT if there is no such unclaimed command; -ESHUTDOWN if closing. */
[[nodiscard]] int client_claim(
    struct client *c, uint64_t handle, uint64_t timeout_ms, client_result_cb cb, void *arg);

/* Use the session of another process.  Call directly after client_new().
 *
 * @first_seq: 1 if that process may still use the session; the caller then sends no commands.
 * Otherwise a sequence number above all that it has used. */
void client_join_session(struct client *c, uint64_t id, uint64_t first_seq);

/* Report CLIENT_SESSION_LOST synchronously if the session's local deadline has passed. */
void client_check_session(struct client *c);

/* Return true if a third of the TTL has passed without an acknowledged renewal, for a live session
 * or a lease that the client keeps and that no unclaimed command ends. */
bool client_has_due_renewal(struct client *c);

/* During CLIENT_SESSION_ENDED, return true if the session ended before its local deadline. */
bool client_session_ended_early(const struct client *c);

/* Abandon the previous process's commands that no caller has claimed: waiters are canceled, granted
 * locks are released by token, the changes of calls are revoked, and releases continue. Until this
 * call, an unclaimed ACQUIRE blocks other acquires of its owner, and an unclaimed change is not sent.
 *
 * The caller must first claim any ACQUIRE whose owner may already have held the path. That acquire
 * may have been merged with the earlier hold, and releasing the token would release both. */
void client_settle(struct client *c);

#endif
