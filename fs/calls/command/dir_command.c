#include "fs/calls/command/dir_command.h"

#include "fs/calls/command/lease_renew_release.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/report/attr/attr.h"
#include "fs/report/watch/inotify.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/request_progress.h"
#include "fs/state/inode/path.h"
#include "raftstore/base/protocol.h"

#include <errno.h>
#include <stdlib.h>

struct dir_op {
    struct fuse_request request;
    struct target target; /* The directory or name that is acted on; an owned copy. */
    fuse_ino_t parent;    /* MKDIR: the directory of the new name. */
    enum errno_context context;
    fuse_ino_t number;       /* SETATTR: the directory's inode number; 0 for other requests. */
    uint64_t asked_mono_ns;  /* When the query for the directory's attributes was sent. */
    uint32_t uid, gid, perm; /* As in the command. */
    uint64_t mtime_ns;
};

static void dir_done(struct dir_op *d, int error)
{
    if (error == ETIMEDOUT && d->context == ERRNO_RMDIR) {
        /* If the directory is the caller's lease, its release continues in the background. */
        const struct lease *lease = leases_find_live(&d->request.fs->leases, d->target.path);
        if (lease != NULL && fuse_request_owns(&d->request, lease))
            cluster_release(d->request.fs, d->target.path, lease->token);
    }
    fuse_request_reply_errno(&d->request, error);
    target_free(&d->target);
    free(d);
}

static void dir_reply(struct dir_op *d, const struct fuse_entry_param *entry, struct inode *inode)
{
    struct fs *fs = d->request.fs;
    fuse_req_t request = fuse_request_take(&d->request);
    if (request != NULL && d->number != 0) {
        (void)fs_reply_attr(request, &entry->attr, entry->attr_timeout);
    } else if (request != NULL) {
        inode_looked_up(inode);
        if (fs_reply_entry(request, entry) < 0)
            inode_forget(&fs->inodes, inode->number, 1);
    }
}

/* Reply with the attributes that the command has set, and free `d`. */
static void dir_reply_as_sent(struct dir_op *d, struct inode *inode)
{
    struct fuse_entry_param entry = {.ino = inode->number};
    struct ownership o = {.uid = d->uid != UINT32_MAX ? d->uid : inode->uid,
                          .gid = d->gid != UINT32_MAX ? d->gid : inode->gid,
                          .perm = d->perm != UINT32_MAX ? d->perm : inode->perm};
    inode_store_ownership(inode, o);
    inode_touch(inode, d->mtime_ns);
    inode->asked_mono_ns = 0;
    attr_inode(inode, &entry.attr);
    dir_reply(d, &entry, inode);
    dir_done(d, 0);
}

static void dir_reply_made(struct dir_op *d, uint64_t directory_id)
{
    struct inode_table *inodes = &d->request.fs->inodes;
    struct inode *inode = inode_directory(inodes, directory_id, d->target.path);
    inode_found(inodes, inode, inode_get(inodes, d->parent), d->target.path);
    dir_reply_as_sent(d, inode);
    inode_unref(inodes, inode);
}

/* Complete a change that has taken effect, although the query after it has failed. */
static void dir_not_shown(struct dir_op *d)
{
    struct inode *inode = inode_get(&d->request.fs->inodes, d->number);
    if (inode != NULL)
        dir_reply_as_sent(d, inode);
    else /* The mount has no inode to reply with. */
        dir_done(d, ETIMEDOUT);
}

/* Reply with the directory's attributes after a successful change. */
static void on_dir_shown(void *arg, const struct client_reply *reply)
{
    struct dir_op *d = arg;
    struct fs *fs = d->request.fs;
    struct fuse_entry_param entry;
    struct inode *inode;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    if (node == NULL) {
        dir_not_shown(d);
        return;
    }
    bool other =
        node->type != LOCK_NODE_DIRECTORY ||
        (d->number != 0 && (d->number & INODE_HOLD_BIT) == 0 && node->directory_id != d->number);
    if (other || attr_entry(fs, inode_get(&fs->inodes, d->parent), reply->query, d->asked_mono_ns,
                            &entry, &inode) < 0) {
        dir_not_shown(d); /* The directory was removed concurrently. */
        return;
    }
    dir_reply(d, &entry, inode);
    inode_unref(&fs->inodes, inode);
    dir_done(d, 0);
}

static void dir_show(struct dir_op *d)
{
    d->asked_mono_ns = clock_mono_ns(clock_system());
    cluster_show(&d->request, d->target, SHOW_BRIEF, on_dir_shown);
}

static void on_dir_changed(void *arg, const struct client_result *r)
{
    struct dir_op *d = arg;
    int error = errno_of_status(r->status);
    if (error == 0)
        error = errno_of_code(d->context, r->result->code);
    if (error == 0 && d->context == ERRNO_MKDIR && r->result->file_id != 0) {
        dir_reply_made(d, r->result->file_id);
        return;
    }
    if (error == 0 && d->context != ERRNO_RMDIR) {
        request_progress_set(d->request.fs, d->request.unique, DIR_STEP_SHOW);
        dir_show(d);
        return;
    }
    if (error == ENOTDIR && d->context == ERRNO_RMDIR && fuse_request_waiting(&d->request) &&
        /* ops_rmdir() has already tried a *.lock or *.lck name as a lock. */
        !path_names_lock(path_name(d->target.path))) {
        request_progress_set(d->request.fs, d->request.unique, DIR_STEP_LOCK);
        dir_command_release(fuse_request_hand_over(&d->request), &d->target);
    }
    dir_done(d, error);
}

void dir_command_start(fuse_req_t req,
                       const struct target *target,
                       Hf__Command *command,
                       enum errno_context context,
                       fuse_ino_t number)
{
    struct dir_op *d = xcalloc(1, sizeof *d);
    ProtobufCBinaryData path;
    d->target = target_copy(target);
    d->context = context;
    d->number = context == ERRNO_MKDIR ? 0 : number;
    d->parent = context == ERRNO_MKDIR ? number : 0;
    d->uid = command->uid;
    d->gid = command->gid;
    d->perm = command->perm;
    d->mtime_ns = command->mtime_ns;
    fuse_request_init(&d->request, req, NULL);
    if (request_progress(d->request.fs) == DIR_STEP_SHOW) {
        fuse_request_commit(&d->request, NULL);
        dir_show(d);
        return;
    }
    target_command(target, command, &path);
    int error = cluster_request(&d->request, command, on_dir_changed, d);
    if (error != 0)
        dir_done(d, error);
}

void dir_command_remove(fuse_req_t req, const struct target *name)
{
    Hf__Command command = HF__COMMAND__INIT;
    const struct fs *fs = fuse_request_fs(req);
    command.op = LOCK_OP_RMDIR;
    command.entry_id = fs_entry_at(fs, name->path);
    dir_command_start(req, name, &command, ERRNO_RMDIR, 0);
}

static void on_lock_removed(struct lease_change *a, int error)
{
    /* The name looks like a lock's (*.lock, *.lck) but belongs to an ordinary directory, so remove
     * that directory instead. */
    if (error == EISDIR && fuse_request_waiting(&a->request)) {
        request_progress_set(a->request.fs, a->request.unique, DIR_STEP_DIRECTORY);
        dir_command_remove(fuse_request_hand_over(&a->request), &a->target);
    } else if (error == 0 && fuse_request_waiting(&a->request))
        inotify_unlinked(a->request.fs, inode_hold_number(a->token));
    fuse_request_reply_errno(&a->request, error);
}

void dir_command_release(fuse_req_t req, const struct target *name)
{
    struct written_command command = {.verb = COMMAND_RELEASE};
    lease_change_start(req, name, NULL, &command, 0, on_lock_removed);
}
