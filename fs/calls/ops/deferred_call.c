#include "fs/calls/ops/deferred_call.h"

#include "fs/calls/command/lease_text.h"
#include "fs/calls/ops/flock_fcntl.h"
#include "fs/calls/ops/ops.h"
#include "raftstore/base/protocol.h"
#include "raftstore/client/resume.h"

#include <stdlib.h>

/* The names are copies, because the kernel's buffer is reused. */
struct waiting_call {
    struct deferred_call call;
    char *name, *new_name;
};

static void resume(fuse_req_t req, const struct waiting_call *w)
{
    const struct deferred_call *c = &w->call;
    switch (c->op) {
    case DEFERRED_LOCK:
        lock_call_start(req, c->handle, c->owner, &c->want);
        break;
    case DEFERRED_LINK:
        ops_link(req, c->ino, c->new_parent, w->new_name);
        break;
    case DEFERRED_RENAME:
        ops_rename(req, c->ino, w->name, c->new_parent, w->new_name, c->flags);
        break;
    }
}

static void on_stored(struct fuse_request *r, int error, void *arg)
{
    struct waiting_call *w = arg;
    if (error == 0 && fuse_request_waiting(r))
        resume(fuse_request_hand_over(r), w);
    free(w->name);
    free(w->new_name);
    free(w);
}

/* Return true if the previous daemon has sent the call's own command without storing the text, as
 * version 1.0.0 does.  The replayed call must claim that command, or the lease is given up. */
static bool was_sent(const struct fs *fs, const struct lease *lease)
{
    struct client_claimable c = {0};
    if (fs->pending_commands == nullptr ||
        client_claimable_of_call(fs->client, fs->fuse.current.unique, LOCK_OP_WRITE) != 0)
        return false;
    while (client_claimable_next(fs->client, c.handle, &c)) {
        uint32_t op = c.command->op;
        if (c.command->token == lease->token &&
            (op == LOCK_OP_ACQUIRE || op == LOCK_OP_LINK || op == LOCK_OP_RENAME))
            return true;
    }
    return false;
}

bool deferred_call_start(fuse_req_t req, struct lease *lease, const struct deferred_call *call)
{
    if (!lease_text_is_pending(lease) || was_sent(fuse_request_fs(req), lease))
        return false;
    struct waiting_call *w = xmalloc(sizeof *w);
    *w = (struct waiting_call){*call, call->name != nullptr ? xstrdup(call->name) : nullptr,
                               call->new_name != nullptr ? xstrdup(call->new_name) : nullptr};
    lease_text_store(req, lease, on_stored, w);
    return true;
}
