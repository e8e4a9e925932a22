#include "fs/calls/command/small_file_change.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/locks/file/handle.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/file/permission.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/name_lock.h"
#include "fs/locks/flock/request.h"
#include "fs/report/attr/attr.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

/* Return the lock of the descriptor through which a change is made, or NULL. */
static struct lock_owner *descriptor_lock(const struct file_change *c)
{
    if (c->handle != NULL)
        return lock_owner_of_handle(c->handle);
    struct lock_owner *l = c->holder;
    return l != NULL && lock_owner_uses_inode(l, c->inode) ? l : NULL;
}

struct file_change *file_change_new(fuse_req_t req,
                                    const struct target *target,
                                    struct inode *inode,
                                    struct handle *handle,
                                    void (*on_done)(struct file_change *c, int error))
{
    struct file_change *c = xcalloc(1, sizeof *c);
    fuse_request_init(&c->request, req, NULL);
    c->target = target_copy(target);
    c->inode = inode;
    c->handle = handle;
    c->on_done = on_done;
    c->is_replayed = c->request.fs->pending_commands != NULL;
    c->index = inode != NULL && !c->is_replayed ? inode->vacant_index : 0;
    if (inode != NULL)
        inode_ref(inode);
    if (handle != NULL)
        handle_ref(handle);
    return c;
}

void file_change_end(struct file_change *c, int error)
{
    struct fs *fs = c->request.fs;
    c->on_done(c, error);
    fuse_request_reply_errno(&c->request, error); /* No effect if on_done() has replied. */
    if (c->holder != NULL)
        lock_owner_unref(c->holder);
    if (c->handle != NULL)
        handle_unref(fs, c->handle);
    if (c->inode != NULL) {
        inode_changed(c->inode); /* on_done() usually modifies the inode. */
        inode_unref(&fs->inodes, c->inode);
    }
    buf_deinit(&c->text);
    buf_deinit(&c->credentials);
    target_free(&c->target);
    target_free(&c->to);
    free(c);
}

/* Return true if the change has failed because the lock that protects it is lost. */
static bool has_failed_fence(const struct file_change *c, int error)
{
    if (c->code == LOCK_BROKEN && (c->request.is_fenced || c->file_id != 0))
        return true;
    return error == EAGAIN && c->holder != NULL && !c->unlocks && !lock_owner_check(c->holder);
}

static void on_response(void *arg, const struct client_result *r)
{
    struct file_change *c = arg;
    int error = errno_of_status(r->status);
    if (error == 0) {
        c->code = r->result->code;
        if (!r->result->repeated_ && !c->is_replayed)
            c->index = r->result->index;
        c->file_id = r->result->file_id != 0 ? r->result->file_id : r->result->token;
        error = errno_of_code(ERRNO_FILE, c->code);
    }
    if (c->code == LOCK_NOT_OWNER && c->handle != NULL)
        error = EACCES; /* The opener has no access to the file that has taken the name. */
    /* The kernel retries a call after ESTALE, so the fence must also refuse the retry. */
    if (has_failed_fence(c, error))
        error = ESTALE;
    file_change_end(c, error);
}

/* Return the lease under which the change is made, or NULL.  The kernel does not say which
 * descriptor fchmod(2) or futimens(2) uses, so the caller's own lease counts. */
static struct lease *lease_of_change(const struct file_change *c)
{
    const struct inode *i = c->inode;
    if (c->handle != NULL)
        return handle_lease(c->handle);
    struct lease *lease = i->kind == INODE_HOLD ? leases_find(&c->request.fs->leases, i->id) : NULL;
    bool applies = lease != NULL && !lease->left && (lease->state == LEASE_LIVE || lease->lost);
    return applies && permission_for_lease(c->request.req, lease) ? lease : NULL;
}

int file_change_fence(struct file_change *c, Hf__Command *command)
{
    struct fs *fs = c->request.fs;
    struct lock_owner *l = lock_owner_of_change(&c->request, c->inode, c->handle);
    struct lease *lease = l == NULL ? lease_of_change(c) : NULL;
    if (c->handle != NULL && handle_lost(c->handle))
        return file_change_lost_errno(fs);
    if ((l != NULL && !lock_owner_check(l)) || (lease != NULL && !lease_check(lease)))
        return file_change_lost_errno(fs);
    /* A change that is concurrent with an unlock counts as coming after it.  An unlink keeps the
     * lock if the file has another name, and otherwise the change must fail. */
    if (l != NULL &&
        (flock_keeps_range(l) || (l->covered_by != NULL ? l->covered_by : l)->n_unlinks > 0)) {
        c->holder = l;
        c->request.is_fenced = c->handle != NULL;
        lock_owner_ref(l);
    }
    if (c->holder != NULL)
        command->held_by = pack_binary(bytes_str(c->holder->text));
    if (lease != NULL)
        command->held_token = lease->token;
    return 0;
}

int file_change_lost_errno(const struct fs *fs)
{
    return fs->pending_commands != NULL ? ETIMEDOUT : ESTALE;
}

void file_change_require(struct file_change *c, uint32_t needs, Hf__Command *command)
{
    if (c->handle != NULL) {
        name_access_require(c->handle, needs, command);
    } else {
        if (c->credentials.size == 0)
            name_access_caller(c->request.req, c->inode, needs, &c->credentials);
        command->credentials = pack_binary(buf_bytes(&c->credentials));
        command->needs = needs;
    }
    if (command->credentials.len > 0 &&
        name_access_checks_parent(c->request.req, c->inode, c->handle))
        command->flags |= LOCK_F_CHECK_PARENT;
}

void file_change_fill(struct file_change *c, Hf__Command *command)
{
    const struct inode *i = c->inode;
    /* Decide whether to address the name instead of a particular file. A descriptor whose lease is
     * gone, and that has since locked the name with flock or fcntl, refers to the name. */
    bool is_name = i->kind == INODE_FREE || descriptor_lock(c) != NULL;
    command->op = LOCK_OP_WRITE;
    command->uid = command->gid = command->perm = UINT32_MAX;
    file_change_require(c, NEEDS_WRITE, command);
    if (i->file_id != 0)
        return;
    if (!is_name) { /* Address the file by ID, under any name. */
        command->token = i->id;
        command->flags |= LOCK_F_ANYWHERE;
        /* A renamed lease may have left the file with that ID at its old name. */
        if (i->file != i->number)
            command->held_token = i->id;
        return;
    }
    if (i->kind == INODE_HOLD) {
        struct target locked = lock_owner_target(descriptor_lock(c));
        target_free(&c->target);
        c->target = target_copy(&locked);
    }
    command->flags |= LOCK_F_MAKE;
    struct ownership o =
        c->handle != NULL ? c->handle->ownership : name_access_creator(c->request.req, i);
    command->uid = o.uid;
    command->gid = o.gid;
    command->perm = o.perm;
}

void file_change_take_id(struct file_change *c)
{
    struct inode *i = c->inode;
    bool is_lease = inode_is_lease(i) && descriptor_lock(c) == NULL;
    if (is_lease && !c->request.fs->options->files)
        return; /* Without `-o files`, a lease locks the name and is not bound to a file. */
    if (is_lease && i->file_id == 0 && lock_owners_on_inode(c->request.fs, i))
        return; /* Another descriptor of the inode holds the name, which the lease may have left. */
    if (!inode_outdates(i, c->index))
        bind_inode_to_file(c->request.fs, i, c->file_id);
    if (c->target.file_id == 0 && i->kind == INODE_FREE)
        name_lock_bind(c->request.fs, &c->target, c->file_id, c->index);
    referent_set_leased(i, is_lease);
}

/* Return true if the caller has locked a lease's name through another descriptor of that lease.  The
 * change would follow the lease to a new name, where the caller's lock does not protect it. */
static bool bypasses_name_lock(const struct file_change *c)
{
    const struct inode *i = c->inode;
    struct lineage caller;
    if (c->handle == NULL || i->kind != INODE_HOLD || i->file_id != 0)
        return false;
    if (handle_lease(c->handle) != NULL || descriptor_lock(c) != NULL)
        return false;
    fuse_request_lineage(&c->request, &caller);
    return lock_owner_of_lease_inode(c->request.fs, i, c->request.caller.uid, &caller) != NULL;
}

void file_change_send(struct file_change *c, Hf__Command *command)
{
    struct fs *fs = c->request.fs;
    ProtobufCBinaryData paths[2];
    c->bypasses_name_lock = command->op == LOCK_OP_WRITE && bypasses_name_lock(c);
    if (c->bypasses_name_lock) {
        if (fs->pending_commands == NULL)
            c->code = LOCK_NOT_FOUND; /* The change fails as if the lease had no file. */
        file_change_end(c, file_change_lost_errno(fs));
        return;
    }
    target_command(&c->target, command, paths);
    if (c->to.path != NULL) {
        paths[1] = pack_binary(bytes_str(c->to.path));
        command->n_paths = 2;
        command->parent2_id = command->parent_id != 0 ? c->to.parent_id : 0;
    }
    if (c->text.size > 0 || (command->flags & LOCK_F_CUT) != 0) {
        /* Set mtime from the local clock: a time derived from cluster time would shift with every
         * outage. */
        if (command->mtime_ns == 0)
            command->mtime_ns = clock_wall_ns(clock_system());
    }
    if (c->text.size > 0)
        command->note = pack_binary(buf_bytes(&c->text));
    int error = cluster_request(&c->request, command, on_response, c);
    if (error != 0)
        file_change_end(c, error);
}
