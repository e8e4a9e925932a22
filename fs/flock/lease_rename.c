#include "fs/flock/lease_rename.h"

#include "fs/flock/lock_owner.h"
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

void lease_renamed(struct fs *fs, uint64_t token, struct bytes to, uint64_t index, bool event)
{
    struct lease *h = leases_find(&fs->leases, token);
    char *path = xmalloc(to.size + 1);
    memcpy(path, to.data, to.size);
    path[to.size] = '\0';
    char *old = h != NULL ? xstrdup(h->at->path) : NULL;
    if (h == NULL || leases_moved(h, path, index, event)) {
        lease_move_inode(fs, inode_of_lease(&fs->inodes, token), path);
        if (h != NULL)
            LOG_DEBUG("renamed", "path=%s to=%s token=%" PRIu64, log_quote(bytes_str(old)),
                      log_quote(bytes_str(path)), token);
    }
    free(old);
    free(path);
}
