#include "fs/program/recovery/reply_replay.h"

#include "fs/locks/file/handle.h"
#include "fs/locks/flock/request.h"

#include <errno.h>

static struct lock_owner *find_locker(const struct fs *fs, uint64_t number)
{
    for (const struct lock_file *f = fs->flock->lock_files; f != NULL; f = f->hh.next) {
        FOREACH_OWNER(l, f) {
            if (l->number == number)
                return l;
        }
    }
    return NULL;
}

/* `l` may be NULL. */
static int error_for(const struct lock_owner *l)
{
    const struct handle *h = l != NULL && l->kind == LOCK_OWNER_FLOCK ? l->handle : NULL;
    return h != NULL && h->has_tried_flock ? EWOULDBLOCK : ETIMEDOUT;
}

int reply_replay_error(struct fs *fs, const struct reply_grant *grant)
{
    const struct lock_owner *l = grant->lock_owner != 0 ? find_locker(fs, grant->lock_owner) : NULL;
    /* The caller has never seen this lock, and the call has had an effect: its descriptor is lost.
     * Only ETIMEDOUT allows for that. */
    if (l != NULL && l->adopted != NULL)
        return lease_check(l->adopted) ? 0 : error_for(l);
    if (grant->lock_owner != 0)
        return l != NULL && !l->lost && client_session_live(fs->client) ? 0 : error_for(l);
    struct lease *h = grant->lease != 0 ? leases_find(&fs->leases, grant->lease) : NULL;
    if (grant->lease == 0 || (h != NULL && (h->left || lease_check(h))))
        return 0;
    return ETIMEDOUT; /* As if the cluster had responded too late. */
}

void reply_replay_undo(struct fs *fs, const struct reply_grant *grant)
{
    struct lock_owner *l = grant->lock_owner != 0 ? find_locker(fs, grant->lock_owner) : NULL;
    /* Mark the loss of the lock as reported to the program, so that the cluster does not keep a
     * lock that no process holds. */
    if (l != NULL)
        (void)lock_owner_check(l);
    if (l != NULL && l->handle != NULL && handle_is_wait(l->handle))
        flock_drop_handle(l->handle);
    if (grant->lease == 0)
        return;
    const struct lease *lease = leases_find(&fs->leases, grant->lease);
    struct handle *h = lease != NULL ? handle_find(fs, lease->handle_number) : NULL;
    if (h != NULL && !h->closed)
        flock_drop_handle(h);
    inode_forget(&fs->inodes, inode_hold_number(grant->lease), 1);
}
