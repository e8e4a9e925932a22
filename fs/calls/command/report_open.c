#include "fs/calls/command/report_open.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/report/attr/attr.h"
#include "fs/report/attr/lock_report.h"
#include "fs/report/cache/last_lookup.h"
#include "fs/state/fuse/fuse_request.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

/* Return true if the caller or an ancestor has one of the holds.  Unlike the mount's own index, the
 * response also shows a lock that was taken on the name through a descriptor of a removed file. */
static bool caller_has_hold(const struct fuse_request *r, const Hf__Node *node)
{
    for (size_t i = 0; i < node->n_holds; i++) {
        const struct lock_owner *l =
            lock_owner_find_holder(r->fs, pack_bytes(node->holds[i]->owner));
        struct lineage caller;
        if (l == NULL)
            continue;
        fuse_request_lineage(r, &caller);
        if (lock_owner_authorized(l, r->caller.uid, &caller))
            return true;
    }
    return false;
}

static enum read_role
role_of(const struct fuse_request *r, const struct handle *h, int flags, const Hf__Node *node)
{
    if ((flags & O_ACCMODE) == O_RDONLY && lock_owner_of_handle(h) != NULL)
        return READ_BY_READ_ONLY_HOLDER;
    return handle_caller_holds(h, r) || caller_has_hold(r, node) ? READ_BY_HOLDER : READ_BY_OTHER;
}

bool report_is_read(const struct fuse_request *r,
                    const struct handle *h,
                    int flags,
                    const Hf__Node *node)
{
    /* The role can require a read of /proc, and never matters if others read the contents too. */
    return attr_reads_report(h->fs, h->inode, node, READ_BY_OTHER) &&
           attr_reads_report(h->fs, h->inode, node, role_of(r, h, flags, node));
}

struct snapshot_query {
    struct fuse_request request; /* Must be the first member. */
    struct handle *handle;
    struct fuse_file_info fi;
};

/* Respond to OPEN with success, or with the positive errno @error. */
static void finish(struct snapshot_query *q, int error)
{
    fuse_req_t request = error == 0 ? fuse_request_take(&q->request) : NULL;
    if (request == NULL || fs_reply_open(request, &q->fi) < 0) {
        fuse_request_reply_errno(&q->request, error);
        handle_unref(q->request.fs, q->handle); /* No RELEASE follows a failed OPEN. */
    }
    free(q);
}

static void on_published(void *arg)
{
    finish(arg, 0);
}

static void on_report(void *arg, const struct client_reply *reply)
{
    struct snapshot_query *q = arg;
    struct handle *h = q->handle;
    struct buf text = BUF_INIT;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    if (node == NULL || !fuse_request_waiting(&q->request)) {
        finish(q, error);
        return;
    }
    if (!name_access_may_read(h, node)) {
        /* flock(1) waits with a read-only descriptor, so only its reads fail. */
        bool has_lasting_file = node->file != NULL && node->file->hold_token == 0;
        finish(q, has_lasting_file ? EACCES : 0);
        return;
    }
    if (lock_owners_on_inode(h->fs, h->inode) && handles_drop_snapshots(h->fs, h->inode)) {
        finish(q, 0);
        return;
    }
    if (report_is_read(&q->request, h, q->fi.flags, node))
        lock_report_add(node, &text);
    else if (node->file != NULL) /* The kernel's cached size may still be 0. */
        buf_add(&text, node->file->text.data, node->file->text.len);
    else if (h->seen != 0 && attr_hold(h->fs, node) == NULL)
        buf_add(&text, REPORT_SNAPSHOT_GONE.data, REPORT_SNAPSHOT_GONE.size);
    if (!report_snapshot_fits(&h->inode->snapshot, &h->charge, text.size)) {
        buf_deinit(&text);
        finish(q, ENOMEM);
        return;
    }
    report_snapshot_attach(&h->inode->snapshot, &h->snapshot, buf_bytes(&text));
    report_snapshot_charge(h->snapshot, &h->charge);
    buf_deinit(&text);
    inode_changed(h->inode);
    handle_changed(h);
    report_snapshot_publish(h->snapshot, h->fs, h->inode->number, on_published, q);
}

/* The open has failed with EINTR, so a restarted daemon must not restore the handle. */
static void on_interrupt(struct fuse_request *request)
{
    handle_closed(((struct snapshot_query *)request)->handle);
}

bool snapshot_open(fuse_req_t req, struct handle *handle, const struct fuse_file_info *fi)
{
    const struct inode *inode = handle->inode;
    /* A file that is unlocked or has contents has no status report. It needs a new snapshot only to
     * replace an old one that still has readers. */
    bool has_report = (inode->state != 0 && inode->size == 0) || inode->snapshot.n_readers > 0;
    if ((fi->flags & (O_ACCMODE | O_TRUNC)) != O_RDONLY || !has_report || handle_is_plain(handle))
        return false;
    if (lock_owners_on_inode(handle->fs, inode) && handles_drop_snapshots(handle->fs, inode))
        return false;
    struct snapshot_query *q = xcalloc(1, sizeof *q);
    q->handle = handle;
    q->fi = *fi;
    fuse_request_init(&q->request, req, on_interrupt);
    /* Another descriptor may have a newer snapshot, or may be the one that is being reopened through
     * /proc/PID/fd, which looks up no name. */
    if (inode->n_open > 1 || !last_lookup_show(&q->request, inode->number, SHOW_TEXT, on_report))
        cluster_show(&q->request, target_of_inode(inode), SHOW_TEXT, on_report);
    return true;
}
