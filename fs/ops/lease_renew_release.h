/* Change, move or release a hold for a caller: the one way in for write, unlink, utimes, xattrs,
 * rename and link.
 *
 * Whose authority counts: that of the token, if one is given; else that of the descriptor, if it
 * acquired; else that of the process.  A hold of this host that the daemon does not know (it was
 * started anew) is recognised by its owner text. */
#ifndef HOLDFAST_FS_OPS_LEASE_RENEW_RELEASE_H
#define HOLDFAST_FS_OPS_LEASE_RENEW_RELEASE_H

#include "fs/core/fuse_request.h"
#include "fs/core/target.h"
#include "fs/file/handle.h"
#include "fs/flock/lock_owner.h"
#include "fs/ops/write_command.h"

struct lease_change {
    struct fuse_request request;
    struct target target; /* A copy. */
    const char *path;     /* That of `target`. */
    bool by_name;         /* unlink(2) and the like, not a write to an open file. */
    struct written_command command;
    struct buf note;       /* The command's note, copied. */
    char *to;              /* The command's other path, copied; or NULL. */
    struct locker *locker; /* That is acted on, with a reference: a flock or fcntl lock of ours. */
    struct lease *lease;   /* That is acted on, with a reference; NULL: not known here (yet). */
    uint64_t token;        /* Of the hold that is acted on. */
    bool by_handle;        /* By the descriptor that acquired. */
    bool shortens;         /* leases_shortened() is to follow. */
    bool unlocks;          /* RELEASE: of a flock or fcntl lock. */
    bool others;           /* RELEASE by token: of somebody else, who is to be told. */
    struct process_id keeper; /* KEEP: for as long as this one lives; pid 0: not known yet. */
    bool given_up;            /* RENAME, interrupted: nobody relies on the hold till it is known. */
    struct lineage lineage;   /* Of the calling process; KEEP of a hold that is not known here: of
                                 the one that acquired. */
    /* Done: 0 or a positive errno.  Answers the request unless fuse_request_waiting() is false; lease_change_free()
     * comes after it. */
    void (*on_done)(struct lease_change *a, int error);
    const struct client_result *result; /* For on_done: the cluster's answer; NULL: none. */
    uint64_t context; /* For on_done. WRITE: bytes written; UNLINK: the directory's inode number. */
};

/* Begin.
 *
 * @target: copied.  @handle: NULL for operations on a name.
 * @command: its note and other path are copied.
 * `on_done` comes exactly once, perhaps before this returns. */
void lease_change_start(fuse_req_t req,
                        const struct target *target,
                        const struct handle *handle,
                        const struct written_command *command,
                        uint64_t context,
                        void (*on_done)(struct lease_change *a, int error));

#endif
