/* Recognizes the grant of a request by name that is not a lock on the request's descriptor.
 *
 * A waiter for a name follows the file when that is renamed.  Meanwhile the vacated name can be
 * opened through the same inode, or locked by another thread of the same owner.  Such a grant is
 * released, and the lock is requested again. */
#include "fs/flock/request_internal.h"

#include "fs/core/cluster_rpc.h"
#include "raftstore/wire/codes.h"
#include "raftstore/wire/pack.h"

#include <errno.h>

/* A lock on the name of a removed file is requested by that file's ID, but waits for the name. */
static bool waits_for_name(const struct lock_request *r)
{
    return r->want.sleep && (r->by_name || !r->lock_owner->is_of_file);
}

bool lock_request_may_be_apart(const struct lock_request *r)
{
    return waits_for_name(r) && r->began_idle && r->lock_owner->ranges.n > 0 &&
           fs_has_identity(lock_request_fs(r));
}

void lock_request_release_grant(struct lock_request *r, uint64_t token)
{
    flock_send_release(r->lock_owner, r->want.start, r->want.end);
    /* The cluster finds an owner at its name first, where another of its requests may wait. */
    if (waits_for_name(r))
        cluster_release(lock_request_fs(r), r->lock_owner->path, token);
}

static void withdraw(struct lock_request *r, uint64_t token)
{
    struct lock_owner *l = r->lock_owner;
    if (l->ranges.n > 0 || !r->orphan)
        cluster_release(lock_request_fs(r), l->path, token);
    if (r->orphan)
        lock_request_undo(r);
    else if (l->ranges.n > 0)
        lock_request_send_step(r, STEP_ACQUIRE);
    else
        flock_release_owner(l); /* Restarts the owner's requests, including `r`. */
}

static bool shows_grant(const Hf__Node *node, uint64_t token)
{
    for (size_t i = 0; i < node->n_holds; i++) {
        if (node->holds[i]->token == token)
            return true;
    }
    return node->n_holds >= WIRE_LIST_MAX; /* A withdrawal could release a hold that is in use. */
}

static void on_shown(void *arg, const struct client_reply *reply)
{
    struct lock_request *r = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    uint64_t token = r->doubted_token;
    bool is_there = node != NULL && shows_grant(node, token);
    r->sent = false;
    r->doubted_token = 0;
    lock_owner_changed(r->lock_owner);
    if (is_there && node->file != NULL)
        bind_inode_to_file(lock_request_fs(r), r->handle->inode, node->file->id);
    if (r->restart) {
        lock_request_restart(r);
    } else if (error == ETIMEDOUT) {
        lock_request_check_place(r, token);
    } else if (node == NULL) {
        lock_request_fail(r, error);
    } else if (!is_there) {
        withdraw(r, token);
    } else if (r->orphan || r->lock_owner->lost) {
        lock_request_granted(r); /* Rolls back or fails the request. */
    } else if (node->file == NULL && r->lock_owner->ranges.n == 0) {
        withdraw(r, token); /* The file has been removed, and the lock has stayed with the name. */
    } else {
        lock_request_send_step(r, STEP_ACQUIRE); /* The lock may have ended during the query. */
    }
}

/* The answer stays true, because the hold keeps other sessions from renaming the file. */
void lock_request_check_place(struct lock_request *r, uint64_t token)
{
    struct fs *fs = lock_request_fs(r);
    const struct lock_owner *l = r->lock_owner;
    struct target target =
        l->ranges.n > 0 ? lock_owner_target(l) : target_of_inode(r->handle->inode);
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__SHOW;
    target_query(fs, &target, &query);
    query.or_name = !l->is_of_file;
    query.owner = pack_binary(bytes_str(l->text));
    query.own = query.brief = true;
    r->sent = r->may_hold = true;
    r->doubted_token = token;
    lock_owner_changed(r->lock_owner);
    int error = client_query(fs->client, &query, fs->options->timeout_ms, false, on_shown, r);
    if (error < 0)
        on_shown(r, &(struct client_reply){.status = error});
}

/* Return true if binding the inode to a renamed file would also affect another descriptor or
 * request, which may have come after the rename. */
static bool is_shared(const struct lock_request *r)
{
    const struct lock_owner *l = r->lock_owner, *other;
    LIST_FOREACH(other, &l->file->lock_owners, in_file)
    {
        if (lock_owner_holds(other))
            return true;
    }
    return r->handle->inode->n_lookups > 1 || TAILQ_FIRST(&l->requests) != r ||
           TAILQ_NEXT(r, link) != NULL;
}

/* Return true if the inode no longer stands for what was granted.  While the request is in flight,
 * another descriptor can bind the inode to a file, and the inode of a lease can follow that lease to
 * another name. */
static bool is_granted_elsewhere(const struct lock_request *r, uint64_t file_id)
{
    const struct fs *fs = lock_request_fs(r);
    struct target now = target_of_inode(r->handle->inode);
    if (!r->by_name || !fs_has_identity(fs) || r->lock_owner->ranges.n > 0)
        return false;
    if (now.file_id != 0)
        return file_id != now.file_id;
    return file_id == 0 && lock_file_find(fs, &now) != r->lock_owner->file;
}

bool lock_request_doubts_grant(struct lock_request *r, const Hf__Result *result)
{
    bool binds = r->handle->inode->file_id == 0 && result->file_id != 0;
    if (is_granted_elsewhere(r, result->file_id))
        withdraw(r, result->token);
    else if (lock_request_may_be_apart(r) ||
             (binds && r->want.sleep && r->lock_owner->ranges.n == 0 && is_shared(r)))
        lock_request_check_place(r, result->token);
    else
        return false;
    return true;
}
