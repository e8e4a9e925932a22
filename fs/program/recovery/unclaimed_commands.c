#include "fs/program/recovery/unclaimed_commands.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/pending_commands.h"
#include "fs/locks/flock/request.h"
#include "fs/report/loss/lock_lost.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <inttypes.h>
#include <stdlib.h>

/* Resolve a flock or fcntl command of the previous daemon that belongs to no replayed FUSE request
 * and has no known result.  The owner's locks are lost if the command may affect them.  An owner
 * without locks gets a new identity instead. */
static void settle_lock(struct fs *fs, const char *path, const Hf__Command *command)
{
    struct lock_owner *l = lock_owner_with_text(fs, pack_bytes(command->owner));
    bool releases = command->op == LOCK_OP_RELEASE;
    struct lease *replaced =
        (command->flags & LOCK_F_LEAVE) != 0 ? leases_find(&fs->leases, command->token) : NULL;
    if (releases)
        flock_restore_release(fs, path, command);
    else if (replaced != NULL)
        lease_report(replaced, loss_cause(LOSS_UNCONFIRMED));
    if (l == NULL || l->lost || flock_restore_rollback(l, command))
        return;
    if (l->ranges.n == 0 && l->covers == NULL)
        flock_release_owner(l);
    else if (!releases || l->covers != NULL ||
             byte_ranges_any(&l->ranges, command->start, UINT64_MAX - command->end_inverted))
        lock_lost(fs, l, loss_cause(LOSS_UNCONFIRMED));
}

static void settle_lease(struct fs *fs, const char *path, const Hf__Command *command)
{
    struct lease *h = leases_find(&fs->leases, command->token);
    bool ends = command->op == LOCK_OP_RELEASE || command->op == LOCK_OP_RENAME ||
                (command->flags & LOCK_F_LEAVE) != 0;
    if (h == NULL || !ends || h->state == LEASE_ENDED)
        return;
    if (h->state == LEASE_RELEASING && !h->for_request && !h->left)
        return; /* A release is already in flight. */
    LOG_WARN("releasing a lease after a daemon restart: the outcome of the last request for the "
             "lease is unknown",
             "path=%s token=%" PRIu64, log_quote(bytes_str(path)), h->token);
    if (h->state == LEASE_LIVE) /* No request shows that the holder has given the lease up. */
        lease_report(h,
                     loss_cause(command->op == LOCK_OP_RENAME ? LOSS_UNCONFIRMED : LOSS_RELEASED));
    cluster_release(fs, path, h->token);
}

static void settle(struct fs *fs, const Hf__Command *command)
{
    if (command->op == LOCK_OP_RENEW)
        return; /* A renewal does not change what a lock owner holds. */
    char *path = pack_text(command->paths[0]);
    if (command->op == LOCK_OP_RENAME && (command->flags & LOCK_F_FILE) != 0)
        lock_lost_by_rename(fs, &(struct target){path, command->parent_id, 0, false});
    if (pending_commands_is_lock(command) && command->owner.len > 0)
        settle_lock(fs, path, command);
    else if (command->token != 0)
        settle_lease(fs, path, command);
    free(path);
}

void unclaimed_commands_settle(struct fs *fs)
{
    if (fs->pending_commands == NULL)
        return;
    pending_commands_end(fs); /* Rebuild the index from the commands that the client still has. */
    pending_commands_begin(fs);
    pending_commands_each_unclaimed(fs, settle);
    pending_commands_end(fs);
    client_settle(fs->client);
}
