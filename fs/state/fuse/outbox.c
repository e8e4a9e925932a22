#include "fs/state/fuse/outbox.h"

#include "fs/state/core/fs.h"
#include "fs/state/fuse/request_progress.h"
#include "raftstore/base/memory.h"

#include <errno.h>
#include <linux/fuse.h>

int outbox_add(struct fs *fs, const struct iovec *parts, int n)
{
    struct outbox *o = &fs->fuse.outbox;
    const struct fuse_out_header *head = parts[0].iov_base;
    if (head->unique == o->unanswered)
        o->unanswered = 0;
    if (!o->is_open)
        return -ENOTCONN;
    ARRAY_RESERVE(o->replies, o->n_replies, o->n_replies_alloc);
    struct queued_reply *r = &o->replies[o->n_replies++];
    *r = (struct queued_reply){.unique = head->unique, .offset = o->bytes.size};
    for (int i = 0; i < n; i++)
        buf_add(&o->bytes, parts[i].iov_base, parts[i].iov_len);
    r->size = o->bytes.size - r->offset;
    request_progress_end(fs, r->unique);
    return 0;
}

struct queued_reply *outbox_find(const struct outbox *o, uint64_t unique)
{
    for (size_t i = o->n_replies; i-- > 0;) { /* Most callers seek the last one. */
        if (o->replies[i].unique == unique)
            return &o->replies[i];
    }
    return NULL;
}
