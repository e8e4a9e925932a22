/* FUSE handler for LINK. Linking an ordinary file adds a name to it. Linking a lease, as
 * dot-locking programs do, creates a second lease for the same holder, with its own token and
 * expiry. */
#include "fs/calls/ops/ops.h"

#include "fs/calls/command/lease_acquire.h"
#include "fs/calls/command/lease_renew_release.h"
#include "fs/calls/command/lease_text.h"
#include "fs/calls/command/small_file_change.h"
#include "fs/calls/ops/deferred_call.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/file/caller_check.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/file/permission.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/name_lock.h"
#include "fs/report/attr/attr.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/request_progress.h"
#include "fs/state/inode/lease_kind.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

/* Return the ancestry of the process that acquired the source lease. */
static struct lineage owner_of(const struct lease_change *a)
{
    struct lineage lineage = {0};
    if (a->lease == NULL)
        return a->lineage;
    lineage.origin = a->lease->origin;
    lineage.n = lineage.n_successors = a->lease->n_successors;
    for (unsigned i = 0; i < a->lease->n_successors; i++)
        lineage.ids[i] = a->lease->successors[i];
    return lineage;
}

static void linked(struct lease_change *a)
{
    struct fs *fs = a->request.fs;
    const Hf__Result *result = a->result->result;
    struct lineage owner = owner_of(a);
    struct inode *from = inode_hold(&fs->inodes, a->token, a->path);
    struct inode *inode = inode_hold(&fs->inodes, result->token, a->to);
    struct lease *l = leases_add(&fs->leases, a->to, result->token, a->request.caller.uid, &owner,
                                 result->ttl_ms, a->result->deadline_boot_ns);
    lease_set_lock_delay(l, a->lease != NULL ? a->lease->lock_delay_ms : 0);
    lease_job_renewed(l, a->request.caller.uid, (uint32_t)a->request.caller.pid);
    /* The source of an earlier mount may have been pinned. */
    enum name_kind source = a->lease != NULL ? lease_kind(a->lease) : NAME_PINNED;
    if (name_kind_after(fs->options, source, CALL_LINK, a->to) == NAME_LOCK_FILE) {
        lease_text_share(a->lease);
        lease_text_make_lock_file(l);
    }
    leases_end_earlier(l);
    inode_link(inode, from);
    inode_found(&fs->inodes, inode, inode_get(&fs->inodes, a->context), a->to);
    bind_inode_to_file(fs, inode, from->file_id);
    referent_set_leased(inode, true);
    l->file_id = a->lease != NULL ? a->lease->file_id : a->token;
    /* Invalidate the source's cached link count before replying. */
    fs_notify_attr_changed(fs, from->number);
    LOG_DEBUG("linked", "path=%s to=%s token=%" PRIu64, log_quote(bytes_str(a->path)),
              log_quote(bytes_str(a->to)), result->token);
    inode_entries_changed(&fs->inodes, a->context);
    if (attr_reply_entry(fuse_request_take(&a->request), inode, 0))
        fuse_request_set_grant(&a->request, (struct reply_grant){.lease = result->token});
    else
        cluster_release(fs, a->to, result->token);
    inode_unref(&fs->inodes, from);
    inode_unref(&fs->inodes, inode);
    lease_unref(l);
}

/* Return true if the source was another owner's lease, which has ended and left a file. */
static bool has_outlived_other_lease(const struct lease_change *a)
{
    struct fs *fs = a->request.fs;
    const struct lease *l = leases_find(&fs->leases, a->command.only);
    return a->token == 0 && a->shown_file_id != 0 &&
           (l == NULL || !leases_authorised(&fs->leases, l, a->request.caller.uid, &a->lineage));
}

static void on_linked(struct lease_change *a, int error)
{
    /* The name has not disappeared, so the call gets the result that was valid at its lookup. */
    if (error == ENOENT && has_outlived_other_lease(a))
        fuse_request_reply_errno(&a->request, EPERM);
    if (error != 0)
        return; /* lease_change_done() sends the error. */
    /* Release a grant that arrives after its own deadline, or after the caller has stopped waiting.
     */
    if (!fuse_request_waiting(&a->request) ||
        a->result->deadline_boot_ns <= clock_boot_ns(clock_system())) {
        cluster_release(a->request.fs, a->to, a->result->result->token);
        fuse_request_reply_errno(&a->request, ETIMEDOUT);
        return;
    }
    target_correct_path(&a->to, a->result->result);
    linked(a);
}

/* ---- Ordinary files ----------------------------------------------------------------------- */

static void on_file_linked(struct file_change *c, int error)
{
    struct fs *fs = c->request.fs;
    if (c->code == LOCK_LIMIT && c->inode->n_links >= LOCK_FILE_LINKS_MAX)
        fuse_request_reply_errno(&c->request, EMLINK);
    if (c->code == LOCK_DELAYED)
        fuse_request_reply_errno(&c->request, EEXIST);
    if (error != 0)
        return;
    if (!inode_outdates(c->inode, c->index)) {
        bind_inode_to_file(fs, c->inode, c->file_id);
        inode_set_links(c->inode, c->inode->n_links + 1);
    }
    if (c->target.file_id == 0)
        name_lock_bind(fs, &c->target, c->file_id, c->index);
    name_lock_bind_new_name(fs, &c->to, c->file_id, c->index);
    inode_entries_changed(&fs->inodes, c->context);
    (void)attr_reply_entry(fuse_request_take(&c->request), c->inode, 0);
}

static void
link_file(fuse_req_t req, struct inode *inode, const struct target *to, fuse_ino_t parent)
{
    Hf__Command command = HF__COMMAND__INIT;
    struct target from = target_of_inode(inode);
    struct file_change *c = file_change_new(req, &from, inode, NULL, on_file_linked);
    c->to = target_copy(to);
    c->context = parent;
    command.op = LOCK_OP_LINK;
    command.flags = LOCK_F_FILE | LOCK_F_MAKE;
    struct ownership o = name_access_creator(req, inode);
    command.uid = o.uid;
    command.gid = o.gid;
    command.perm = o.perm;
    file_change_require(c, NEEDS_READ | NEEDS_WRITE, &command);
    file_change_send(c, &command);
}

/* Return true if the inode is a lease that is still held, as far as this mount knows. The check is
 * needed because a lease that has content is also stored as a file. */
static bool is_leased(const struct fs *fs, const struct inode *i)
{
    const struct lease *h = i->kind == INODE_HOLD ? leases_find(&fs->leases, i->id) : NULL;
    return i->kind == INODE_HOLD && (h != NULL ? !h->left : inode_is_lease(i));
}

void ops_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t new_parent, const char *new_name)
{
    struct fs *fs = fuse_request_fs(req);
    struct inode *inode = inode_get(&fs->inodes, ino);
    struct written_command command = {.verb = COMMAND_LINK};
    char *path = NULL;
    if ((inode != NULL && tree_lock_is_at(inode->path)) ||
        strcmp(new_name, LOCK_COMPONENT_RESERVED) == 0) {
        (void)fs_reply_err(req, EPERM); /* A tree lock cannot have a second name. */
        return;
    }
    struct inode *directory;
    int r =
        inode == NULL ? -ESTALE : inode_child(&fs->inodes, new_parent, new_name, &directory, &path);
    if (r < 0) {
        (void)fs_reply_err(req, -r);
        return;
    }
    struct lease *lease = inode_is_lease(inode) ? leases_find(&fs->leases, inode->id) : NULL;
    struct deferred_call call = {
        .op = DEFERRED_LINK, .ino = ino, .new_parent = new_parent, .new_name = new_name};
    if (lease != NULL && permission_for_lease(req, lease) &&
        deferred_call_start(req, lease, &call)) {
        free(path);
        return;
    }
    struct target from = target_of_inode(inode), to = target_of_name(directory, path);
    command.to = path;
    command.to_parent_id = to.parent_id;
    command.only = inode->id;
    command.kind = inode->type == S_IFLNK ? LOCK_KIND_SYMLINK : LOCK_KIND_EXCL;
    if (!name_access_may_change(req, inode))
        (void)fs_reply_err(req, EPERM);
    else if (inode->type != S_IFDIR && !is_leased(fs, inode))
        link_file(req, inode, &to, new_parent);
    else if (inode->kind != INODE_HOLD || inode->n_links >= LOCK_LINKS_MAX)
        (void)fs_reply_err(req, inode->kind != INODE_HOLD ? EPERM : EMLINK);
    else if (!lease_acquire_admits(fs, fuse_req_ctx(req)->uid))
        (void)fs_reply_err(req, ENOSPC);
    else if (!caller_refuse(req))
        lease_change_start(req, &from, NULL, &command, new_parent, on_linked);
    free(path);
}
