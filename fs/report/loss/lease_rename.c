#include "fs/report/loss/lease_rename.h"

#include "fs/host/job/loss_log.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/report/watch/poller.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"

#include <inttypes.h>
#include <stdlib.h>

/* The inode of another client's lease may stand for the vacated name, or a file there, by now. */
void lease_move_inode(struct fs *fs, struct inode *inode, const char *path)
{
    if (inode == NULL)
        return;
    bool follows_lease =
        inode->file_id == 0 || inode->is_leased || leases_find(&fs->leases, inode->id) != NULL;
    if (follows_lease && !lock_owners_keep_inode(fs, inode, path))
        inode_moved(&fs->inodes, inode, path);
}

/* Return true if a descriptor reaches the lease under any name.  Any other stays with its name. */
static bool follows(const struct handle *h, const struct lease *lease)
{
    const struct inode *i = h->inode;
    if (h->lease == lease || (i->kind == INODE_HOLD && i->id == lease->token))
        return true;
    return i->file_id != 0 && i->file_id == lease->file_id;
}

bool lease_may_move(const struct lease *lease)
{
    const struct lock_owner *l;
    const struct lock_link *link;
    LIST_FOREACH(l, &lease->lockers, in_lease) {
        TAILQ_FOREACH(link, &l->links, in_owner) {
            if (!follows(link->handle, lease))
                return false;
        }
    }
    return true;
}

/* Return true if the name has moved with its directory, or this mount is renaming that. */
static bool keeps_up_with(const struct inode *name, const struct lease *lease)
{
    for (const struct inode *i = name->parent; i != NULL; i = i->parent) {
        if (i->is_moving)
            return true;
    }
    return strcmp(name->path, lease->at->path) == 0;
}

/* lease_may_move() can prevent neither another client's rename nor a lock during this mount's.  A
 * descriptor that stays behind loses its lock, because its writes would reach the old name. */
static void lose_locks_of_name(const struct lease *lease)
{
    const struct lock_owner *l;
    const struct lock_link *link;
    LIST_FOREACH(l, &lease->lockers, in_lease) {
        TAILQ_FOREACH(link, &l->links, in_owner) {
            struct handle *h = link->handle;
            if (h->lost || follows(h, lease) || keeps_up_with(h->inode, lease))
                continue;
            h->lost = true;
            handle_changed(h);
            poll_wake(h);
            loss_log_lock(bytes_str(h->inode->path), lease->token, l->process.pid,
                          loss_cause(LOSS_RENAMED));
        }
    }
}

void lease_renamed(struct fs *fs, uint64_t token, struct bytes to, uint64_t index, bool event)
{
    struct lease *h = leases_find(&fs->leases, token);
    char *path = xmalloc(to.size + 1);
    memcpy(path, to.data, to.size);
    path[to.size] = '\0';
    char *old = h != NULL ? xstrdup(h->at->path) : NULL;
    if (h == NULL || leases_moved(h, path, index, event)) {
        lease_move_inode(fs, inode_of_lease(&fs->inodes, token), path);
        if (h != NULL) {
            lose_locks_of_name(h);
            LOG_DEBUG("renamed", "path=%s to=%s token=%" PRIu64, log_quote(bytes_str(old)),
                      log_quote(bytes_str(path)), token);
        }
    }
    free(old);
    free(path);
}
