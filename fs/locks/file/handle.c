#include "fs/locks/file/handle.h"

#include "fs/state/fuse/reply.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

struct handle *handle_new(struct fs *fs, uint64_t number, struct inode *inode, struct lease *l)
{
    struct handle *h = handle_find(fs, number);
    if (h != NULL)
        return h;
    h = xcalloc(1, sizeof *h);
    h->number = number;
    h->n_refs = 1;
    h->fs = fs;
    h->inode = inode;
    h->referent = (struct referent_state){REFERENT_NAME, SCOPE_FILE_OR_NAME};
    h->opened_ino = inode_st_ino(inode);
    h->ownership = inode_ownership(inode);
    inode_ref(inode);
    inode->n_open++;
    LIST_INSERT_HEAD(&inode->handles, h, in_inode);
    h->lease = l;
    if (l != NULL) {
        lease_ref(l);
        l->handle_number = number;
        lease_file_opened(l);
    }
    LIST_INSERT_HEAD(&fs->files->handles, h, link);
    HASH_ADD(hh, fs->files->handles_by_number, number, sizeof h->number, h);
    saved_begin(&fs->saved, &h->saved, &handle_saved_type, 0);
    referent_apply(h, ON_BIND);
    return h;
}

struct handle *handle_find(const struct fs *fs, uint64_t number)
{
    struct handle *h;
    HASH_FIND(hh, fs->files->handles_by_number, &number, sizeof number, h);
    return h;
}

struct handle *handle_of(fuse_req_t req, const struct fuse_file_info *fi)
{
    struct handle *h = handle_find(fuse_req_userdata(req), fi->fh);
    if (h == NULL)
        (void)fs_reply_err(req, ESTALE); /* Fails only after unmount. */
    return h;
}

void handle_ref(struct handle *h)
{
    assert(h->n_refs > 0);
    h->n_refs++;
}

void handle_unref(struct fs *fs, struct handle *h)
{
    assert(h->n_refs > 0);
    if (--h->n_refs > 0)
        return;
    assert(h->poller == NULL); /* Only the kernel's RELEASE ends a file that can be polled. */
    if (!h->closed)
        handle_closed(h);
    LIST_REMOVE(h, link);
    HASH_DELETE(hh, fs->files->handles_by_number, h);
    inode_unref(&fs->inodes, h->inode);
    if (h->lease != NULL) {
        lease_file_closed(h->lease);
        lease_unref(h->lease);
    }
    buf_deinit(&h->report);
    user_charge_end(&h->charge);
    open_line_deinit(&h->line);
    buf_deinit(&h->credentials);
    free(h->heirs.ids);
    free(h);
}

void handle_drop_snapshot(struct handle *h)
{
    if (h->snapshot == NULL)
        return;
    report_snapshot_detach(&h->snapshot);
    inode_changed(h->inode); /* The last reader frees the text. */
    handle_changed(h);
}

bool handles_drop_snapshots(struct fs *fs, const struct inode *inode)
{
    struct handle *h = LIST_FIRST(&inode->handles);
    while (h != NULL && !h->is_writable)
        h = LIST_NEXT(h, in_inode);
    if (h == NULL || tree_lock_is_at(inode->path))
        return false;
    if (inode->snapshot.n_readers > 0 && !fs->closed)
        fs_notify_attr_changed(fs, inode->number);
    LIST_FOREACH(h, &inode->handles, in_inode)
        handle_drop_snapshot(h);
    return true;
}

void handle_end_conversion(struct handle *h, bool is_lost)
{
    if (is_lost && referent_is(h, REFERENT_CONVERTING)) {
        h->lost = true;
        if (h->lease != NULL)
            lease_report(h->lease, loss_cause(LOSS_UNCONFIRMED));
    }
    referent_apply(h, ON_REFUSE);
}

void handle_closed(struct handle *h)
{
    h->closed = true;
    handle_drop_snapshot(h);
    open_trace_remove(&h->fs->jobs.traces, h->number);
    h->inode->n_open--;
    LIST_REMOVE(h, in_inode);
    saved_end(&h->fs->saved, &h->saved);
}

void handle_discard_line(struct handle *h)
{
    if (h->line.text.size == 0)
        return;
    h->line.text.size = 0;
    h->line.state = LINE_ENDED;
    handle_changed(h);
}

struct file_identity handle_identity(const struct handle *h)
{
    uint64_t device = h->fs->mount_state.device;
    if (handle_is_wait(h))
        return (struct file_identity){device, {h->opened_ino, h->opened_ino, h->opened_ino}};
    return (struct file_identity){
        device, {inode_st_ino(h->inode), h->opened_ino, inode_public_number(h->inode->number)}};
}
