/* Finds the hold that a request means, and decides whether the caller may change it. */
#include "fs/calls/command/lease_change_internal.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/file/caller_check.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/locks/flock/name_lock.h"
#include "fs/locks/flock/request.h"
#include "fs/report/attr/attr.h"
#include "fs/report/loss/lease_rename.h"
#include "fs/report/loss/stop_confirm.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>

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

const struct lease *lease_change_former_lease(const struct lease_change *a)
{
    const struct handle *h = a->lock_owner != NULL ? a->lock_owner->handle : NULL;
    if (!a->command.pins)
        return NULL;
    return h != NULL && h->lease != NULL ? h->lease
                                         : lease_change_find_former(&a->request, &a->target);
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
    bool is_write = a->command.verb == COMMAND_NOTE && !tree_lock_is_at(a->path);
    if (a->command.verb != COMMAND_RELEASE && !lease_change_has_two_paths(a) && !is_write &&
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
    if (known != NULL && a->command.token == 0) {
        bool releases_ended = known->state == LEASE_ENDED && a->command.verb == COMMAND_RELEASE;
        return (known->state == LEASE_LIVE || releases_ended) &&
               leases_authorised(&fs->leases, known, a->request.caller.uid, &a->lineage);
    }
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

static bool has_token(const Hf__Hold *hold, uint64_t token)
{
    return hold->token <= token && token <= WIRE_SHOWN_TOKEN(hold);
}

/* Check the condition of LOCK_F_IDLE, as far as a cluster that cannot check it shows its holds. */
static void on_use_shown(void *arg, const struct client_reply *reply)
{
    struct lease_change *a = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    bool is_in_use = false;
    for (size_t i = 0; node != NULL && i < node->n_holds; i++) {
        const Hf__Hold *hold = node->holds[i];
        is_in_use |= has_token(hold, a->token) && (hold->is_in_use || hold->session_bound);
    }
    if (node == NULL)
        lease_change_done(a, error);
    else if (is_in_use)
        lease_change_refuse_in_use(a);
    else
        lease_change_send(a);
}

/* Return true if the token is that of the caller's flock or fcntl lock. */
static bool is_own_lock(const struct lease_change *a)
{
    const struct lock_owner *l =
        lock_owner_find_authorized(a->request.fs, &a->target, a->request.caller.uid, &a->lineage);
    return l != NULL && l->token == a->token;
}

/* Release a hold by its token, unless another client works under it. */
static void lease_change_release_by_token(struct lease_change *a, const struct lease *h)
{
    a->is_foreign = a->is_for_team || (h != NULL ? a->others : !is_own_lock(a));
    bool needs_query =
        a->is_foreign && h == NULL && !lease_change_cluster_checks_use(a->request.fs);
    if (a->is_foreign && lease_change_inherit(a))
        return;
    if (a->others && auto_renew_is_kept(h))
        lease_change_refuse_in_use(a);
    else if (needs_query)
        cluster_show(&a->request, a->target, SHOW_BRIEF, on_use_shown);
    else
        lease_change_send(a);
}

/* Run a request that supplies the hold's fencing token, which the cluster verifies. The caller's
 * ancestry is needed only to start automatic renewal, or to decide whether a release comes from
 * the holder. */
static void lease_change_by_token(struct lease_change *a)
{
    struct lease *h = lease_change_hold(a);
    bool keeps = a->command.verb == COMMAND_KEEP, releases = a->command.verb == COMMAND_RELEASE;
    if (keeps || releases)
        fuse_request_lineage(&a->request, &a->lineage);
    bool checks_caller = h != NULL && (releases || (keeps && a->lineage.n > 0));
    a->others = checks_caller &&
                !leases_authorised(&a->request.fs->leases, h, a->request.caller.uid, &a->lineage);
    if (releases)
        lease_change_release_by_token(a, h);
    else if (keeps && h == NULL)
        cluster_show(&a->request, a->target, SHOW_BRIEF, on_shown);
    else
        lease_change_send(a);
}

/* Run a request that arrives on the descriptor that acquired the lease, which authorizes it. */
static void lease_change_by_handle(struct lease_change *a, struct lease *h)
{
    a->by_handle = true;
    if (!lease_check(h)) {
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

/* Apply the command to a flock or fcntl lock of this mount. The session keeps such a lock alive, so
 * a renewal does nothing. It fails if the caller means a lease that it has had. */
static void lease_change_by_lock_owner(struct lease_change *a, struct lock_owner *l)
{
    a->lock_owner = l;
    lock_owner_ref(l);
    if (!lock_owner_check(l)) {
        lease_change_done(a, ESTALE);
    } else if (lease_change_has_two_paths(a)) {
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
        lease_change_done(a, lease_change_former_lease(a) != NULL ? ESTALE : 0);
    } else if (!a->command.unlinks && !tree_lock_is_at(a->path)) {
        lease_change_done(a, ESTALE); /* Text never ends a lock, and the caller's lease is gone. */
    } else {
        lease_change_release_lock_owner(a);
    }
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

/* Return true if a caller without write permission on the lock may be able to release it, because it
 * may write to the directory.  The lock table decides that. */
static bool may_release_for_team(const struct lease_change *a, const Hf__Node *node)
{
    return a->command.verb == COMMAND_RELEASE && node->n_holds > 0 &&
           node->holds[0]->kind == LOCK_KIND_API && lease_change_cluster_checks_use(a->request.fs);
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
        bool is_job = hold->kind == LOCK_KIND_API && hold->session_bound;
        /* A user who shares a lock with `holdfast run` can put a file at its name. */
        is_others_job |= has_token(hold, a->token) && is_job && hold->uid != a->request.caller.uid;
        newest = token > newest ? token : newest;
    }
    bool may_write = node != NULL && name_access_allows(&a->credentials, node, NEEDS_WRITE);
    a->is_for_team = node != NULL && !may_write && may_release_for_team(a, node);
    if (node == NULL)
        lease_change_done(a, error);
    else if (!a->is_for_team && (is_others_job || !may_write))
        lease_change_done(a, EACCES);
    else if (newest == 0)
        lease_change_done(a, h != NULL && h->lost ? ESTALE : ENOENT);
    else if (a->token > newest) /* The token could match a later hold, which was not checked. */
        lease_change_done(a, EPERM);
    else
        lease_change_by_token(a);
}

static bool kernel_has_checked_lease(const struct inode *i, uint64_t token)
{
    return i->kind == INODE_HOLD && i->id == token && !i->admits_waiters && !i->had_other_ownership;
}

/* Tokens are not secret, so a request with one also needs write permission on the lock.  Check that
 * first, unless the kernel has done so for this very lease. */
static void lease_change_check_token(struct lease_change *a, const struct handle *h)
{
    if (h == NULL || a->request.caller.uid == 0 || kernel_has_checked_lease(h->inode, a->token)) {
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
    if (command->verb == COMMAND_RELEASE)
        stop_confirm_on_release(&a->request, a->path, handle);
    if (a->command.verb == COMMAND_KEEP && caller_is_refused(a->request.fs, &a->request.caller)) {
        lease_change_done(a, EPERM);
    } else if (a->command.token != 0) {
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
