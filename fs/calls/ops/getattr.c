/* FUSE handler for GETATTR. */
#include "fs/calls/ops/ops.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/cluster/errno_table.h"
#include "fs/locks/file/handle.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/report/attr/attr.h"
#include "fs/report/cache/dir_refresh.h"
#include "fs/report/cache/last_lookup.h"
#include "fs/report/cache/own_lookup.h"
#include "fs/report/cache/state.h"
#include "fs/report/loss/lock_lost.h"
#include "fs/report/watch/inotify_replies.h"
#include "fs/state/fuse/fuse_request.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

struct getattr {
    struct fuse_request request;
    struct inode *inode; /* Holds a reference. */
    uint64_t asked_mono_ns;
    uint64_t file_id; /* The file that the query addresses; 0 for a name or a directory. */
    bool is_seek;     /* The request has a file handle: it comes from lseek(SEEK_END). */
};

static void getattr_done(struct getattr *g, int error, nlink_t n_links)
{
    if (fuse_request_waiting(&g->request) && lock_lost_stops_walk(&g->request, g->inode->number))
        error = ETIMEDOUT;
    if (error != 0 && (error != ETIMEDOUT || !timed_out_walk_getattr(&g->request, g->inode)))
        fuse_request_reply_errno(&g->request, error);
    fuse_req_t request = fuse_request_take(&g->request);
    struct stat st;
    if (request != NULL)
        name_access_admit(request, g->inode);
    if (request != NULL && error != 0) {
        attr_reply(request, g->inode, 0);
    } else if (request != NULL && n_links == 0 && attr_inode_locked(g->request.fs, g->inode, &st)) {
        (void)fs_reply_attr(request, &st, 0);
    } else if (request != NULL) {
        attr_inode(g->inode, &st);
        st.st_nlink = n_links;
        if (name_access_sees_real_mode(request, g->inode))
            st.st_mode = g->inode->type | g->inode->perm;
        double timeout_s = n_links > 0 ? attr_timeout_s(g->request.fs, g->inode) : 0;
        if (!g->is_seek &&
            report_snapshot_on_getattr(&g->inode->snapshot, g->request.fs, g->inode->number, &st))
            timeout_s = 0;
        (void)fs_reply_attr(request, &st, timeout_s);
    }
    inode_unref(&g->request.fs->inodes, g->inode);
    free(g);
}

/* Return true if the file stored at the queried path is the one that inode `i` refers to. */
static bool is_file_of(const struct inode *i, const Hf__Node *node)
{
    if (node->file == NULL)
        return false;
    if (i->file_id != 0)
        return node->file->id == i->file_id;
    return i->kind == INODE_FREE || inode_hold_number(node->file->id) == i->file;
}

/* Handle the cluster's response for GETATTR. A lock file whose hold was released or has expired
 * looks unlinked: it keeps its attributes and has a link count of 0. */
static void on_getattr(void *arg, const struct client_reply *reply)
{
    struct getattr *g = arg;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    if (node == NULL) {
        getattr_done(g, error, 0);
        return;
    }
    if (node->type == LOCK_NODE_DIRECTORY && attr_hold(g->request.fs, node) == NULL)
        inode_entered(&g->request.fs->inodes, g->inode, node->directory_id);
    if (g->inode->kind == INODE_DIRECTORY) {
        if (node->directory_id != g->inode->id) {
            getattr_done(g, 0, 0); /* The directory was removed. */
            return;
        }
        dir_refresh_on_read(g->request.fs->cache->dir_refresh, g->asked_mono_ns);
        attr_update_directory(g->inode, node, g->asked_mono_ns);
        getattr_done(g, 0, 1);
        return;
    }
    for (size_t i = 0; i < node->n_holds; i++) {
        if (g->inode->kind == INODE_HOLD && node->holds[i]->token == g->inode->id) {
            attr_update_hold(g->inode, node, node->holds[i]);
            attr_update_file(g->request.fs, g->inode, node);
            getattr_done(g, 0, g->inode->n_links);
            return;
        }
    }
    if (is_file_of(g->inode, node) || (g->inode->kind == INODE_FREE && g->inode->file_id == 0)) {
        if (!inode_outdates(g->inode, reply->query->index))
            attr_update_file(g->request.fs, g->inode, node);
        getattr_done(g, 0, g->inode->n_links);
        return;
    }
    if (g->file_id != g->inode->file_id) {
        /* The inode was bound during the query, as by a rename, so its file may have another
         * name. */
        g->file_id = g->inode->file_id;
        cluster_show(&g->request, target_of_inode(g->inode), SHOW_BRIEF, on_getattr);
        return;
    }
    getattr_done(g, 0, 0);
}

/* Confirm that the name still refers to the lease that LOOKUP returned from memory. */
static void on_confirmation(void *arg, const struct client_reply *reply)
{
    struct getattr *g = arg;
    struct fs *fs = g->request.fs;
    struct fuse_entry_param entry;
    struct inode *found;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    if (node == NULL) {
        getattr_done(g, error, 0);
    } else if (attr_entry(fs, g->inode->parent, reply->query, g->asked_mono_ns, &entry, &found) <
               0) {
        getattr_done(g, ESTALE, 0);
    } else {
        last_lookup_keep(&g->request, found->number, reply->query);
        getattr_done(g, found == g->inode ? 0 : ESTALE, found->n_links);
        inode_unref(&fs->inodes, found);
    }
}

static void on_interrupt(struct fuse_request *r)
{
    (void)lock_lost_stops_walk(r, ((struct getattr *)r)->inode->number);
}

/* Return true for the GETATTR with which the kernel checks the mode at the end of an open that has
 * created a name.  The LOOKUP of the same call has found the name free, so no query is needed. */
static bool completes_create(fuse_req_t req, struct inode *inode)
{
    if (inode->opening_tid == 0 || inode->opening_tid != (uint32_t)fuse_req_ctx(req)->pid)
        return false;
    inode->opening_tid = 0;
    return true;
}

/* Return true if the kernel would have cached the attributes of the last LOOKUP, had the mount not
 * prevented that to show each caller its own mode, or to keep the size of a snapshot.  The kernel also
 * discards the attributes of a new inode if it has evicted another one during the LOOKUP, which is
 * common while a program examines many leases. */
static bool may_use_last_lookup(const struct fs *fs, const struct inode *inode)
{
    if (inode->n_open == 0)
        return inode->kind == INODE_HOLD || inode_has_two_modes(inode);
    return inode->snapshot.n_readers > 0 && inode->size == 0 && !attr_changes_remotely(fs, inode);
}

void ops_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
    struct fs *fs = fuse_request_fs(req);
    struct inode *inode = inode_get(&fs->inodes, ino);
    if (inotify_is_replay_request(req)) {
        inotify_reply_getattr(req, ino);
        return;
    }
    if (inode == NULL) {
        (void)fs_reply_err(req, ESTALE);
        return;
    }
    if (inode->kind == INODE_DIRECTORY && attr_directory_fresh_s(fs, inode) > 0) {
        /* The kernel drops a directory's attributes on every local change, long before dircache=
         * expires. Without this cache, each O_EXCL open would need an extra query. */
        attr_reply(req, inode, attr_timeout_s(fs, inode));
        return;
    }
    struct getattr *g = xcalloc(1, sizeof *g);
    g->inode = inode;
    g->is_seek = fi != NULL;
    inode_ref(inode);
    fuse_request_init(&g->request, req, on_interrupt);
    bool is_free_name = inode->kind == INODE_FREE && inode->file_id == 0;
    /* An open name needs the query: a seek to its end must find what another host has stored. */
    bool is_known = (completes_create(req, inode) && fi == NULL) ||
                    (!fs->options->files && inode->n_open == 0) || inode_is_detached(inode);
    if (is_free_name && is_known) {
        getattr_done(g, 0, inode_is_detached(inode) ? 0 : 1);
        return;
    }
    g->asked_mono_ns = clock_mono_ns(clock_system());
    g->file_id = inode->file_id;
    bool confirms = fi == NULL && own_lookup_must_confirm(req, inode);
    if (!confirms && !g->is_seek && may_use_last_lookup(fs, inode) &&
        last_lookup_show(&g->request, inode->number, SHOW_BRIEF, on_getattr))
        return;
    struct target target =
        confirms ? target_of_name(inode->parent, inode->path) : target_of_inode(inode);
    cluster_show(&g->request, target, SHOW_BRIEF, confirms ? on_confirmation : on_getattr);
}
