#include "fs/compat/flock/path_check.h"

#include "fs/cluster/errno_table.h"
#include "fs/flock/request_internal.h"
#include "raftstore/wire/pack.h"

#include <errno.h>

bool path_check_is_needed(const struct lock_request *r)
{
    const struct fs *fs = lock_request_fs(r);
    return r->handle->inode->file_id != 0 && r->lock_owner->by_path && !fs->closed &&
           r->checked_session_id != client_info(fs->client).session_id;
}

static void on_file_checked(void *arg, const struct client_reply *reply)
{
    struct lock_request *r = arg;
    const Hf__Node *node =
        reply->status == 0 && reply->query->n_nodes > 0 ? reply->query->nodes[0] : NULL;
    bool is_elsewhere =
        node != NULL && (!bytes_equal(pack_bytes(node->path), bytes_str(r->lock_owner->path)) ||
                         (node->file != NULL && node->file->n_links > 1));
    r->sent = false;
    if (lock_request_is_dropped(r)) {
        flock_send_release(r->lock_owner, r->want.start, r->want.end);
        lock_request_restart(r);
        return;
    }
    if (reply->status == -ETIMEDOUT && r->want.sleep && !is_orphan(r)) {
        r->checked_session_id = 0; /* A blocking call keeps waiting, and checks its next grant. */
        lock_request_send_step(r, STEP_ACQUIRE);
        return;
    }
    if (reply->status == 0 && !is_elsewhere) {
        /* During the query, an operator may have broken the granted lock, or it may have expired
         * with its session. The mount would not have noticed, because no program held the lock yet.
         * Acquire it again to confirm it. */
        if (is_orphan(r) || r->lock_owner->lost || lock_request_fs(r)->closed)
            lock_request_granted(r); /* Rolls back or fails the request; never reports success. */
        else
            lock_request_send_step(r, STEP_ACQUIRE);
        return;
    }
    lock_request_fail(r, is_elsewhere ? ESTALE : errno_of_status(reply->status));
}

void path_check_start(struct lock_request *r)
{
    struct fs *fs = lock_request_fs(r);
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__TOKEN;
    query.token = r->handle->inode->file_id;
    query.brief = true;
    r->checked_session_id = client_info(fs->client).session_id;
    r->sent = true;
    int error =
        client_query(fs->client, &query, fs->options->timeout_ms, false, on_file_checked, r);
    if (error < 0)
        on_file_checked(r, &(struct client_reply){.status = error});
}
