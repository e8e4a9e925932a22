/* Renews, annotates, renames, links or releases a hold for a caller. write, unlink, utimes,
 * setxattr, rename and link all use this module.
 *
 * A request is authorized by its token if it has one, otherwise by the descriptor that acquired the
 * hold, and otherwise by the calling process. A hold of this host that the daemon does not track,
 * for example after a remount, is recognized by its owner text. */
#ifndef HOLDFAST_FS_CALLS_COMMAND_LEASE_RENEW_RELEASE_H
#define HOLDFAST_FS_CALLS_COMMAND_LEASE_RENEW_RELEASE_H

#include "fs/calls/command/write_command.h"
#include "fs/locks/cluster/target.h"
#include "fs/locks/file/handle.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/state/fuse/fuse_request.h"

struct lease_change {
    struct fuse_request request;
    struct target target; /* The lock's file or name; an owned copy. */
    const char *path;     /* Alias of target.path. */
    struct written_command command;
    struct buf note;        /* Copy of the command's note. */
    struct buf credentials; /* For a command with a token: those of the descriptor's opener. */
    char *to;               /* Copy of the command's destination path, or NULL. */
    /* The flock or fcntl lock owner that is acted on (holds a reference), or NULL. */
    struct lock_owner *lock_owner;
    struct lease *lease; /* The lease acted on (holds a reference); NULL if not tracked. */
    uint64_t token;      /* Token of the hold acted on. */
    bool by_handle;      /* Authorized by the descriptor that acquired the hold. */
    /* The renewal shortens the TTL, so leases_shortened() must be called with its outcome. */
    bool shortens;
    bool is_exclusive; /* A query has shown that the hold excludes all others. */
    bool unlocks;      /* RELEASE: the hold is a flock or fcntl lock. */
    bool others;       /* RELEASE or KEEP by token: the caller does not own the lease. */
    bool is_foreign;   /* RELEASE by token: the caller is not known to be the holder. */
    bool is_for_team;  /* RELEASE by token: the caller may not write to the lock (LOCK_F_TEAM). */
    /* For COMMAND_KEEP: renew the lease automatically while this process lives. The pid is 0 if the
     * process is not known yet. */
    struct process_id holder;
    uint64_t shown_file_id; /* The file that a query found at the path, or 0. */
    /* The calling process and its ancestors. For COMMAND_KEEP (automatic renewal) of a hold that
     * this daemon does not track, the process that acquired the hold and its ancestors. */
    struct lineage lineage;
    /* Completion callback, called with 0 or a positive errno. If it sends no FUSE reply, `error` is
     * sent as the reply. The struct is freed afterward. */
    void (*on_done)(struct lease_change *a, int error);
    const struct client_result *result; /* For on_done: the cluster's response, or NULL. */
    uint64_t context; /* For on_done: a byte count, an inode number or an address. */
};

/* Start renewing, annotating, renaming, linking or releasing the hold at `target`. `on_done` is
 * called exactly once, possibly before this function returns.
 *
 * @target: copied.
 * @handle: NULL for a path operation.
 * @command: copied, with its note and destination path. */
void lease_change_start(fuse_req_t req,
                        const struct target *target,
                        const struct handle *handle,
                        const struct written_command *command,
                        uint64_t context,
                        void (*on_done)(struct lease_change *a, int error));

/* Return an ended lease of the caller at this name or file (leases_find_former()), or NULL. */
const struct lease *lease_change_find_former(const struct fuse_request *r,
                                             const struct target *target);

/* Explain why the renewal of a lease that became a file has failed. */
void lease_change_log_file(const struct fuse_request *r, const char *path);

#endif
