/* Sends the mount's commands and path queries to the cluster.
 *
 * A command whose session ends is sent again in the next session only if it has certainly not run,
 * or if running it twice is harmless.  Otherwise it fails with -ETIMEDOUT, the only status that
 * leaves the outcome open. */
#ifndef HOLDFAST_FS_LOCKS_CLUSTER_CLUSTER_RPC_H
#define HOLDFAST_FS_LOCKS_CLUSTER_CLUSTER_RPC_H

#include "fs/locks/cluster/target.h"
#include "fs/state/core/fs.h"

struct cluster_command;
struct fuse_request;

struct send_options {
    uint64_t timeout_ms; /* Or CLIENT_NO_TIMEOUT. */
    uint64_t call_id;    /* ID of the FUSE request, by which a replay finds the command; or 0. */
    bool is_upkeep;      /* The command is never rejected because of overload. */
    /* The command belongs to a flock or fcntl owner.  If the previous daemon left the same command in
     * flight, the caller receives that command's result. */
    bool is_lock;
};

/* Send a command once, in the current session.  All of the mount's own commands pass through here.
 *
 * @ret_handle: receives the handle for client_cancel(); may be NULL.
 * Return: 0 if `cb` will be called; otherwise a negative status, as client_command(). */
[[nodiscard]] int cluster_send(struct fs *fs,
                               const Hf__Command *command,
                               struct send_options options,
                               client_result_cb cb,
                               void *arg,
                               uint64_t *ret_handle);

/* Send the command of a FUSE request, which from then on waits for the result or its timeout.  A
 * signal only cancels a command that has certainly not run, with LOCK_CANCELED.  `cb` is called
 * exactly once, and `request` must stay valid until then.
 *
 * @command: copied.
 * Return: 0, or a positive errno if nothing was sent, in which case `cb` is not called. */
[[nodiscard]] int cluster_request(struct fuse_request *request,
                                  const Hf__Command *command,
                                  client_result_cb cb,
                                  void *arg);

/* Send a command for which no FUSE request waits.  `cb` may be NULL.  Return: as cluster_request(). */
[[nodiscard]] int cluster_command(
    struct fs *fs, const Hf__Command *command, uint64_t timeout_ms, client_result_cb cb, void *arg);

/* Release the hold with this token in the background, retrying until the cluster responds. */
void cluster_release(struct fs *fs, const char *path, uint64_t token);

/* Release the lease with this token in the background, but keep its file as an ordinary, unlocked
 * file. Retries until the cluster responds. */
void cluster_leave(struct fs *fs, const char *path, uint64_t token);

/* Send a linearizable query on behalf of a FUSE request.  `cb` is called exactly once, and before
 * this function returns if the query cannot be sent.  Its argument is `r`, so `r` must be the first
 * member of the operation's struct. */
void cluster_query(struct fuse_request *r, const Hf__Query *query, client_reply_cb cb);

/* What a lookup returns besides the holds: nothing, a small file's contents, or the waiters. */
enum show_detail { SHOW_BRIEF, SHOW_TEXT, SHOW_WAITERS };

/* Look up a target with cluster_query().  See cluster_shown_node() for the response. */
void cluster_show(struct fuse_request *r, struct target t, enum show_detail d, client_reply_cb cb);

/* cluster_event_is_of_file() returns whether an event reports a change to a small file.
 * cluster_did_to_file() returns whether this mount made that change. */
bool cluster_event_is_of_file(const Hf__Event *event);
bool cluster_did_to_file(const struct fs *fs, const Hf__Event *event);

/* Return the file or directory entry in the response to cluster_show().
 *
 * @ret_error: receives 0 or a positive errno.
 * Return: NULL on error. */
const Hf__Node *cluster_shown_node(const struct client_reply *reply, int *ret_error);

/* Add the names of the requesting user and program to an acquire command, if the cluster records
 * them.  The names are borrowed from caches, so the caller must send the command before it looks up
 * another user or process. */
void cluster_command_set_names(struct fs *fs,
                               Hf__Command *command,
                               uint32_t uid,
                               struct process_id process);

#endif
