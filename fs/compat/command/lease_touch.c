#include "fs/compat/command/lease_touch.h"

#include "fs/command/small_file_change.h"
#include "fs/command/small_file_ops.h"

#include <errno.h>

static void on_touched(struct file_change *c, int error)
{
    if (error != 0) /* The renewal has taken effect. */
        fuse_request_reply_errno(&c->request,
                                 error == ENOENT || error == ESTALE ? ESTALE : ETIMEDOUT);
    else
        small_file_ops_setattr_done(c, 0);
}

void lease_touch_file(fuse_req_t req, struct inode *inode)
{
    Hf__Command command = HF__COMMAND__INIT;
    struct target target = target_of_inode(inode);
    struct file_change *c = file_change_new(req, &target, inode, NULL, on_touched);
    file_change_fill(c, &command);
    command.mtime_ns = inode->time_ns;
    fuse_request_commit(&c->request, NULL); /* The lease has been renewed. */
    file_change_send(c, &command);
}
