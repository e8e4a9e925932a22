#include "fs/calls/command/lease_text.h"

#include "fs/calls/command/small_file_change.h"
#include "fs/calls/command/write_draft.h"
#include "fs/host/sys/open_files.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/inode/lease_kind.h"
#include "fs/state/lease/auto_renew.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"

#include <errno.h>
#include <stdlib.h>

/* A command in flight that writes a lease's file. */
struct text_change {
    struct lease *lease; /* Holds a reference. */
    bool leaves;         /* The command turns the lease into a small file. */
    bool starts_storing; /* The command has set lease.stores_text, which a failure undoes. */
    lease_text_cb cb;
    void *arg;
};

void lease_text_make_lock_file(struct lease *lease)
{
    lease_text_share(lease);
    auto_renew_lock_file(lease);
}

void lease_text_share(struct lease *lease)
{
    lease->stores_text |= lease->use == LEASE_UNPINNED;
    draft_drop(lease);
}

bool lease_text_is_possible(const struct lease *lease)
{
    return lease != nullptr && lease->state == LEASE_LIVE && lease->use == LEASE_UNPINNED &&
           (lease->stores_text || lease->draft_state != DRAFT_NONE) &&
           !tree_lock_is_at(lease->at->path);
}

bool lease_text_is_pending(const struct lease *lease)
{
    return lease_text_is_possible(lease) && draft_is_changed(lease);
}

static void finish_leaving(struct file_change *c, struct lease *lease, int error)
{
    if (error != 0) {
        leases_not_released(lease);
        if (c->code == LOCK_EXISTS)
            leases_pin(lease);
        return;
    }
    LOG_INFO("a lease has become a file: its text is too long for a note", "path=%s pid=%d",
             log_quote(bytes_str(c->target.path)), c->request.caller.pid);
    leases_left(lease);
    bind_inode_to_file(c->request.fs, c->inode, c->file_id);
    referent_set_leased(c->inode, false);
}

static void on_changed(struct file_change *c, int error)
{
    struct text_change *t = (struct text_change *)(uintptr_t)c->context;
    struct lease *lease = t->lease;
    /* The kernel serializes writes, but a note can finish while a lock request stores the draft. */
    bool has_draft =
        c->handle != nullptr || bytes_equal(buf_bytes(&lease->draft), buf_bytes(&c->text));
    if (error == 0 && has_draft)
        draft_drop(lease);
    /* A stored draft changes the size without a write that the kernel would notice. */
    if (error == 0 && c->handle == nullptr)
        fs_notify_attr_changed(c->request.fs, c->inode->number);
    if (error != 0 && t->starts_storing) {
        lease->stores_text = false;
        lease_changed(lease);
    }
    if (t->leaves)
        finish_leaving(c, lease, error);
    if (c->code == LOCK_EXISTS) /* Another client has pinned the lease, so the text is a note. */
        error = EFBIG;
    else if (c->code == LOCK_NOT_FOUND)
        error = ESTALE;
    if (t->cb != nullptr)
        t->cb(&c->request, error, t->arg);
    fuse_request_reply_errno(&c->request, error);
    lease_unref(lease);
    free(t);
}

static struct file_change *
change_new(fuse_req_t req, struct inode *inode, struct handle *h, struct text_change t)
{
    struct target target = target_of_inode(inode);
    struct file_change *c = file_change_new(req, &target, inode, h, on_changed);
    lease_ref(t.lease);
    c->context = (uintptr_t)xmemdup(&t, sizeof t);
    buf_add(&c->text, t.lease->draft.data, t.lease->draft.size);
    return c;
}

/* Send a change after which the lease stays.  Text that arrives meanwhile already goes to the
 * file. */
static void change_send(struct file_change *c, Hf__Command *command)
{
    struct text_change *t = (struct text_change *)(uintptr_t)c->context;
    t->starts_storing = !t->lease->stores_text;
    t->lease->stores_text = true;
    lease_changed(t->lease);
    file_change_send(c, command);
}

void lease_text_write(fuse_req_t req,
                      struct handle *h,
                      struct lease *lease,
                      struct bytes data,
                      int64_t offset,
                      lease_text_cb cb,
                      void *arg)
{
    struct file_change *c =
        change_new(req, h->inode, h, (struct text_change){.lease = lease, .cb = cb, .arg = arg});
    Hf__Command command = HF__COMMAND__INIT;
    uint64_t at = offset >= 0 ? (uint64_t)offset : lease->draft.size;
    bool fits = lease->draft_state != DRAFT_TOO_LONG && at + data.size <= LOCK_FILE_BYTES_MAX;
    int error = fits ? file_change_fence(c, &command) : EFBIG;
    if (error != 0) {
        file_change_end(c, error);
        return;
    }
    file_change_fill(c, &command);
    if (lease->draft_state != DRAFT_NONE) {
        draft_overwrite(&c->text, data, at);
        command.flags |= LOCK_F_CUT;
    } else {
        buf_add(&c->text, data.data, data.size);
        command.flags |= offset < 0 ? LOCK_F_APPEND : 0;
        command.start = at;
    }
    /* Only a lock file gets short text here. */
    if (!lease_becomes_file(h->fs->options, lease, CALL_LONG_WRITE)) {
        change_send(c, &command);
        return;
    }
    ((struct text_change *)(uintptr_t)c->context)->leaves = true;
    leases_leaving(lease);
    command.token = lease->token;
    command.flags |= LOCK_F_LEAVE | LOCK_F_ANYWHERE | LOCK_F_UNPINNED;
    file_change_send(c, &command);
}

/* The command has no credentials, because each write to the draft has been authorized, and a lock
 * file often has the mode 0444. */
static void store_draft(fuse_req_t req, struct text_change t, bool is_flush)
{
    struct fs *fs = fuse_request_fs(req);
    struct inode *inode = inode_hold(&fs->inodes, t.lease->token, t.lease->at->path);
    struct file_change *c = change_new(req, inode, nullptr, t);
    Hf__Command command = HF__COMMAND__INIT;
    inode_unref(&fs->inodes, inode);
    c->request.is_flush = is_flush;
    if (t.lease->draft_state == DRAFT_TOO_LONG || !lease_check(t.lease)) {
        file_change_end(c, t.lease->state == LEASE_LIVE ? EFBIG : file_change_lost_errno(fs));
        return;
    }
    c->target.file_id = 0; /* The token identifies the lease. */
    command.op = LOCK_OP_WRITE;
    command.flags = LOCK_F_CUT | LOCK_F_ANYWHERE;
    command.token = command.held_token = t.lease->token;
    command.uid = command.gid = command.perm = UINT32_MAX;
    command.mtime_ns = is_flush ? 0 : inode->time_ns; /* rsync sets the time before its rename. */
    change_send(c, &command);
}

void lease_text_store(fuse_req_t req, struct lease *lease, lease_text_cb cb, void *arg)
{
    store_draft(req, (struct text_change){.lease = lease, .cb = cb, .arg = arg}, false);
}

bool lease_text_flush(fuse_req_t req, const struct handle *h)
{
    if (!h->is_writable || !inode_is_lease(h->inode))
        return false;
    struct lease *lease = leases_find(&h->fs->leases, h->inode->id);
    /* For `echo renew >FILE`, a shell closes a duplicate of the descriptor before it writes. */
    if (!lease_text_is_pending(lease) || !lease->stores_text ||
        open_files_has((uint32_t)fuse_req_ctx(req)->pid, h->inode->path))
        return false;
    store_draft(req, (struct text_change){.lease = lease}, true);
    return true;
}
