#include "fs/flock/lease_rename.h"

#include "fs/flock/lock_owner.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"

#include <inttypes.h>
#include <stdlib.h>

void lease_renamed(struct fs *fs, uint64_t token, struct bytes to, uint64_t index, bool event)
{
    struct lease *h = leases_find(&fs->leases, token);
    struct inode *inode = inode_of_lease(&fs->inodes, token);
    char *path = xmalloc(to.size + 1);
    memcpy(path, to.data, to.size);
    path[to.size] = '\0';
    char *old = h != NULL ? xstrdup(h->at->path) : NULL;
    if (h == NULL || leases_moved(h, path, index, event)) {
        /* The inode of another client's lease may stand for a file at the vacated name by now. */
        if (inode != NULL && (h != NULL || inode->file_id == 0 || inode->is_leased) &&
            !lock_owners_keep_inode(fs, inode, path))
            inode_moved(&fs->inodes, inode, path);
        if (h != NULL)
            LOG_DEBUG("renamed", "path=%s to=%s token=%" PRIu64, log_quote(bytes_str(old)),
                      log_quote(bytes_str(path)), token);
    }
    free(old);
    free(path);
}
