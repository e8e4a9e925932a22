/* FUSE handlers for SYMLINK and READLINK. Programs such as Emacs lock by creating a symbolic link,
 * whose target is stored as the lease's note.  fs/state/inode/name_kind.h decides which links are
 * locks. */
#include "fs/calls/command/small_file_change.h"

#include "fs/calls/command/lease_acquire.h"
#include "fs/calls/command/small_file_create.h"
#include "fs/calls/ops/ops.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/pending_commands.h"
#include "fs/locks/fence/lost_walk.h"
#include "fs/report/loss/lock_lost.h"
#include "fs/report/watch/inotify_replies.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/inode/name_kind.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

/* Return true if the previous daemon has requested a lease for this call, as version 1.0.0 does for
 * every name.  The replayed call would otherwise conflict with that lease. */
static bool was_sent_as_lease(struct fs *fs, fuse_ino_t parent, const char *name)
{
    struct inode *directory;
    char *path;
    if (fs->pending_commands == NULL ||
        inode_child(&fs->inodes, parent, name, &directory, &path) < 0)
        return false;
    const struct pending_command *old = pending_commands_find(fs, LOCK_OP_ACQUIRE, path, NULL);
    free(path);
    return old != NULL && old->command->kind == LOCK_KIND_SYMLINK;
}

void ops_symlink(fuse_req_t req, const char *text, fuse_ino_t parent, const char *name)
{
    struct bytes note = bytes_str(text);
    if (inotify_is_replay_request(req)) {
        inotify_reply_create(req, parent, name, S_IFLNK);
        return;
    }
    struct fs *fs = fuse_request_fs(req);
    if (name_kind_after(fs->options, NAME_FREE, CALL_SYMLINK, name) == NAME_FILE &&
        !was_sent_as_lease(fs, parent, name)) {
        small_file_create_symlink(req, parent, name, text);
        return;
    }
    if (note.size > LOCK_NOTE_BYTES_MAX) {
        (void)fs_reply_err(req, ENAMETOOLONG);
        return;
    }
    struct lease_acquire *a =
        lease_acquire_new(req, parent, name, LOCK_KIND_SYMLINK, 0777, lease_acquire_reply_entry);
    if (a == NULL)
        return;
    a->note = note;
    lease_acquire_start(a);
}

struct readlink {
    struct fuse_request request;
    uint64_t token; /* The lease's token, or the file's ID. */
};

static void on_readlink(void *arg, const struct client_reply *reply)
{
    struct readlink *r = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    const ProtobufCBinaryData *found = NULL;
    for (size_t i = 0; node != NULL && i < node->n_holds; i++)
        if (node->holds[i]->token == r->token)
            found = &node->holds[i]->note;
    if (node != NULL && node->file != NULL && node->file->symlink && node->file->id == r->token)
        found = &node->file->text;
    if (fuse_request_waiting(&r->request) && lock_lost_during(&r->request)) {
        lost_walk_end(r->request.fs, &r->request.caller);
        fuse_request_reply_errno(&r->request, ETIMEDOUT);
    }
    fuse_req_t request = fuse_request_take(&r->request);
    if (request != NULL && found != NULL) {
        char *text = pack_text(*found);
        (void)fs_reply_readlink(request, text);
        free(text);
    } else if (request != NULL) {
        (void)fs_reply_err(request, node == NULL ? error : ENOENT);
    }
    free(r);
}

void ops_readlink(fuse_req_t req, fuse_ino_t ino)
{
    struct fs *fs = fuse_request_fs(req);
    const struct inode *inode = inode_get(&fs->inodes, ino);
    if (inode == NULL || inode->kind == INODE_DIRECTORY) {
        (void)fs_reply_err(req, inode == NULL ? ESTALE : EINVAL);
        return;
    }
    struct readlink *r = xcalloc(1, sizeof *r);
    r->token = inode->kind == INODE_HOLD ? inode->id : inode->file_id;
    fuse_request_init(&r->request, req, NULL);
    cluster_show(&r->request, target_of_inode(inode), SHOW_TEXT, on_readlink);
}
