/* Indexes the commands that the previous daemon submitted to the cluster and that have no response
 * yet (raftstore/client/resume.h).
 *
 * A restarted daemon replays every FUSE request that the kernel still waits for.  Each replayed
 * request claims its original command, and with it the position in the queue and the result.  No
 * command is therefore executed twice, and no success is mistaken for a failure.  The replay
 * finishes before any new request is read.  The remaining commands belong to completed or abandoned
 * requests, and unclaimed_commands_settle() resolves them. */
#ifndef HOLDFAST_FS_LOCKS_CLUSTER_PENDING_COMMANDS_H
#define HOLDFAST_FS_LOCKS_CLUSTER_PENDING_COMMANDS_H

#include "fs/state/core/fs.h"
#include "raftstore/client/resume.h"

struct pending_commands;

struct pending_command {
    uint64_t handle; /* For client_claim(). */
    const Hf__Command *command;
    bool claimed; /* A replayed request has claimed the command. */
    TAILQ_ENTRY(pending_command) link;
};

/* Index the previous daemon's commands that have no response yet. Call before submitting any new
 * command to the client. */
void pending_commands_begin(struct fs *fs);

/* Find a command of the previous daemon that acquires or releases the same lock for the same owner
 * as `command`, and that no replayed FUSE request has claimed. The attributes of a new file are not
 * compared, because the daemon may have learned them since.
 *
 * Return: the command, for pending_commands_claim(); or NULL. */
struct pending_command *pending_commands_find_lock(struct fs *fs, const Hf__Command *command);

/* Find a command of the previous daemon that performs `op` on `path` and that no replayed FUSE
 * request has claimed. `to` is its second path, or NULL.
 * Return: the command, for pending_commands_claim(); or NULL. */
struct pending_command *
pending_commands_find(struct fs *fs, uint32_t op, const char *path, const char *to);

/* Take over a command that the previous daemon sent, so that `cb` receives its result. Return: as
 * client_claim(). */
[[nodiscard]] int pending_commands_claim(
    struct fs *fs, struct pending_command *c, uint64_t timeout_ms, client_result_cb cb, void *arg);

/* Free the index of the previous daemon's commands, if there is one. */
void pending_commands_end(struct fs *fs);

/* Return true for a command of flock or fcntl. */
bool pending_commands_is_lock(const Hf__Command *command);

/* Visit the previous daemon's commands that no replayed FUSE request has claimed, in their original
 * order for each path. */
void pending_commands_each_unclaimed(struct fs *fs,
                                     void (*visit)(struct fs *fs, const Hf__Command *command));

/* If the previous daemon has sent this acquire of a lease, copy its TTL and lock-delay.  They differ
 * after a change of options or defaults, and the replayed request must still claim that command. */
void pending_commands_keep_times(struct fs *fs, Hf__Command *acquire);

#endif
