/* FUSE handler for READ. */
#include "fs/locks/flock/request.h"

#include "fs/calls/command/report_open.h"
#include "fs/calls/ops/ops.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/name_lock.h"
#include "fs/report/attr/attr.h"
#include "fs/report/attr/lock_report.h"
#include "fs/report/watch/poller.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/protocol.h"

#include <errno.h>
#include <stdlib.h>

struct text_read {
    struct fuse_request request;
    off_t off;
    struct handle *handle; /* Holds a reference: the file can close after an interrupt. */
    size_t size;
    int flags;        /* Of the descriptor. */
    uint64_t file_id; /* The inode's file when the query was sent. */
};

static void reply_slice(fuse_req_t req, const struct buf *report, size_t size, off_t off)
{
    size_t start = off < 0 || (uint64_t)off > report->size ? report->size : (size_t)off;
    size_t rest = report->size - start;
    const char *data = rest > 0 ? (const char *)report->data + start : NULL;
    (void)fs_reply_buf(req, data, rest < size ? rest : size);
}

/* Return true if `node` does not show the inode's file, because that file has been removed or the
 * query has addressed its former name. */
static bool is_unreachable(const struct inode *inode, const Hf__Node *node)
{
    return inode->file_id != 0 && (node->file == NULL || node->file->id != inode->file_id);
}

/* Update the inode from the response to a read. */
static void note_read(const struct handle *h, const Hf__QueryReply *reply)
{
    const Hf__File *file = reply->nodes[0]->file;
    struct inode *inode = h->inode;
    if (file == NULL || referent_is_removed(h))
        return;
    if (inode->kind == INODE_FREE && file->hold_token == 0 &&
        !inode_outdates(inode, reply->index) && !flock_may_have_left(h->fs, inode, reply->nodes[0]))
        bind_inode_to_file(h->fs, inode, file->id);
    if (file->hold_token == 0 && !attr_has_hold(reply->nodes[0], inode->id))
        name_lock_bind_ended_lease(h->fs, inode, file->id, reply->index);
}

/* Return true if the caller opened a lease, or another held lock read-only, and nothing remains to read.  A caller
 * that has read or polled before is watching the name, and takes an empty text for a release. */
static bool has_missed_report(const struct handle *h, const Hf__Node *node)
{
    bool was_held_at_open = h->seen != 0 && (!h->is_writable || h->inode->kind == INODE_HOLD);
    bool was_used = h->has_report || h->was_locked || h->poll_number != 0;
    if (handle_is_plain(h) || !was_held_at_open || was_used)
        return false;
    return attr_hold(h->fs, node) == NULL && node->file == NULL;
}

/* Reply with the lock's report, which the handle keeps for later offsets, or with the contents. */
static void reply_text(struct text_read *r, fuse_req_t request, const Hf__QueryReply *reply)
{
    struct handle *handle = r->handle;
    const Hf__Node *node = reply->nodes[0];
    struct buf text = BUF_INIT;
    note_read(handle, reply);
    name_access_granted(handle, NEEDS_READ);
    bool is_report = report_is_read(&r->request, handle, r->flags, node);
    if (is_report)
        lock_report_add(node, &text);
    else if (node->file != NULL)
        buf_add(&text, node->file->text.data, node->file->text.len);
    if (is_report && !user_charge_fits(&handle->charge, text.size)) {
        buf_deinit(&text);
        (void)fs_reply_err(request, ENOMEM);
        return;
    }
    buf_deinit(&handle->report);
    handle->report = text;
    handle->has_contents = !is_report;
    if (is_report)
        r->off -= (off_t)handle->report_start;
    poll_on_slice(handle, r->size, r->off);
    handle->has_report = true;
    handle_changed(handle);
    poll_on_read(handle, node, reply->index);
    reply_slice(request, &handle->report, r->size, r->off);
    if (!is_report)
        buf_deinit(&handle->report);
    user_charge_set(&handle->charge, handle->report.size);
}

static void query_text(fuse_req_t req, struct handle *handle, size_t size, off_t off, int flags);

static void on_read(void *arg, const struct client_reply *reply)
{
    struct text_read *r = arg;
    struct handle *handle = r->handle;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    /* If the inode was bound during the query, as by a rename, the name may no longer find it. */
    if (node != NULL && r->file_id == 0 && is_unreachable(handle->inode, node) &&
        fuse_request_waiting(&r->request))
        query_text(fuse_request_hand_over(&r->request), handle, r->size, r->off, r->flags);
    fuse_req_t request = fuse_request_take(&r->request);
    if (request != NULL && node == NULL) {
        (void)fs_reply_err(request, error);
    } else if (request != NULL && (handle_lost(handle) || is_unreachable(handle->inode, node))) {
        /* The lock was lost or the file was removed during the query. */
        (void)fs_reply_err(request, ESTALE);
    } else if (request != NULL && !name_access_may_read(handle, node)) {
        (void)fs_reply_err(request, EACCES);
    } else if (request != NULL && has_missed_report(handle, node)) {
        (void)fs_reply_err(request, ENOENT);
    } else if (request != NULL) {
        reply_text(r, request, reply->query);
    }
    handle_unref(r->request.fs, handle);
    free(r);
}

static void query_text(fuse_req_t req, struct handle *handle, size_t size, off_t off, int flags)
{
    struct text_read *r = xcalloc(1, sizeof *r);
    r->handle = handle;
    handle_ref(handle);
    r->size = size;
    r->off = off;
    r->flags = flags;
    r->file_id = handle->inode->file_id;
    fuse_request_init(&r->request, req, NULL);
    cluster_show(&r->request, target_of_inode(handle->inode), SHOW_TEXT, on_read);
}

/* Handle READ. A lock's status report is fetched at offset 0, and later offsets are served from
 * that copy, so a reader with a small buffer sees a consistent state.  Contents are always current.
 * If the inode stands only for a name, the report shows the current holder of that name. */
void ops_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off, struct fuse_file_info *fi)
{
    struct handle *handle = handle_of(req, fi);
    (void)ino;
    if (handle == NULL)
        return;
    if (handle_lost(handle)) {
        (void)fs_reply_err(req, ESTALE);
        return;
    }
    /* Every descriptor can read the page cache with sendfile(2), so a private text must not enter it.
     * After EINVAL, programs fall back to read(2). */
    if (report_snapshot_serves(fi) && name_access_has_waiter_only(handle->inode)) {
        (void)fs_reply_err(req, EINVAL);
        return;
    }
    if (handle->snapshot != NULL && report_snapshot_serves(fi)) {
        if (bytes_equal(report_snapshot_text(handle->snapshot), REPORT_SNAPSHOT_GONE))
            (void)fs_reply_err(req, ENOENT);
        else
            reply_slice(req, &handle->snapshot->text, size, off);
        return;
    }
    /* Commands and notes move the file offset, but are not part of the report. */
    if ((uint64_t)off < handle->report_start) {
        handle->report_start = 0;
        handle_changed(handle);
    }
    off_t in_report = off - (off_t)handle->report_start;
    if (in_report != 0 && handle->has_report && !handle->has_contents && !handle_is_plain(handle)) {
        poll_on_slice(handle, size, in_report);
        reply_slice(req, &handle->report, size, in_report);
        return;
    }
    query_text(req, handle, size, off, fi->flags);
}
