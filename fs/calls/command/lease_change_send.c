/* Sends the command for a hold that the caller may change. */
#include "fs/calls/command/lease_change_internal.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/pending_commands.h"
#include "fs/report/loss/lease_rename.h"
#include "raftstore/base/protocol.h"
#include "raftstore/client/resume.h"
#include "raftstore/wire/pack.h"

#include <errno.h>

bool lease_change_has_two_paths(const struct lease_change *a)
{
    return a->command.verb == COMMAND_RENAME || a->command.verb == COMMAND_LINK;
}

bool lease_change_follows_rename(const struct lease_change *a)
{
    bool changes = a->command.verb == COMMAND_RENEW || a->command.verb == COMMAND_KEEP ||
                   a->command.verb == COMMAND_NOTE;
    return a->by_handle || (a->lease != NULL && a->command.token == 0 && changes);
}

bool lease_change_cluster_checks_use(const struct fs *fs)
{
    return client_keep_mark(fs->client) != LOCK_HANDOVER_NONE;
}

/* Return the process to which a `keep` ties a lease of this mount; PID 0 if it has no owner. */
static struct process_id keeper_of(const struct lease_change *a, const struct lease *h)
{
    if (a->others)
        return a->lineage.ids[0];
    return lease_job_is_kept_by(h, a->request.caller.uid, &a->lineage)
               ? h->holder->id
               : leases_successor(&a->request.fs->leases, h);
}

struct lease *lease_change_hold(struct lease_change *a)
{
    if (a->lease != NULL)
        return a->lease;
    struct lease *h = leases_find(&a->request.fs->leases, a->token);
    if (h == NULL ||
        strcmp(h->at->path, a->path) != 0) /* A token is valid only for its own path. */
        return NULL;
    lease_ref(h);
    a->lease = h;
    return h;
}

static const uint32_t ops[] = {
    [COMMAND_NOTE] = LOCK_OP_NOTE,     [COMMAND_RENEW] = LOCK_OP_RENEW,
    [COMMAND_KEEP] = LOCK_OP_RENEW,    [COMMAND_RELEASE] = LOCK_OP_RELEASE,
    [COMMAND_RENAME] = LOCK_OP_RENAME, [COMMAND_LINK] = LOCK_OP_LINK,
};

void lease_change_send(struct lease_change *a)
{
    struct fs *fs = a->request.fs;
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData paths[2];
    struct target target = a->lock_owner != NULL ? lock_owner_target(a->lock_owner) : a->target;
    if (a->token != 0 && a->lock_owner == NULL)
        target.file_id = 0; /* The token identifies the lease. */
    /* Address a lease that was created with mkdir(2) by its path. Its directory ID ceases to exist
     * with the lease, and would then make the command invalid. */
    if (a->token != 0 && target.is_directory && lease_change_follows_rename(a))
        target = (struct target){.path = target.path};

    target_command(&target, &command, paths);
    command.parent2_id = command.parent_id != 0 ? a->command.to_parent_id : 0;
    if (!fuse_request_waiting(&a->request)) {
        lease_change_done(a, EINTR);
        return;
    }
    if (a->command.only != 0 && a->token != a->command.only) {
        /* The name now refers to a different lease. */
        lease_change_done(a, a->command.verb == COMMAND_RENEW ? ESTALE : ENOENT);
        return;
    }
    if (lease_change_has_two_paths(a))
        paths[1] = pack_binary(bytes_str(a->to));
    command.op = ops[a->command.verb];
    command.n_paths = lease_change_has_two_paths(a) ? 2 : 1;
    command.kind = a->command.kind;
    command.flags = lease_change_follows_rename(a) ? LOCK_F_ANYWHERE : 0;
    command.flags |= a->command.touches_file ? LOCK_F_TOUCH : 0;
    command.token = a->token;
    if (a->lock_owner != NULL && a->token == 0)
        command.owner = pack_binary(bytes_str(a->lock_owner->text));
    command.ttl_ms = a->command.ttl_ms;
    command.mtime_ns = a->command.mtime_ns;
    if (a->lock_owner != NULL && command.file_id != 0 && a->lock_owner->scope == SCOPE_FILE_OR_NAME)
        command.flags |= LOCK_F_OR_NAME;
    if (command.op == LOCK_OP_RENEW && command.mtime_ns == 0)
        /* An explicit renewal updates the file's mtime, unlike an automatic one. */
        command.mtime_ns = clock_wall_ns(clock_system());
    command.note = pack_binary(buf_bytes(&a->note));
    struct lease *h = lease_change_hold(a);
    /* A replayed rename may already have run. */
    if (a->command.verb == COMMAND_RENAME && h != NULL && fs->pending_commands == NULL &&
        !lease_may_move(h)) {
        lease_change_done(a, EBUSY);
        return;
    }
    if (h != NULL && a->command.pins)
        leases_pin(h);
    if (a->command.pins)
        command.flags |= LOCK_F_PIN;
    if (h != NULL && a->command.verb == COMMAND_KEEP)
        a->holder = keeper_of(a, h);
    if (a->command.verb == COMMAND_KEEP && (a->holder.pid != 0 || a->lineage.n > 0))
        command.handover = client_keep_mark(fs->client);
    if (a->is_foreign && lease_change_cluster_checks_use(fs)) {
        command.flags |= LOCK_F_IDLE;
        command.uid = a->request.caller.uid;
        command.user = pack_binary(bytes_str(user_names_get(fs->user_names, command.uid)));
    }
    if (a->is_for_team) {
        command.flags = LOCK_F_TEAM | LOCK_F_IDLE;
        command.credentials = pack_binary(buf_bytes(&a->credentials));
    }
    if (h != NULL && h->deadline != NULL && command.op == LOCK_OP_RENEW)
        command.ttl_ms =
            client_lease_request_ttl(h->deadline, command.ttl_ms, a->command.verb == COMMAND_KEEP);
    if (h != NULL && a->command.verb != COMMAND_RELEASE && command.ttl_ms != 0)
        a->shortens = leases_shorten(h, command.ttl_ms);
    else if (h != NULL && command.op == LOCK_OP_RENEW && h->deadline != NULL &&
             client_lease_state(h->deadline).cap_boot_ns != 0)
        /* The result of this renewal also ends the doubt about an earlier change of the TTL. */
        a->shortens = leases_shorten(h, LOCK_TTL_MS_MAX);
    int error = cluster_request(&a->request, &command, lease_change_on_result, a);
    if (error != 0) {
        if (a->shortens)
            leases_shortened(h, CLIENT_LEASE_NOT_RENEWED);
        a->shortens = false;
        lease_change_done(a, a->unlocks ? ETIMEDOUT : error);
    } else if (h != NULL && a->command.verb == COMMAND_RELEASE) {
        h->is_taken |= a->others && h->state == LEASE_LIVE;
        leases_releasing(h, true);
    } else if (h != NULL && a->command.verb == COMMAND_RENAME) {
        leases_moving(h, a->to);
    }
}

bool lease_change_inherit(struct lease_change *a)
{
    struct fs *fs = a->request.fs;
    if (client_claimable_of_call(fs->client, a->request.unique, LOCK_OP_NOTE) != 0) {
        /* The note may have been written, and its lease is gone. */
        lease_change_done(a, ETIMEDOUT);
        return true;
    }
    struct pending_command *old =
        a->command.verb == COMMAND_RELEASE || lease_change_has_two_paths(a)
            ? pending_commands_find(fs, ops[a->command.verb], a->path,
                                    lease_change_has_two_paths(a) ? a->to : NULL)
            : NULL;
    if (old == NULL)
        return false;
    /* cluster_request() below recognizes the identical command and waits for its result. */
    old->claimed = true;
    a->token = old->command->token;
    a->unlocks = a->command.verb == COMMAND_RELEASE && a->token == 0;
    if (lease_change_hold(a) != NULL && a->command.verb == COMMAND_RELEASE) {
        a->lease->is_taken = a->others =
            a->command.token != 0 && !fuse_request_owns(&a->request, a->lease);
        leases_releasing(a->lease, true);
    }
    int error = cluster_request(&a->request, old->command, lease_change_on_result, a);
    if (error != 0)
        lease_change_done(a, error);
    return true;
}
