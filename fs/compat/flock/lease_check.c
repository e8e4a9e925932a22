#include "fs/compat/flock/lease_check.h"

#include "fs/file/tree_lock.h"
#include "raftstore/base/protocol.h"

void lease_check_prepare(struct lock_request *r, Hf__Command *command)
{
    r->lease_handling = LEASE_CHECKED;
    command->flags &= ~LOCK_F_REMOVED; /* A lock on the removed file would not protect the name. */
}

bool lease_check_finds_loss(const struct lock_request *r, const struct client_result *result)
{
    const struct lock_owner *l = r->lock_owner;
    if (result->status != 0)
        return false;
    uint32_t code = result->result->code;
    if (code == LOCK_TIMEOUT) /* Unlike `lease_handling`, this state survives a daemon restart. */
        return is_converting(r);
    if (r->lease_handling != LEASE_CHECKED || r->lease == NULL)
        return false;
    if (r->lease->lost || code == LOCK_NOT_FOUND)
        return true;
    return code == LOCK_OK && !l->by_path && !tree_lock_is_at(l->path) &&
           result->result->file_id != r->lease->file_id;
}
