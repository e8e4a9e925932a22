/* Renews, annotates, renames, links or releases a hold for a caller. write, unlink, utimes,
 * setxattr, rename and link all use this module.
 *
 * A request is authorized by its token if it has one, otherwise by the descriptor that acquired the
 * hold, and otherwise by the calling process. A hold of this host that the daemon does not track,
 * for example after a remount, is recognized by its owner text. */
#ifndef HOLDFAST_FS_OPS_LEASE_RENEW_RELEASE_H
#define HOLDFAST_FS_OPS_LEASE_RENEW_RELEASE_H

#include "fs/core/fuse_request.h"
#include "fs/core/target.h"
#include "fs/file/handle.h"
#include "fs/flock/lock_owner.h"
#include "fs/ops/write_command.h"

struct lease_change {
    struct fuse_request request;
    struct target target; /* An owned copy. */
    const char *path;     /* Alias of target.path. */
    bool by_name;         /* A path operation such as unlink(2), not one on an open file. */
    struct written_command command;
    struct buf note; /* Copy of the command's note. */
    char *to;        /* Copy of the command's destination path, or NULL. */
    struct lock_owner
        *lock_owner;     /* The flock or fcntl owner acted on (holds a reference), or NULL. */
    struct lease *lease; /* The lease acted on (holds a reference); NULL if not tracked. */
    uint64_t token;      /* Token of the hold acted on. */
    bool by_handle;      /* Authorized by the descriptor that acquired the hold. */
    bool shortens;       /* leases_shortened() must be called with the outcome. */
    bool unlocks;        /* RELEASE: the hold is a flock or fcntl lock. */
    bool others; /* RELEASE by token: another process holds the lease, and must be notified. */
    struct process_id holder; /* KEEP: renew while this process lives; pid 0 if not known yet. */
    bool given_up; /* RENAME was interrupted: the lease is unusable until the response. */
    /* The caller's ancestry. For KEEP of a hold that this daemon does not track, the ancestry of
     * the process that acquired the hold. */
    struct lineage lineage;
    /* Called with 0 or a positive errno. If it sends no reply, `error` is sent. The struct is freed
     * afterward. */
    void (*on_done)(struct lease_change *a, int error);
    const struct client_result *result; /* For on_done: the cluster's response, or NULL. */
    uint64_t context; /* For on_done: the byte count of a WRITE, or an inode number. */
};

/* Start a change. `on_done` is called exactly once, possibly before this function returns.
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

#endif
