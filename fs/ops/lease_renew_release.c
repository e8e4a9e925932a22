#include "fs/ops/lease_renew_release.h"

#include "fs/attr/attr.h"
#include "fs/cluster/cluster_rpc.h"
#include "fs/cluster/errno_table.h"
#include "fs/cluster/pending_commands.h"
#include "fs/compat/core/features.h"
#include "fs/file/name_access.h"
#include "fs/file/tree_lock.h"
#include "fs/flock/lease_rename.h"
#include "fs/flock/name_lock.h"
#include "fs/flock/request.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"
#include "raftstore/client/resume.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

static struct lease *lease_change_hold(struct lease_change *a);

const struct lease *lease_change_find_former(const struct fuse_request *r,
                                             const struct target *target)
{
    struct lease_table *leases = &r->fs->leases;
    const struct lease *h = leases_find(leases, target->file_id); /* The file may have moved. */
    struct lineage caller;
    if (h != NULL && h->left && fuse_request_owns(r, h))
        return h;
    if (!leases_know(leases, target->path))
        return NULL;
    fuse_request_lineage(r, &caller);
    return leases_find_former(leases, target->path, r->caller.uid, &caller);
}

/* Return the ended lease that a written `renew` or `keep` is meant for, or NULL. */
static const struct lease *former_lease(const struct lease_change *a)
{
    const struct handle *h = a->lock_owner != NULL ? a->lock_owner->handle : NULL;
    if (!a->command.pins)
        return NULL;
    return h != NULL && h->lease != NULL ? h->lease
                                         : lease_change_find_former(&a->request, &a->target);
}

void lease_change_log_file(const struct fuse_request *r, const char *path)
{
    LOG_WARN_LIMITED(
        "cannot renew a lease: it became an ordinary file, because it was locked or its mode was "
        "set "
        "before its first command; remove the file, and let the program write renew or keep to the "
        "descriptor that creates the lease, or run .NET with DOTNET_SYSTEM_IO_DISABLEFILELOCKING=1",
        "path=%s pid=%d", log_quote(bytes_str(path)), r->caller.pid);
}

static void lease_change_done(struct lease_change *a, int error)
{
    const struct lease *former =
        error == ENOENT || error == EPERM || error == ESTALE ? former_lease(a) : NULL;
    if (former != NULL && former->left && !former->lost)
        lease_change_log_file(&a->request, a->path);
    /* A holder's release continues in the background even if it timed out before it was sent. */
    if (error == ETIMEDOUT && a->command.verb == COMMAND_RELEASE &&
        fuse_request_waiting(&a->request) && lease_change_hold(a) != NULL &&
        a->lease->state == LEASE_LIVE && (a->by_handle || fuse_request_owns(&a->request, a->lease)))
        cluster_release(a->request.fs, a->path, a->token);
    a->on_done(a, error);
    fuse_request_reply_errno(&a->request, error); /* No effect if on_done() has replied. */
    if (a->lease != NULL && a->command.verb == COMMAND_RENAME)
        leases_moving(a->lease, NULL);
    if (a->lease != NULL)
        lease_unref(a->lease);
    if (a->lock_owner != NULL)
        lock_owner_unref(a->lock_owner);
    buf_deinit(&a->note);
    buf_deinit(&a->credentials);
    free(a->to);
    target_free(&a->target);
    free(a);
}

/* Return true for RENAME and LINK, which take two paths. */
static bool has_two_paths(const struct lease_change *a)
{
    return a->command.verb == COMMAND_RENAME || a->command.verb == COMMAND_LINK;
}

/* Return true if the command must find its hold under any name, even if the hold is being renamed.
 * A command that removes a name applies only to that name. */
static bool follows_rename(const struct lease_change *a)
{
    bool changes = a->command.verb == COMMAND_RENEW || a->command.verb == COMMAND_KEEP ||
                   a->command.verb == COMMAND_NOTE;
    return a->by_handle || (a->lease != NULL && a->command.token == 0 && changes);
}

static enum errno_context context_of(const struct lease_change *a)
{
    if (a->command.token != 0)
        return ERRNO_BY_TOKEN;
    if (a->by_handle)
        return ERRNO_BY_HANDLE;
    switch (a->command.verb) {
    case COMMAND_RELEASE:
        return ERRNO_RELEASE;
    case COMMAND_RENAME:
        return ERRNO_RENAME;
    case COMMAND_LINK:
        return ERRNO_LINK;
    default:
        return ERRNO_CHANGE;
    }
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

/* Start renewing the lease automatically, for the `keep` command. Renewal lasts as long as the
 * process that controlled the lease at the time of the request or, if there was none, as long as
 * the caller. */
static int lease_change_keep(struct lease_change *a)
{
    struct fs *fs = a->request.fs;
    bool known = a->holder.pid != 0;
    struct process_id process = known ? a->holder : leases_successor(&fs->leases, a->lease);
    if (process.pid == 0 && a->lineage.n > 0)
        process = a->lineage.ids[0];
    int r = process.pid != 0 ? auto_renew_for_process(a->lease, process) : -ESRCH;
    if (r == 0 && a->others)
        lease_job_move(a->lease, a->request.caller.uid, &a->lineage);
    if (r != -ESRCH || !known || a->others)
        return r == -ESRCH ? EPERM : -r;
    cluster_release(fs, a->path, a->token); /* The process has already exited. */
    return ESTALE;
}

/* Return the local lease that the command acts on, or NULL. Caches it in a->lease. */
static struct lease *lease_change_hold(struct lease_change *a)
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

/* Apply a successful renewal to the local lease. Return: 0 or a positive errno. */
static int lease_change_renewed(struct lease_change *a, const struct client_result *r)
{
    struct fs *fs = a->request.fs;
    uint64_t ttl_ms = r->result->ttl_ms;
    if (a->lease == NULL && a->command.verb == COMMAND_KEEP) {
        a->lease = leases_add(&fs->leases, a->path, a->token, a->request.caller.uid, &a->lineage,
                              ttl_ms, r->deadline_boot_ns);
        a->lease->parent_id = a->target.parent_id;
        a->lease->use = a->is_exclusive ? LEASE_PINNED : LEASE_SHARED;
    }
    if (a->lease == NULL) /* An untracked lease, acquired through another daemon. */
        return r->deadline_boot_ns > clock_boot_ns(clock_system()) ? 0 : ESTALE;
    leases_renewed(a->lease, client_lease_start_ns(r->result->deadline_ns, ttl_ms), ttl_ms,
                   r->deadline_boot_ns);
    if (a->lease->state != LEASE_LIVE) {
        /* This mount gave up the lease while the renewal was in flight, so release it in the
         * cluster.  A lease with a grace period must expire instead, because its holder may still
         * be running. */
        if (a->lease->state == LEASE_ENDED && a->lease->grace_ms == 0)
            cluster_release(fs, a->path, a->token);
        return ESTALE;
    }
    if (!lease_is_live(a->lease)) /* The lease expired before the response arrived. */
        return ESTALE;
    if (fuse_request_waiting(&a->request))
        lease_job_renewed(a->lease, a->request.caller.uid, (uint32_t)a->request.caller.pid);
    return a->command.verb == COMMAND_KEEP ? lease_change_keep(a) : 0;
}

/* Handle a release that the cluster did not confirm. If the release may have taken effect, the
 * lease is unusable, so the release is retried in the background. Otherwise the lease stays
 * valid. */
static void lease_change_release_failed(struct lease_change *a, const struct client_result *r)
{
    if (a->lease == NULL)
        return;
    if (r->status == -ETIMEDOUT && a->others)
        lease_report(a->lease, loss_cause(LOSS_RELEASED));
    if (r->status == -ETIMEDOUT)
        cluster_release(a->request.fs, a->path, a->token);
    else
        leases_not_released(a->lease);
}

/* Report the outcome of a renewal that shortens the TTL to the lease table. */
static void lease_change_shortened(struct lease_change *a, const struct client_result *r)
{
    enum client_lease_outcome outcome = CLIENT_LEASE_NOT_RENEWED;
    if (r->status != 0)
        outcome = CLIENT_LEASE_UNKNOWN;
    else if (r->result->code == LOCK_OK)
        outcome = CLIENT_LEASE_RENEWED;
    if (a->shortens)
        leases_shortened(a->lease, outcome);
    a->shortens = false;
}

static void on_result(void *arg, const struct client_result *r)
{
    struct lease_change *a = arg;
    struct lease *h = lease_change_hold(a);
    bool is_release = a->command.verb == COMMAND_RELEASE;
    a->result = r;
    if (r->status != 0) {
        if (is_release)
            lease_change_release_failed(a, r);
        lease_change_shortened(a, r);
        /* The release of a flock or fcntl lock continues in the background. */
        lease_change_done(a, a->unlocks ? ETIMEDOUT : errno_of_status(r->status));
        return;
    }
    uint32_t code = r->result->code;
    int error = errno_of_code(context_of(a), code);
    bool gone = code == LOCK_NOT_HELD || code == LOCK_NOT_OWNER;
    if (gone && !follows_rename(a) && a->lease != NULL &&
        strcmp(a->lease->at->path, a->path) != 0) {
        /* The lease was renamed concurrently, and the request applies only to the old path. */
        if (is_release)
            leases_not_released(a->lease);
        lease_change_shortened(a, r);
        lease_change_done(a, error);
        return;
    }
    if (error == 0 && is_release && h != NULL) {
        lease_end(h, loss_cause(LOSS_NONE));
    } else if (is_release && !gone) {
        lease_change_release_failed(a, r);
    } else if (error == 0 &&
               (a->command.verb == COMMAND_RENEW || a->command.verb == COMMAND_KEEP)) {
        error = lease_change_renewed(a, r);
    } else if (h != NULL && gone) {
        lease_end(h, loss_cause(LOSS_UNKNOWN));
    }
    lease_change_shortened(a, r);
    if (gone && a->command.verb == COMMAND_NOTE && r->result->repeated_)
        error = ETIMEDOUT; /* The first attempt may have run before the hold ended. */
    if (error == ENOENT && a->command.token != 0 && h != NULL && h->lost)
        error = ESTALE; /* The token belongs to a lease that this mount lost. */
    lease_change_done(a, error);
}

static const uint32_t ops[] = {
    [COMMAND_NOTE] = LOCK_OP_NOTE,     [COMMAND_RENEW] = LOCK_OP_RENEW,
    [COMMAND_KEEP] = LOCK_OP_RENEW,    [COMMAND_RELEASE] = LOCK_OP_RELEASE,
    [COMMAND_RENAME] = LOCK_OP_RENAME, [COMMAND_LINK] = LOCK_OP_LINK,
};

/* Send the command for the hold that a->token identifies. */
static void lease_change_send(struct lease_change *a)
{
    struct fs *fs = a->request.fs;
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData paths[2];
    struct target target = a->lock_owner != NULL ? lock_owner_target(a->lock_owner) : a->target;
    if (a->token != 0 && a->lock_owner == NULL)
        target.file_id = 0; /* The token identifies the lease. */
    /* Address a lease that was created with mkdir(2) by its path. Its directory ID ceases to exist
     * with the lease, and would then make the command invalid. */
    if (a->token != 0 && target.is_directory && follows_rename(a))
        target = (struct target){.path = target.path};

    target_command(fs, &target, &command, paths);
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
    if (has_two_paths(a))
        paths[1] = pack_binary(bytes_str(a->to));
    command.op = ops[a->command.verb];
    command.n_paths = has_two_paths(a) ? 2 : 1;
    command.kind = a->command.kind;
    command.flags = follows_rename(a) ? LOCK_F_ANYWHERE : 0;
    command.flags |= a->command.touches_file ? LOCK_F_TOUCH : 0;
    command.token = a->token;
    if (a->lock_owner != NULL && a->token == 0)
        command.owner = pack_binary(bytes_str(a->lock_owner->text));
    command.ttl_ms = a->command.ttl_ms;
    command.mtime_ns = a->command.mtime_ns;
    if (a->lock_owner != NULL && command.file_id != 0 && a->lock_owner->scope == SCOPE_FILE_OR_NAME)
        command.flags |= LOCK_F_OR_NAME;
    if (command.op == LOCK_OP_RENEW && command.mtime_ns == 0 && !cluster_lacks_ids(fs))
        /* An explicit renewal updates the file's mtime, unlike an automatic one. */
        command.mtime_ns = clock_wall_ns(clock_system());
    command.note = pack_binary(buf_bytes(&a->note));
    struct lease *h = lease_change_hold(a);
    if (a->command.verb == COMMAND_RELEASE && fs->options->release_async && h != NULL &&
        !a->others) {
        cluster_release(fs, a->path, a->token);
        lease_change_done(a, 0);
        return;
    }
    if (h != NULL && a->command.pins && !cluster_lacks_files(fs))
        leases_pin(h);
    if (a->command.pins && !cluster_lacks_pins(fs))
        command.flags |= LOCK_F_PIN;
    if (h != NULL && a->command.verb == COMMAND_KEEP)
        a->holder = keeper_of(a, h);
    if (h != NULL && a->command.verb != COMMAND_RELEASE && a->command.ttl_ms != 0)
        a->shortens = leases_shorten(h, a->command.ttl_ms);
    else if (h != NULL && command.op == LOCK_OP_RENEW && h->deadline != NULL &&
             client_lease_state(h->deadline).cap_boot_ns != 0)
        /* The result of this renewal also ends the doubt about an earlier change of the TTL. */
        a->shortens = leases_shorten(h, LOCK_TTL_MS_MAX);
    int error = cluster_request(&a->request, &command, on_result, a);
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

/* Return true if the cluster still shows a lease of the caller that this mount has declared lost.
 */
static bool shows_lost(struct lease_change *a, const Hf__Node *node)
{
    struct fs *fs = a->request.fs;
    for (size_t i = 0; i < node->n_holds; i++) {
        const struct lease *h = leases_find(&fs->leases, node->holds[i]->token);
        if (h != NULL && h->state == LEASE_ENDED && h->lost &&
            leases_authorised(&fs->leases, h, a->request.caller.uid, &a->lineage))
            return true;
    }
    return false;
}

/* Return the errno for a lock that is free or that the caller does not control. */
static int refusal(struct lease_change *a, const Hf__Node *node)
{
    if (attr_hold(a->request.fs, node) != NULL)
        return shows_lost(a, node) ? ESTALE : EPERM;
    /* A former holder may write to the free name, so its earlier loss does not explain a refusal. */
    bool is_write = a->command.verb == COMMAND_NOTE && !cluster_lacks_files(a->request.fs) &&
                    !tree_lock_is_at(a->path);
    if (a->command.verb != COMMAND_RELEASE && !has_two_paths(a) && !is_write &&
        leases_remembered(&a->request.fs->leases, a->path, a->request.caller.uid, &a->lineage))
        return ESTALE;
    return ENOENT;
}

/* Return true if the caller may act on a hold that the daemon does not track at this path. That is
 * so in these cases:
 * - The caller has supplied the hold's token.
 * - The hold is the caller's, and another mount has just renamed it to this path.
 * - The caller or an ancestor acquired the hold on this host since the last boot.
 * - The caller is releasing its lease that this mount has already declared lost. */
static bool may_act_on_shown(struct lease_change *a, const Hf__Hold *shown)
{
    struct fs *fs = a->request.fs;
    struct lease *known = leases_find(&fs->leases, shown->token);
    struct process_id process;
    if (known != NULL && a->command.token == 0)
        return (known->state == LEASE_LIVE ||
                (known->state == LEASE_ENDED && a->command.verb == COMMAND_RELEASE)) &&
               leases_authorised(&fs->leases, known, a->request.caller.uid, &a->lineage);
    bool here = owner_parse(&fs->namer, pack_bytes(shown->owner), &process);
    bool allowed = a->command.token != 0 ? shown->token == a->command.token
                                         : here && shown->uid == a->request.caller.uid &&
                                               lineage_contains(&a->lineage, process);
    struct lineage owner;
    if (allowed && here && lineage_contains(&a->lineage, process) &&
        process_lineage(fs->processes, process, &owner))
        /* Tie automatic renewal to the process that acquired the lease, not to a short-lived caller
         * such as `echo keep`. */
        a->lineage = owner;
    return allowed;
}

static void on_shown(void *arg, const struct client_reply *reply)
{
    struct lease_change *a = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    if (node == NULL) {
        lease_change_done(a, error);
        return;
    }
    if (node->type == LOCK_NODE_DIRECTORY) {
        /* Commands other than these two address a file that the directory has replaced. */
        error = a->command.verb == COMMAND_RELEASE ? EISDIR : ESTALE;
        lease_change_done(a, a->command.verb == COMMAND_RENAME ? EPERM : error);
        return;
    }
    a->shown_file_id = node->file != NULL ? node->file->id : 0;
    for (size_t i = 0; i < node->n_holds; i++) {
        lease_renamed(a->request.fs, node->holds[i]->token, pack_bytes(node->path),
                      reply->query->index, false);
        if (may_act_on_shown(a, node->holds[i])) {
            const Hf__Hold *hold = node->holds[i];
            a->token = hold->token;
            a->is_exclusive =
                hold->mode == LOCK_EXCLUSIVE && (hold->start | hold->end_inverted) == 0;
            lease_change_send(a);
            return;
        }
    }
    lease_change_done(a, refusal(a, node));
}

/* Run a request that supplies the hold's fencing token, which the cluster verifies. The caller's
 * ancestry is needed only to start automatic renewal, or to decide whether a release must notify
 * the holder. */
static void lease_change_by_token(struct lease_change *a)
{
    struct lease *h = lease_change_hold(a);
    bool keeps = a->command.verb == COMMAND_KEEP;
    bool releases = a->command.verb == COMMAND_RELEASE && h != NULL;
    if (keeps || releases)
        fuse_request_lineage(&a->request, &a->lineage);
    a->others = (releases || (keeps && h != NULL && a->lineage.n > 0)) &&
                !leases_authorised(&a->request.fs->leases, h, a->request.caller.uid, &a->lineage);
    if (keeps && h == NULL)
        cluster_show(&a->request, a->target, SHOW_BRIEF, on_shown);
    else
        lease_change_send(a);
}

/* Run a request that arrives on the descriptor that acquired the lease, which authorizes it. */
static void lease_change_by_handle(struct lease_change *a, struct lease *h)
{
    a->by_handle = true;
    if (!lease_is_live(h)) {
        lease_change_done(a, ESTALE);
        return;
    }
    a->lease = h;
    lease_ref(h);
    a->token = h->token;
    if (a->command.verb == COMMAND_KEEP)
        fuse_request_lineage(&a->request, &a->lineage);
    lease_change_send(a);
}

static void lease_change_release_lock_owner(struct lease_change *a);

static void on_batch_released(void *arg, const struct client_reply *reply)
{
    struct lease_change *a = arg;
    (void)reply; /* The release continues without a connection, too. */
    if (!a->request.fs->closed && lock_owner_holds(a->lock_owner) && !a->lock_owner->lost)
        lease_change_release_lock_owner(a);
    else
        lease_change_done(a, ETIMEDOUT); /* Any other error would deny the effect so far. */
}

/* Release the caller's flock and fcntl locks on a name. As after a local unlink(2), the name is
 * free even while the old file is open.
 *
 * Many locks are released in batches, with a round trip after each.  `a->lock_owner` comes last, so
 * a replayed request finds a lock of the caller and continues. */
static void lease_change_release_lock_owner(struct lease_change *a)
{
    struct lock_owner *other, *l = a->lock_owner,
                              *holder = l->covered_by != NULL ? l->covered_by : l;
    a->unlocks = true;
    uid_t uid = a->request.caller.uid;
    if (flock_release_batch(l, uid, &a->lineage, a->command.unlinks)) {
        Hf__Query query = HF__QUERY__INIT;
        query.what = HF__QUERY__WHAT__STATUS;
        fuse_request_commit(&a->request, NULL);
        cluster_query(&a->request, &query, on_batch_released);
        return;
    }
    lock_owner_ref(holder);
    lock_owner_ref(holder);

    a->lock_owner = holder;
    if (a->command.unlinks)
        name_lock_unlink(holder);
    lock_owner_set(holder, 0, RANGE_END, RANGE_NONE);
    flock_drop_covered(holder);
    lock_owner_unref(l);
    while ((other = lock_owner_find_authorized(a->request.fs, &a->target, uid, &a->lineage)) !=
           NULL)
        flock_release_alike(other, uid, &a->lineage, a->command.unlinks);
    lease_change_send(a); /* The response to this release becomes the FUSE reply. May free `a`. */
    flock_release_owner(holder);
    lock_owner_unref(holder);
}

/* Refuse a write through a descriptor of another client's lease.  A shared lease can still exist
 * while the caller has a lock, and the descriptor is then not stale. */
static void on_other_lease_shown(void *arg, const struct client_reply *reply)
{
    struct lease_change *a = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    bool exists = node != NULL && attr_has_hold(node, a->command.only);
    lease_change_done(a, node == NULL ? error : exists ? EPERM : ENOENT);
}

/* Return true if a written `release` is meant for a lost lease, and not for the lock that the caller's
 * runtime has taken in order to write it. */
static bool releases_lost_lease(const struct lease_change *a)
{
    const struct lease *h =
        a->command.unlinks ? NULL : lease_change_find_former(&a->request, &a->target);
    return h != NULL && h->lost && h->use == LEASE_PINNED;
}

/* Apply the command to a flock or fcntl lock of this mount. The session keeps such a lock alive, so
 * a renewal does nothing. It fails if the caller means a lease that it has had. */
static void lease_change_by_lock_owner(struct lease_change *a, struct lock_owner *l)
{
    a->lock_owner = l;
    lock_owner_ref(l);
    if (!lock_owner_check(l)) {
        lease_change_done(a, ESTALE);
    } else if (has_two_paths(a)) {
        /* A flock or fcntl lock cannot be renamed or linked; only a lease can. */
        lease_change_done(a, a->command.verb == COMMAND_RENAME ? EBUSY : EPERM);
    } else if (a->command.verb == COMMAND_NOTE && a->command.only != 0 &&
               a->command.only != l->token) {
        cluster_show(&a->request, a->target, SHOW_BRIEF, on_other_lease_shown);
    } else if (a->command.verb == COMMAND_NOTE) {
        a->by_handle = true;
        /* The range of the latest grant may be unlocked, so the owner identifies an fcntl lock. */
        a->token = l->kind == LOCK_OWNER_FCNTL && l->covered_by == NULL ? 0 : l->token;
        lease_change_send(a);
    } else if (a->command.verb != COMMAND_RELEASE) {
        lease_change_done(a, former_lease(a) != NULL ? ESTALE : 0);
    } else if (releases_lost_lease(a)) {
        lease_change_done(a, ESTALE);
    } else {
        lease_change_release_lock_owner(a);
    }
}

/* After a daemon restart, wait for the command that the previous daemon sent for this request,
 * which may already have released or moved the hold. Renewals need no such handling, because they
 * can be sent again.
 *
 * Return: false if the previous daemon left no such command. */
static bool lease_change_inherit(struct lease_change *a)
{
    struct fs *fs = a->request.fs;
    if (client_claimable_of_call(fs->client, a->request.unique, LOCK_OP_NOTE) != 0) {
        /* The note may have been written, and its lease is gone. */
        lease_change_done(a, ETIMEDOUT);
        return true;
    }
    struct pending_command *old = a->command.verb == COMMAND_RELEASE || has_two_paths(a)
                                      ? pending_commands_find(fs, ops[a->command.verb], a->path,
                                                              has_two_paths(a) ? a->to : NULL)
                                      : NULL;
    if (old == NULL)
        return false;
    /* cluster_request() below recognizes the identical command and waits for its result. */
    old->claimed = true;
    a->released_file = old->command->file_id != 0 || old->command->parent_id == 0;
    a->token = old->command->token;
    a->unlocks = a->command.verb == COMMAND_RELEASE && a->token == 0;
    if (lease_change_hold(a) != NULL && a->command.verb == COMMAND_RELEASE) {
        a->lease->is_taken = a->others =
            a->command.token != 0 && !fuse_request_owns(&a->request, a->lease);
        leases_releasing(a->lease, true);
    }
    int error = cluster_request(&a->request, old->command, on_result, a);
    if (error != 0)
        lease_change_done(a, error);
    return true;
}

/* Apply the command to the hold that is currently at the path, if the calling process may act for
 * it. */
static void lease_change_by_process(struct lease_change *a)
{
    struct fs *fs = a->request.fs;
    struct lease *h = target_lease(fs, &a->target);
    fuse_request_lineage(&a->request, &a->lineage);
    struct lock_owner *l =
        h == NULL ? lock_owner_find_authorized(fs, &a->target, a->request.caller.uid, &a->lineage)
                  : NULL;
    if (l != NULL) {
        lease_change_by_lock_owner(a, l);
        return;
    }
    if (h == NULL || !leases_authorised(&fs->leases, h, a->request.caller.uid, &a->lineage)) {
        if (!lease_change_inherit(a)) /* The caller may own another hold at the path. */
            cluster_show(&a->request, a->target, SHOW_BRIEF, on_shown);
        return;
    }
    a->lease = h;
    lease_ref(h);
    a->token = h->token;
    lease_change_send(a);
}

static void on_token_shown(void *arg, const struct client_reply *reply)
{
    struct lease_change *a = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    const struct lease *h = leases_find(&a->request.fs->leases, a->token);
    uint64_t newest = 0;
    bool is_others_job = false;
    for (size_t i = 0; node != NULL && i < node->n_holds; i++) {
        const Hf__Hold *hold = node->holds[i];
        uint64_t token = WIRE_SHOWN_TOKEN(hold);
        /* A user who shares a lock with `holdfast run` can put a file at its name. */
        is_others_job |= hold->token <= a->token && a->token <= token &&
                         hold->kind == LOCK_KIND_API && hold->session_bound &&
                         hold->uid != a->request.caller.uid;
        newest = token > newest ? token : newest;
    }
    if (node == NULL)
        lease_change_done(a, error);
    else if (is_others_job || !name_access_allows(&a->credentials, node, NEEDS_WRITE))
        lease_change_done(a, EACCES);
    else if (newest == 0)
        lease_change_done(a, h != NULL && h->lost ? ESTALE : ENOENT);
    else if (a->token > newest) /* The token could match a later hold, which was not checked. */
        lease_change_done(a, EPERM);
    else
        lease_change_by_token(a);
}

/* Tokens are not secret, so a request with one also needs write permission on the lock.  Check that
 * first, unless the kernel has done so for this very lease. */
static void lease_change_check_token(struct lease_change *a, const struct handle *h)
{
    if (h == NULL || a->request.caller.uid == 0 ||
        (h->inode->kind == INODE_HOLD && h->inode->id == a->token && !h->inode->is_api_lock &&
         !h->inode->had_other_ownership)) {
        lease_change_by_token(a);
    } else if (!lease_change_inherit(a)) {
        if ((h->granted & NEEDS_WRITE) == 0)
            buf_add(&a->credentials, h->credentials.data, h->credentials.size);
        cluster_show(&a->request, a->target, SHOW_BRIEF, on_token_shown);
    }
}

void lease_change_start(fuse_req_t req,
                        const struct target *target,
                        const struct handle *handle,
                        const struct written_command *command,
                        uint64_t context,
                        void (*on_done)(struct lease_change *a, int error))
{
    struct lease_change *a = xcalloc(1, sizeof *a);
    fuse_request_init(&a->request, req, NULL);
    a->target = target_copy(target);
    a->path = a->target.path;
    a->to = command->to != NULL ? xstrdup(command->to) : NULL;
    a->command = *command;
    buf_add(&a->note, command->note.data, command->note.size);
    a->command.note = buf_bytes(&a->note);
    a->on_done = on_done;
    a->context = context;
    if (a->command.token != 0) {
        a->token = a->command.token;
        lease_change_check_token(a, handle);
    } else if (handle_lease(handle) != NULL) {
        lease_change_by_handle(a, handle_lease(handle));
    } else if (handle != NULL && lock_owner_of_handle(handle) != NULL) {
        fuse_request_lineage(&a->request, &a->lineage);
        lease_change_by_lock_owner(a, lock_owner_of_handle(handle));
    } else {
        lease_change_by_process(a);
    }
}
