/* Verifies that a grant is still the lock that the request's descriptor needs.
 *
 * A waiter for a name follows the file when that is renamed, and the vacated name can be opened
 * through the same inode.  The cluster also merges an owner's holds, so another thread's unlock can
 * undo a grant in flight.  A grant therefore has one of three outcomes:
 *
 * - It is accepted, if nothing can have changed it.
 * - It is withdrawn, if it is on another file, and the lock is requested again.
 * - Otherwise a query decides.  If that finds the grant, a second request confirms it.
 *
 * An open in a wait directory needs the lock of its name, so it never keeps a renamed file. */
#include "fs/locks/flock/request_internal.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/flock/handle_locks.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>

/* ---- Other threads of the owner ---- */

static bool is_alone(const struct lock_request *r)
{
    return TAILQ_FIRST(&r->lock_owner->requests) == r && TAILQ_NEXT(r, link) == NULL;
}

/* Return true if the command of `a` reduces a range that `b` has requested. */
static bool reduces(const struct lock_request *a, const struct lock_request *b)
{
    enum range_mode mode = a->step == STEP_DROP_SHARED ? RANGE_NONE : a->want.mode;
    return mode < b->want.mode && a->want.start <= b->want.end && b->want.start <= a->want.end;
}

void lock_request_doubt_others(const struct lock_request *r)
{
    struct lock_request *other;
    TAILQ_FOREACH(other, &r->lock_owner->requests, link)
        other->is_doubted |= other->sent && reduces(r, other);
}

/* Return true if a rename or a release may have changed the grant, or may still do so. */
static bool is_contested(const struct lock_request *r)
{
    const struct lock_request *other;
    TAILQ_FOREACH(other, &r->lock_owner->requests, link) {
        if ((other->step == STEP_UNLOCK || other->step == STEP_DROP_SHARED) && reduces(other, r))
            return true;
    }
    return r->is_doubted || r->lock_owner->file->is_moving;
}

/* ---- The file of a grant ---- */

/* Return true if the owner's first grant, on the file `file_id` or on a name without a file, is not
 * what the descriptor stands for.  While the request is in flight, another descriptor can bind the
 * inode to a file, and the inode of a lease can follow that lease to another name. */
static bool is_elsewhere(const struct lock_request *r, uint64_t file_id)
{
    const struct fs *fs = lock_request_fs(r);
    const struct lock_owner *l = r->lock_owner;
    struct target now = target_of_inode(r->handle->inode);
    if (l->ranges.n > 0)
        return false;
    /* An inode that is bound under another name leaves its waiter in the list of the former name. */
    if (now.file_id == 0 || (l->file->file_id == 0 && l->handle->inode->file_id != 0))
        return lock_file_find(fs, &now) != l->file;
    return (r->by_name || l->scope != SCOPE_FILE_OR_NAME) && file_id != now.file_id;
}

/* Return true if binding the inode to a renamed file would also affect another descriptor or
 * request, which may have come after the rename. */
static bool is_shared(const struct lock_request *r)
{
    const struct lock_owner *l = r->lock_owner, *other;
    LIST_FOREACH(other, &l->file->lock_owners, in_file) {
        if (lock_owner_holds(other))
            return true;
    }
    return r->handle->inode->n_lookups > 1 || !is_alone(r);
}

/* Return true if a rename may have separated the grant from the descriptor's file: the request has
 * waited with a file that left its name, or has reached the name after the owner's holds left. */
static bool may_have_moved(const struct lock_request *r, uint64_t file_id)
{
    const struct lock_owner *l = r->lock_owner;
    if (file_id == lock_owner_target(l).file_id)
        return false;
    if (l->ranges.n > 0)
        return r->began_idle || r->by_name;
    if (handle_is_wait(r->handle))
        return r->has_waited && file_id != 0;
    bool may_have_followed_file = r->began_idle && r->want.sleep && file_id != 0;
    return may_have_followed_file && (r->handle->inode->file_id != 0 || is_shared(r));
}

/* Return true if an open in a wait directory was bound to a file by an earlier grant, which ended
 * before the reply.  The request has addressed that file since, although it may have left the name. */
static bool is_bound_by_ended_grant(const struct lock_request *r, uint64_t token)
{
    return handle_is_wait(r->handle) && r->handle->inode->file_id != 0 &&
           token != r->lock_owner->token;
}

/* Return true if the grant of an open in a wait directory has followed its file back to the name.
 * It would leave again when the file is replaced, unlike a new grant of the file's only name. */
static bool has_returned_with_file(const struct lock_request *r, const Hf__Node *node)
{
    if (!handle_is_wait(r->handle) || r->handle->inode->file_id != 0)
        return false;
    bool follows_file = node->n_holds > 0 && node->holds[0]->follows;
    return follows_file && node->file != NULL && node->file->n_links == 1;
}

/* ---- Withdrawal ---- */

void lock_request_release_grant(struct lock_request *r, uint64_t token)
{
    flock_send_release(r->lock_owner, r->want.start, r->want.end);
    /* A grant that has followed a rename can be found only by its token. */
    cluster_release(lock_request_fs(r), r->lock_owner->path, token);
}

/* Give up an owner's first grant.  Its other requests may wait elsewhere too, so all restart. */
static void withdraw(struct lock_request *r, uint64_t token)
{
    cluster_release(lock_request_fs(r), r->lock_owner->path, token);
    if (is_converting(r))
        lock_request_fail(r, ETIMEDOUT);
    else
        flock_release_owner(r->lock_owner);
}

/* Give up a grant, and make fs/calls/wait/opening.c request the name again through a new handle. */
static void reopen(struct lock_request *r, uint64_t token)
{
    cluster_release(lock_request_fs(r), r->lock_owner->path, token);
    lock_request_fail(r, ESTALE);
}

/* ---- The query ---- */

/* Return the file or name on which the request's grant belongs. */
static struct target place_of(const struct lock_request *r)
{
    const struct lock_owner *l = r->lock_owner;
    return l->ranges.n > 0 ? lock_owner_target(l) : target_of_inode(r->handle->inode);
}

/* Return true if the response may omit a hold that the owner now uses: another thread has received
 * the owner's first lock during the query, or the locks have been bound to a file, which a rename
 * can take away from the queried name.  The grant may be that very hold. */
static bool is_query_outdated(const struct lock_request *r)
{
    return r->lock_owner->ranges.n > 0 &&
           (r->began_idle || r->queried_file_id != place_of(r).file_id);
}

static bool shows_grant(const Hf__Node *node, uint64_t token)
{
    for (size_t i = 0; i < node->n_holds; i++) {
        if (node->holds[i]->token == token)
            return true;
    }
    return node->n_holds >= LOCK_LIST_MAX; /* A withdrawal could release a hold that is in use. */
}

/* Return true if the request has waited for a name, and its descriptor was bound to a file meanwhile.
 * A grant on the name is then the right one only if that file has been removed. */
static bool was_bound_in_queue(const struct lock_request *r)
{
    const struct lock_owner *l = r->lock_owner;
    bool waits_for_name = r->by_name && r->want.sleep && l->scope == SCOPE_FILE_OR_NAME;
    if (!waits_for_name || is_orphan(r))
        return false;
    bool is_first_lock = l->ranges.n == 0 && is_alone(r) && !is_converting(r);
    return is_first_lock && target_of_inode(r->handle->inode).file_id != 0;
}

/* Continue with the owner's holds on the descriptor's file, which `node` shows. */
static void take_shown(struct lock_request *r, const Hf__Node *node, uint64_t token)
{
    struct lock_owner *l = r->lock_owner;
    uint64_t file_id = node->file != NULL ? node->file->id : 0;
    bool is_absent = node->n_holds > 0 ? is_elsewhere(r, file_id) : l->ranges.n == 0;
    if (is_absent || has_returned_with_file(r, node)) {
        withdraw(r, token);
        return;
    }
    if (!shows_grant(node, token)) /* It is elsewhere, has ended, or is part of a later grant. */
        cluster_release(lock_request_fs(r), l->path, token);
    if (node->n_holds > 0) {
        if (handle_is_wait(r->handle) && r->handle->inode->file_id == 0)
            l->token = node->holds[0]->token; /* For is_bound_by_ended_grant(). */
        lock_owner_granted_on(l, file_id);
        bind_inode_to_file(lock_request_fs(r), r->handle->inode, file_id);
    }
    if (is_orphan(r) || l->lost)
        lock_request_granted(r); /* Rolls back or fails the request. */
    else
        lock_request_send_step(r, STEP_ACQUIRE); /* The lock may have ended during the query. */
}

static void on_shown(void *arg, const struct client_reply *reply)
{
    struct lock_request *r = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    uint64_t token = r->doubted_token;
    uint64_t index = reply->query != NULL ? reply->query->index : 0;
    r->is_doubted |= node != NULL && node->file != NULL && inode_outdates(r->handle->inode, index);
    r->is_doubted |= is_query_outdated(r);
    r->sent = false;
    r->doubted_token = 0;
    lock_owner_changed(r->lock_owner);
    if (lock_request_is_dropped(r)) {
        lock_request_restart(r);
    } else if (error == ETIMEDOUT || (node != NULL && is_contested(r))) {
        lock_request_check_place(r, token);
    } else if (node != NULL) {
        take_shown(r, node, token);
    } else {
        /* The rollback would miss a grant that has followed a rename. */
        if (r->lock_owner->ranges.n == 0 && is_alone(r))
            cluster_release(lock_request_fs(r), r->lock_owner->path, token);
        lock_request_fail(r, error);
    }
}

/* Query the lock that the descriptor stands for.  The result stays true, because the hold keeps
 * other sessions from renaming the file.
 * @own: show only the owner's holds, and find them at the name even if its file has moved. */
static void query_place(struct lock_request *r, uint64_t token, bool own, client_reply_cb cb)
{
    struct fs *fs = lock_request_fs(r);
    const struct lock_owner *l = r->lock_owner;
    struct target target = place_of(r);
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__SHOW;
    target_query(&target, &query);
    query.or_name = l->scope == SCOPE_FILE_OR_NAME;
    query.owner = pack_binary(bytes_str(own ? l->text : ""));
    query.own = own;
    query.brief = true;
    r->sent = r->may_hold = r->is_granted = true;
    r->is_doubted = false;
    r->doubted_token = token;
    r->queried_file_id = target.file_id;
    r->began_idle = l->ranges.n == 0;
    lock_owner_changed(r->lock_owner);
    int error = client_query(fs->client, &query, fs->options->timeout_ms, false, cb, r);
    if (error < 0)
        cb(r, &(struct client_reply){.status = error});
}

void lock_request_check_place(struct lock_request *r, uint64_t token)
{
    query_place(r, token, true, on_shown);
}

/* If the descriptor's file is gone, the query has shown the name.  A grant there is what a request
 * for that file would have received, so the waiter need not queue again. */
static void on_name_shown(void *arg, const struct client_reply *reply)
{
    struct lock_request *r = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    if (node == NULL || lock_request_is_dropped(r)) {
        on_shown(r, reply);
        return;
    }
    for (size_t i = 0; i < node->n_holds; i++) {
        if (node->holds[i]->token == r->doubted_token && !node->holds[i]->follows)
            r->by_name = false;
    }
    lock_request_check_place(r, r->doubted_token);
}

bool lock_request_doubts_grant(struct lock_request *r, const Hf__Result *result)
{
    /* The cluster repeats a result as long as the owner has any part of the range. */
    r->is_doubted |= result->repeated_ && !is_converting(r);
    r->is_doubted |= result->file_id != 0 && inode_outdates(r->handle->inode, result->index);
    if (is_bound_by_ended_grant(r, result->token))
        reopen(r, result->token);
    else if (is_elsewhere(r, result->file_id) && was_bound_in_queue(r))
        query_place(r, result->token, false, on_name_shown);
    else if (is_elsewhere(r, result->file_id))
        withdraw(r, result->token);
    else if (is_contested(r) || may_have_moved(r, result->file_id))
        lock_request_check_place(r, result->token);
    else
        return false;
    return true;
}
