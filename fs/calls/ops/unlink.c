/* FUSE handler for UNLINK, which releases a lease or a lock without contents, or removes a file. */
#include "fs/calls/ops/ops.h"

#include "fs/calls/command/lease_renew_release.h"
#include "fs/calls/command/small_file_change.h"
#include "fs/locks/file/permission.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/locks/flock/name_lock.h"
#include "fs/locks/flock/request.h"
#include "fs/report/watch/inotify.h"
#include "fs/report/watch/inotify_replies.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/request_progress.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

/* The progress of a request whose REMOVE has been sent (fs/state/fuse/request_progress.h).  The value is
 * saved. */
#define STEP_REMOVE 3

/* Return a lock owner of the calling process that holds the file or its name, or NULL.
 * @file_id: the file at the name, or 0.  Its inode has the path of the link that was seen last. */
static struct lock_owner *find_holder(fuse_req_t req, const struct target *name, uint64_t file_id)
{
    struct fs *fs = fuse_request_fs(req);
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    const struct inode *i = inode_free_lock_at(&fs->inodes, name->path);
    struct target file = i != NULL ? target_of_inode(i)
                                   : (struct target){name->path, name->parent_id, file_id, false};
    struct lineage caller;
    if (fs->flock->lock_files == NULL)
        return NULL;
    (void)process_identify(fs->processes, (uint32_t)ctx->pid, &caller);
    struct lock_owner *l = lock_owner_find_authorized(fs, &file, ctx->uid, &caller);
    struct lock_owner *of_name = l == NULL || l->scope != SCOPE_FILE_OR_NAME
                                     ? lock_owner_find_authorized(fs, name, ctx->uid, &caller)
                                     : NULL;
    if (of_name != NULL)
        l = of_name;
    return l != NULL && l->covered_by != NULL ? l->covered_by : l;
}

/* Return true if the owner's lock is on the name, so that removing the last name releases it.  A
 * lock on the file stays with the removed file. */
static bool is_on_name(const struct lock_owner *l)
{
    return l->scope == SCOPE_FILE_OR_NAME || l->file->file_id == 0;
}

static void on_removed(struct file_change *c, int error)
{
    struct inode *i = c->inode;
    if (c->code == LOCK_NOT_HELD) /* The kernel would retry the call after ESTALE. */
        error = EPERM;
    if (c->unlocks)
        c->holder->n_unlinks--;
    /* The response names the file if that has another name, and so keeps its lock. */
    if (c->unlocks && ((error == 0 && c->file_id == 0) || error == ETIMEDOUT)) {
        struct lineage caller;
        fuse_request_lineage(&c->request, &caller);
        for (struct lock_owner *l = c->holder; l != NULL && (l == c->holder || is_on_name(l));
             l = find_holder(c->request.req, &c->target, 0))
            flock_release_alike(l, c->request.caller.uid, &caller, true);
    }
    fuse_request_reply_errno(&c->request, error);
    if (error != 0)
        return;
    inode_entries_changed(&c->request.fs->inodes, c->context);
    if (i != NULL && i->file_id != 0 && i->n_links > 1)
        inode_set_links(i, i->n_links - 1); /* The next GETATTR finds the file's remaining name. */
    else if (i != NULL)
        inode_set_links(i, 0);
}

/* Remove the file `file_id` from its name.  On a default mount, the caller must hold the file, or
 * else the file must be unlocked. */
static void
remove_file(fuse_req_t req, const struct target *name, fuse_ino_t parent, uint64_t file_id)
{
    struct fs *fs = fuse_request_fs(req);
    Hf__Command command = HF__COMMAND__INIT;
    struct file_change *c =
        file_change_new(req, name, inode_free_lock_at(&fs->inodes, name->path), NULL, on_removed);
    struct lock_owner *holder = find_holder(req, name, file_id);
    bool unlocks = holder != NULL && is_on_name(holder);
    c->context = parent;
    if (holder != NULL && !lock_owner_check(holder)) {
        file_change_end(c, file_change_lost_errno(fs));
        return;
    }
    if (!unlocks && !permission_to_remove_in(req, inode_get(&fs->inodes, parent))) {
        file_change_end(c, EPERM);
        return;
    }
    if (unlocks) {
        c->unlocks = true;
        c->holder = holder;
        lock_owner_ref(holder);
        holder->n_unlinks++;
    }
    struct buf absent_owners = BUF_INIT;
    command.op = LOCK_OP_REMOVE;
    command.entry_id = unlocks ? 0 : file_id;
    command.flags = unlocks                                 ? LOCK_F_UNLOCK
                    : holder == NULL && !fs->options->files ? LOCK_F_UNLOCKED
                                                            : 0;
    command.flags |= name_lock_follow_flag(fs, name, file_id, &absent_owners);
    command.absent_owners = pack_binary(buf_bytes(&absent_owners));
    if (unlocks || (holder != NULL && !fs->options->files))
        command.held_by = pack_binary(bytes_str(holder->text));
    request_progress_set(fs, c->request.unique, STEP_REMOVE);
    file_change_send(c, &command);
    buf_deinit(&absent_owners);
}

/* Return true if the refusal of a release says nothing about removing the file `seen`: another file
 * has replaced it, or the caller holds the file under another name. */
static bool is_misjudged(const struct lease_change *a, uint64_t seen)
{
    if (a->shown_file_id == 0 || !fuse_request_waiting(&a->request))
        return false;
    return (seen != 0 && seen != a->shown_file_id) ||
           find_holder(a->request.req, &a->target, a->shown_file_id) != NULL;
}

/* Return the ID of the file that an unlink must still remove after it has tried a release, or 0. */
static uint64_t file_to_remove(const struct lease_change *a, int error)
{
    const struct fs *fs = a->request.fs;
    uint64_t seen = fs_entry_at(fs, a->path);
    /* With `-o files`, a file is removed even if another owner holds it. */
    if (error != ENOENT && (error != EPERM || !(fs->options->files || is_misjudged(a, seen))))
        return 0;
    if (seen != 0 || a->shown_file_id != 0)
        return seen != 0 ? seen : a->shown_file_id;
    return a->lease != NULL ? a->lease->file_id : 0; /* The lease may have become a file. */
}

/* Return true if the caller holds a file with several names through a descriptor of a removed file.
 * Such a lock cannot follow the file, so the cluster keeps all of the names. */
static bool caller_pins_names(const struct lease_change *a)
{
    struct fs *fs = a->request.fs;
    const struct inode *i = inode_of_file(&fs->inodes, a->shown_file_id);
    if (i == NULL || i->n_links < 2 || i->former_file_id == 0)
        return false;
    struct target former = {.file_id = i->former_file_id};
    return lock_owner_find_authorized(fs, &former, a->request.caller.uid, &a->lineage) != NULL;
}

static void on_released(struct lease_change *a, int error)
{
    struct fs *fs = a->request.fs;
    uint64_t file_id = !tree_lock_is_at(a->path) ? file_to_remove(a, error) : 0;
    if (file_id != 0 && fuse_request_waiting(&a->request)) {
        remove_file(fuse_request_hand_over(&a->request), &a->target, a->context, file_id);
    } else if (error == 0) {
        inode_entries_changed(&fs->inodes, a->context);
        inotify_unlinked(fs, inode_hold_number(a->token));
    } else if (error == EPERM && caller_pins_names(a)) {
        fuse_request_reply_errno(&a->request, EBUSY);
    }
}

void ops_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct fs *fs = fuse_request_fs(req);
    struct written_command release = {.verb = COMMAND_RELEASE, .unlinks = true};
    struct inode *directory;
    char *path;
    if (inotify_is_replay_request(req)) {
        inotify_reply_unlink(req, parent, name);
        return;
    }
    int r = tree_lock_child(fs, parent, name, &directory, &path);
    if (r < 0) {
        (void)fs_reply_err(req, -r);
        return;
    }
    struct target target = target_of_name(directory, path);
    uint64_t file_id = fs_entry_at(fs, path);
    if (request_progress(fs) != 0 || (file_id != 0 && find_holder(req, &target, file_id) != NULL))
        remove_file(req, &target, parent, file_id);
    else
        lease_change_start(req, &target, NULL, &release, parent, on_released);
    free(path);
}
