/* FUSE handlers for READ and WRITE. */
#include "fs/flock/request.h"

#include "fs/compat/core/features.h"
#include "fs/core/cluster_rpc.h"
#include "fs/core/reply.h"
#include "fs/file/name_access.h"
#include "fs/file/tree_lock.h"
#include "fs/flock/name_lock.h"
#include "fs/ops/lease_renew_release.h"
#include "fs/ops/ops.h"
#include "fs/ops/small_file_change.h"
#include "fs/ops/small_file_ops.h"
#include "fs/view/attr.h"
#include "fs/view/lock_report.h"
#include "fs/watch/poller.h"
#include "raftstore/base/protocol.h"
#include "raftstore/client/resume.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

struct text_read {
    struct fuse_request request;
    off_t off;
    struct handle *handle; /* Holds a reference: the file can close after an interrupt. */
    size_t size;
    uint64_t file_id; /* The inode's file when the query was sent. */
};

static void reply_slice(fuse_req_t req, const struct buf *report, size_t size, off_t off)
{
    size_t start = off < 0 || (uint64_t)off > report->size ? report->size : (size_t)off;
    size_t rest = report->size - start;
    const char *data = rest > 0 ? (const char *)report->data + start : NULL;
    (void)fs_reply_buf(req, data, rest < size ? rest : size);
}

/* Return true if reads and writes always access the file's content, even while it is locked. */
static bool is_plain(const struct handle *h)
{
    return h->fs->options->files && !tree_lock_is_at(h->inode->path);
}

/* Append the text that a read returns: the status report of a held lock, or the file's content if
 * the lock is free or the mount uses `-o files`. */
static void add_text(const struct handle *h, const Hf__Node *node, struct buf *out)
{
    if (!is_plain(h) && attr_hold(h->fs, node) != NULL)
        lock_report_add(node, out);
    else if (node->file != NULL)
        buf_add(out, node->file->text.data, node->file->text.len);
}

/* Return true if the inode's file has been removed. An older cluster (below feature level 4) looks
 * files up by path, so `node` may describe another file that has replaced it. */
static bool is_unreachable(const struct inode *inode, const Hf__Node *node)
{
    return inode->file_id != 0 && (node->file == NULL || node->file->id != inode->file_id);
}

/* Update the inode from the response to a read. */
static void note_read(const struct handle *h, const Hf__QueryReply *reply)
{
    const Hf__File *file = reply->nodes[0]->file;
    struct inode *inode = h->inode;
    if (file == NULL || h->is_unlinked)
        return;
    if (inode->kind == INODE_FREE && file->hold_token == 0 &&
        !inode_outdates(inode, reply->index) && !flock_may_have_left(h->fs, inode, reply->nodes[0]))
        bind_inode_to_file(h->fs, inode, file->id);
    if (file->hold_token == 0 && !attr_has_hold(reply->nodes[0], inode->id))
        name_lock_bind_ended_lease(h->fs, inode, file->id, reply->index);
    inode->report_was_read = !is_plain(h) && file->size > 0 && lock_owners_on_inode(h->fs, inode);
}

static void query_text(fuse_req_t req, struct handle *handle, size_t size, off_t off);

static void on_read(void *arg, const struct client_reply *reply)
{
    struct text_read *r = arg;
    struct handle *handle = r->handle;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    /* If the inode was bound during the query, as by a rename, the name may no longer find it. */
    if (node != NULL && r->file_id == 0 && is_unreachable(handle->inode, node) &&
        fuse_request_waiting(&r->request))
        query_text(fuse_request_hand_over(&r->request), handle, r->size, r->off);
    fuse_req_t request = fuse_request_take(&r->request);
    if (request != NULL && node == NULL) {
        (void)fs_reply_err(request, error);
    } else if (request != NULL && (handle_lost(handle) || is_unreachable(handle->inode, node))) {
        /* The lock was lost or the file was removed during the query. */
        (void)fs_reply_err(request, ESTALE);
    } else if (request != NULL && !name_access_may_read(handle, node)) {
        (void)fs_reply_err(request, EACCES);
    } else if (request != NULL) {
        note_read(handle, reply->query);
        name_access_granted(handle, NEEDS_READ);
        handle->report.size = 0;
        add_text(handle, node, &handle->report);
        poll_on_slice(handle, r->size, r->off);
        handle->has_report = true;
        handle_changed(handle);
        poll_on_read(handle, node, reply->query->index);
        reply_slice(request, &handle->report, r->size, r->off);
    }
    handle_unref(r->request.fs, handle);
    free(r);
}

static void query_text(fuse_req_t req, struct handle *handle, size_t size, off_t off)
{
    struct text_read *r = xcalloc(1, sizeof *r);
    r->handle = handle;
    handle_ref(handle);
    r->size = size;
    r->off = off;
    r->file_id = handle->inode->file_id;
    fuse_request_init(&r->request, req, NULL);
    struct target target = target_of_inode(handle->inode);
    int error = cluster_show_text(&r->request, &target, on_read, r);
    if (error != 0) {
        fuse_request_reply_errno(&r->request, error);
        handle_unref(r->request.fs, handle);
        free(r);
    }
}

/* Handle READ. A lock's status report is fetched at offset 0, and later offsets are served from
 * that copy, so a reader with a small buffer sees a consistent state. If the inode stands only for
 * a name and not for a stored file, the report shows the current holder of that name. */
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
    if (handle->snapshot != NULL && report_snapshot_serves(fi)) {
        reply_slice(req, &handle->snapshot->text, size, off);
        return;
    }
    if (off != 0 && handle->has_report && !is_plain(handle)) {
        poll_on_slice(handle, size, off);
        reply_slice(req, &handle->report, size, off);
        return;
    }
    query_text(req, handle, size, off);
}

static void on_written(struct lease_change *a, int error)
{
    fuse_req_t request = error == 0 ? fuse_request_take(&a->request) : NULL;
    if (request != NULL)
        (void)fs_reply_write(request, a->context);
}

/* Handle WRITE. With `-o files`, the data is file content. Otherwise each write is parsed on its
 * own, regardless of its offset: it is a command (renew, keep, release), a note on a lease, or file
 * content. */
void ops_write(fuse_req_t req,
               fuse_ino_t ino,
               const char *data,
               size_t size,
               off_t off,
               struct fuse_file_info *fi)
{
    struct handle *handle = handle_of(req, fi);
    struct written_command command;
    struct fs *fs = fuse_request_fs(req);
    bool is_append = (fi->flags & O_APPEND) != 0;
    (void)ino;
    if (handle == NULL)
        return;
    if (handle->is_unlinked) {
        (void)fs_reply_err(req, file_change_lost_errno(fs));
        return;
    }
    /* A note that the previous daemon has sent must not be repeated as the contents of a file. */
    bool was_note = !cluster_lacks_files(fs) &&
                    client_claimable_of_call(fs->client, fs->current.unique, LOCK_OP_NOTE) != 0;
    if (is_plain(handle) && !cluster_lacks_files(fs) && !was_note) {
        small_file_ops_write(req, handle, bytes_of(data, size), off, is_append);
        return;
    }
    int r = command_parse(bytes_of(data, size), &command);
    if (r < 0 || command.verb != COMMAND_NOTE) {
        handle->is_new = false; /* `echo renew >LOCK` must not store an empty file on close. */
        handle_changed(handle);
    }
    struct target target = target_of_inode(handle->inode);
    const struct lease *lease =
        handle_lease(handle) != NULL ? handle->lease : target_lease(fs, &target);
    bool leased = lease != NULL;
    /* A descriptor of one lease reaches a later lease of the name only with that lease's token. */
    bool is_replaced = leased && inode_is_lease(handle->inode) &&
                       lease->token != handle->inode->id && (r < 0 || command.token == 0);
    bool is_text = r == -EFBIG || (r == 0 && command.verb == COMMAND_NOTE);
    if (handle->lost || is_replaced || (was_note && !leased) ||
        ((r < 0 || is_text) && handle_lost(handle)))
        (void)fs_reply_err(req, file_change_lost_errno(fs));
    else if (is_text && !leased && fs_has_files_at(fs, handle->inode->path))
        small_file_ops_write(req, handle, bytes_of(data, size), off, is_append);
    else if (r < 0)
        (void)fs_reply_err(req, -r);
    else
        lease_change_start(req, &target, handle, &command, size, on_written);
}
