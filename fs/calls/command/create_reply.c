#include "fs/calls/command/create_reply.h"

#include "fs/locks/file/name_access.h"
#include "fs/report/attr/attr.h"
#include "fs/report/loss/job_signal.h"
#include "fs/state/fuse/reply.h"

#include <fcntl.h>

bool create_reply(fuse_req_t req, struct handle *h, struct fuse_file_info fi, double timeout_s)
{
    struct fs *fs = h->fs;
    struct fuse_entry_param entry = {.ino = h->inode->number, .attr_timeout = timeout_s};
    handle_set_user(h, fuse_req_ctx(req)->uid);
    name_access_create(req, h);
    name_access_admit(req, h->inode);
    job_signal_on_open(h, (uint32_t)fuse_req_ctx(req)->pid);
    h->is_writable = (fi.flags & O_ACCMODE) != O_RDONLY;
    handle_changed(h);
    attr_inode(h->inode, &entry.attr);
    fi.fh = h->number;
    fi.direct_io = 1;
    inode_looked_up(h->inode);
    if (fs_reply_create(req, &entry, &fi) == 0)
        return true;
    handle_unref(fs, h); /* No RELEASE follows a failed CREATE. */
    inode_forget(&fs->inodes, entry.ino, 1);
    return false;
}
