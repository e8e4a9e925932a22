/* FUSE handlers for LOOKUP and FORGET. */
#include "fs/calls/ops/ops.h"

#include "fs/host/sys/kernel_lookup.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/fence/lost_walk.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/locks/flock/request.h"
#include "fs/report/attr/attr.h"
#include "fs/report/cache/absent_name.h"
#include "fs/report/cache/dir_refresh.h"
#include "fs/report/cache/last_lookup.h"
#include "fs/report/cache/own_lookup.h"
#include "fs/report/cache/root_getattr.h"
#include "fs/report/cache/state.h"
#include "fs/report/loss/lease_rename.h"
#include "fs/report/loss/lock_lost.h"
#include "fs/report/watch/inotify.h"
#include "fs/report/watch/inotify_replies.h"
#include "fs/report/watch/unused_names.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/inode/path.h"
#include "raftstore/base/buf.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

struct lookup {
    struct fuse_request request;
    char *path;              /* Owned. */
    struct inode *directory; /* Holds a reference. */
    uint64_t asked_mono_ns;
    bool has_waiters;            /* The query includes the waiters. */
    struct root_cached root;     /* The stale root attributes that are being revalidated. */
    struct absent_lookup absent; /* Zeros unless the read has found the name free. */
};

static void reply_found(fuse_req_t req, struct inode *inode, struct fuse_entry_param *entry)
{
    struct fs *fs = fuse_request_fs(req);
    absent_name_forget(fs, inode);
    inode_looked_up(inode);
    report_snapshot_on_lookup(&inode->snapshot, entry);
    if (fs_reply_entry(req, entry) < 0)
        inode_forget(&fs->inodes, inode->number, 1);
    else
        inotify_add_candidate(fs, inode);
}

/* Reply with the last known attributes, which the kernel may not cache. */
static void reply_from_memory(fuse_req_t req, struct inode *inode)
{
    struct fuse_entry_param entry = {.ino = inode->number};
    last_lookup_forget(fuse_request_fs(req), inode->number);
    attr_inode(inode, &entry.attr);
    reply_found(req, inode, &entry);
}

/* Return true if a call whose caller has lost a lock is stopped after its LOOKUP, because this kernel
 * would only repeat a failed one. */
static bool is_stopped_later(const struct lookup *l)
{
    return kernel_repeats_lookups() && l->request.caller.pid != 0;
}

/* Stop the call of a failed LOOKUP whose caller has lost a lock.  Return: the errno to reply with. */
static int stop_call(const struct lookup *l, int error)
{
    if (is_stopped_later(l)) {
        lost_walk_after_lookup(&l->request, l->directory->number, path_name(l->path));
        return error == ENOENT ? ENOENT : ETIMEDOUT;
    }
    lost_walk_end(l->request.fs, &l->request.caller);
    /* A thread without an ID cannot be followed.  ENOMEM is the one error that no kernel retries. */
    return kernel_repeats_lookups() ? ENOMEM : ETIMEDOUT;
}

static void on_interrupt(struct fuse_request *r)
{
    const struct lookup *l = (const struct lookup *)r;
    if (kernel_repeats_lookups() && lock_lost_during(r))
        lost_walk_after_lookup(r, l->directory->number, path_name(l->path));
}

static void lookup_done(struct lookup *l, int error)
{
    struct inode *known =
        error == ETIMEDOUT ? timed_out_walk_lookup(&l->request, l->directory, l->path) : NULL;
    if (known != NULL)
        reply_from_memory(fuse_request_take(&l->request), known);
    if (fuse_request_waiting(&l->request) && lock_lost_during(&l->request))
        error = stop_call(l, error);
    if (error == ENOENT && l->absent.request != NULL)
        absent_name_note(&l->absent);
    lookup_repeat_on_error(&l->request, l->directory->number, l->path, error);
    fuse_request_reply_errno(&l->request, error);
    inode_unref(&l->request.fs->inodes, l->directory);
    free(l->path);
    free(l);
}

static void reply_absent(struct fuse_request *r)
{
    lookup_done((struct lookup *)r, ENOENT);
}

/* Reply to a LOOKUP for which attr_entry() has returned no inode. */
static void on_absent(struct lookup *l, const Hf__Node *node)
{
    /* A held name is hidden during a local rename, which may fail, so the result is not reused. */
    if (attr_hold(l->request.fs, node) != NULL) {
        lookup_done(l, ENOENT);
        return;
    }
    l->absent = (struct absent_lookup){.request = &l->request,
                                       .parent = l->directory->number,
                                       .path = l->path,
                                       .reply = reply_absent};
    absent_name_await_proof(&l->absent, l->asked_mono_ns);
}

static void lookup_query(struct lookup *l);

/* Return true if only the name's waiters show whether its inode stands for the file found. */
static bool needs_waiters(const struct lookup *l, const Hf__Node *node)
{
    const struct fs *fs = l->request.fs;
    const struct inode *name = inode_free_lock_at(&fs->inodes, l->path);
    return node->file != NULL && !l->has_waiters && name != NULL &&
           flock_may_have_left(fs, name, node);
}

static void on_lookup(void *arg, const struct client_reply *reply)
{
    struct lookup *l = arg;
    struct fs *fs = l->request.fs;
    struct fuse_entry_param entry;
    struct inode *inode;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    bool is_lost = lock_lost_during(&l->request);
    if (node == NULL || (is_lost && !is_stopped_later(l))) {
        lookup_done(l, node == NULL ? error : ETIMEDOUT);
        return;
    }
    if (l->request.walk == WALK_STALE) {
        lookup_done(l, ESTALE); /* The name of the directory may now refer to another one. */
        return;
    }
    if (needs_waiters(l, node)) {
        l->has_waiters = true;
        lookup_query(l);
        return;
    }
    dir_refresh_on_read(fs->cache->dir_refresh, l->asked_mono_ns);
    /* A lease may have been renamed to this name by a command whose response is still in flight. */
    for (size_t i = 0; i < node->n_holds; i++)
        lease_renamed(fs, node->holds[i]->token, pack_bytes(node->path), reply->query->index,
                      false);
    fuse_req_t request = NULL;
    if (attr_entry(fs, l->directory, reply->query, l->asked_mono_ns, &entry, &inode) < 0) {
        on_absent(l, node);
        return;
    }
    request = fuse_request_take(&l->request);
    if (request != NULL && is_lost) {
        lost_walk_after_lookup(&l->request, l->directory->number, NULL);
        entry.attr_timeout = 0; /* The kernel's next step is then a request, which fails. */
    }
    if (request != NULL) {
        last_lookup_keep(&l->request, inode->number, reply->query);
        name_access_admit(request, inode);
        attr_inode(inode, &entry.attr);
        entry.attr_timeout = inode_has_two_modes(inode) ? 0 : entry.attr_timeout;
        reply_found(request, inode, &entry);
    }
    inode_unref(&fs->inodes, inode);
    lookup_done(l, 0);
}

static void lookup_query(struct lookup *l)
{
    l->asked_mono_ns = clock_mono_ns(clock_system());
    struct target name = target_of_name(l->directory, l->path);
    cluster_show(&l->request, name, l->has_waiters ? SHOW_WAITERS : SHOW_BRIEF, on_lookup);
}

/* Continue a lookup in the root directory once the cluster has responded with the root's current
 * attributes. The kernel permitted the lookup based on cached ones, which may be stale. */
static void on_root(void *arg, const struct client_reply *reply)
{
    struct lookup *l = arg;
    int error = root_confirmed(l->request.fs, reply, &l->root);
    if (error != 0)
        lookup_done(l, error);
    else
        lookup_query(l);
}

void ops_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct fs *fs = fuse_request_fs(req);
    char *path = NULL;
    struct inode *directory;
    unused_names_limit_inodes(fs); /* The kernel also looks up a name before it creates one. */
    if (inotify_is_replay_request(req)) {
        inotify_reply_lookup(req, parent, name);
        return;
    }
    int r = tree_lock_child(fs, parent, name, &directory, &path);
    if (r < 0) {
        /* -EPERM means a name that cannot exist, such as an entry inside a lock that appears as a
         * directory. */
        (void)fs_reply_err(req, r == -EPERM ? ENOENT : -r);
        return;
    }
    bool is_absent = absent_name_take(req, parent, path);
    struct inode *own =
        lost_walk_start(fs, fuse_req_ctx(req)) == 0 ? own_lookup_find(req, directory, path) : NULL;
    dir_refresh_on_use(fs->cache->dir_refresh, directory, own == NULL && !is_absent);
    if (own != NULL) {
        reply_from_memory(req, own);
        free(path);
        return;
    }
    struct lookup *l = xcalloc(1, sizeof *l);
    l->path = path;
    l->directory = directory;
    inode_ref(directory);
    fuse_request_init(&l->request, req, on_interrupt);
    if (parent == INODE_ROOT && fs->cache->root_stale)
        root_confirm(&l->request, &l->root, on_root);
    else if (is_absent && l->request.walk == WALK_CURRENT)
        lookup_done(l, ENOENT);
    else
        lookup_query(l);
}

void ops_forget(fuse_req_t req, fuse_ino_t ino, uint64_t n_lookups)
{
    inode_forget(&fuse_request_fs(req)->inodes, ino, n_lookups);
    fuse_reply_none(req);
}

void ops_forget_multi(fuse_req_t req, size_t count, struct fuse_forget_data *forgets)
{
    for (size_t i = 0; i < count; i++)
        inode_forget(&fuse_request_fs(req)->inodes, forgets[i].ino, forgets[i].nlookup);
    fuse_reply_none(req);
}
