/* Verifies that the file whose removal has ended a wait is the descriptor's file.
 *
 * A waiter for a name follows the file when that is renamed, while another call can bind its
 * descriptor to a new file at the name.  The refusal names no file, so a query decides: if the
 * descriptor's file still has a name, the request waits for that file. */
#include "fs/flock/request_internal.h"

#include "fs/core/cluster_rpc.h"

#include <errno.h>

static void on_shown(void *arg, const struct client_reply *reply)
{
    struct lock_request *r = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    bool exists = node != NULL && node->file != NULL && node->file->n_links > 0;
    r->sent = false;
    if (lock_request_is_dropped(r))
        lock_request_restart(r);
    else if (exists && !is_orphan(r) && !r->lock_owner->lost)
        lock_request_send_step(r, STEP_ACQUIRE);
    else if (error != ETIMEDOUT || !lock_request_doubts_removal(r))
        lock_request_fail(r, ESTALE);
}

bool lock_request_doubts_removal(struct lock_request *r)
{
    struct fs *fs = lock_request_fs(r);
    const struct lock_owner *l = r->lock_owner;
    struct target target = lock_owner_target(l);
    /* `r->by_name` would be more exact than the scope, but does not survive a daemon restart. */
    if (!r->want.sleep || is_orphan(r) || l->lost || l->scope == SCOPE_FILE || target.file_id == 0)
        return false;
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__SHOW;
    query.brief = true;
    target_query(fs, &target, &query);
    r->sent = client_query(fs->client, &query, fs->options->timeout_ms, false, on_shown, r) >= 0;
    return r->sent;
}
