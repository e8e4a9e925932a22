#include "fs/report/cache/root_getattr.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/report/attr/attr.h"
#include "fs/report/cache/dir_refresh.h"
#include "fs/report/cache/state.h"
#include "fs/report/loss/lock_lost.h"
#include "raftstore/base/buf.h"

#include <errno.h>
#include <stdlib.h>

/* Timeout of the first query, after which the connection state is checked again. It doubles with
 * each retry, because distant nodes may always need longer. */
#define FIRST_TIMEOUT_MS 500u

struct root_getattr {
    struct fuse_request request;
    uint64_t asked_mono_ns;
    /* Deadline of the whole GETATTR (mount option timeout=). `request` has the deadline of the
     * current query. */
    uint64_t end_mono_ns;
    uint64_t query_timeout_ms; /* Timeout of the next query. */
};

static void send_attributes(struct root_getattr *g, double timeout_s)
{
    fuse_req_t request = fuse_request_take(&g->request);
    attr_reply(request, inode_get(&g->request.fs->inodes, INODE_ROOT), timeout_s);
    free(g);
}

static void fail(struct root_getattr *g, int error)
{
    const struct inode *root = inode_get(&g->request.fs->inodes, INODE_ROOT);
    if (fuse_request_waiting(&g->request) && lock_lost_stops_walk(&g->request, INODE_ROOT))
        error = ETIMEDOUT;
    if (error == ETIMEDOUT && timed_out_walk_getattr(&g->request, root)) {
        send_attributes(g, 0);
        return;
    }
    fuse_request_reply_errno(&g->request, error);
    free(g);
}

static void reply(struct root_getattr *g, double timeout_s)
{
    if (lock_lost_during(&g->request))
        fail(g, ETIMEDOUT);
    else
        send_attributes(g, timeout_s);
}

static void send_query(struct root_getattr *g);

static void on_response(void *arg, const struct client_reply *r)
{
    struct root_getattr *g = arg;
    struct fs *fs = g->request.fs;
    int error;
    const Hf__Node *node = cluster_shown_node(r, &error);
    if (node != NULL) {
        uint64_t took_ms = (clock_mono_ns(clock_system()) - g->asked_mono_ns) / NS_PER_MS;
        struct inode *root = inode_get(&fs->inodes, INODE_ROOT);
        fs->cache->root_timeout_ms = 2 * took_ms;
        dir_refresh_on_read(fs->cache->dir_refresh, g->asked_mono_ns);
        attr_update_directory(root, node, g->asked_mono_ns);
        fs->cache->root_stale = false;
        reply(g, attr_timeout_s(fs, root));
    } else if (error == ETIMEDOUT && fuse_request_waiting(&g->request) &&
               g->request.walk != WALK_TIMED_OUT) {
        send_query(g);
    } else {
        fail(g, error);
    }
}

static void send_query(struct root_getattr *g)
{
    struct fs *fs = g->request.fs;
    uint64_t now = clock_mono_ns(clock_system());
    if (!client_in_touch(fs->client)) {
        fs->cache->root_stale = true;
        reply(g, 0);
        return;
    }
    if (now >= g->end_mono_ns) {
        fail(g, ETIMEDOUT);
        return;
    }
    g->asked_mono_ns = now;
    g->request.until_mono_ns = now + g->query_timeout_ms * NS_PER_MS;
    g->query_timeout_ms *= 2;
    if (g->request.until_mono_ns > g->end_mono_ns)
        g->request.until_mono_ns = g->end_mono_ns;
    cluster_show(&g->request, (struct target){.path = ""}, SHOW_BRIEF, on_response);
}

void root_assume(struct fs *fs)
{
    struct inode *root = inode_get(&fs->inodes, INODE_ROOT);
    inode_store_ownership(root, (struct ownership){root->uid, root->gid, 01777});
    fs->cache->root_stale = true;
}

static void on_interrupt(struct fuse_request *r)
{
    (void)lock_lost_stops_walk(r, INODE_ROOT);
}

void root_getattr(fuse_req_t req)
{
    struct root_getattr *g = xcalloc(1, sizeof *g);
    fuse_request_init(&g->request, req, on_interrupt);
    g->end_mono_ns = g->request.until_mono_ns;
    g->query_timeout_ms = g->request.fs->cache->root_timeout_ms > FIRST_TIMEOUT_MS
                              ? g->request.fs->cache->root_timeout_ms
                              : FIRST_TIMEOUT_MS;
    send_query(g);
}

void root_confirm(struct fuse_request *request, struct root_cached *ret_cached, client_reply_cb cb)
{
    const struct inode *root = inode_get(&request->fs->inodes, INODE_ROOT);
    *ret_cached = (struct root_cached){
        .asked_mono_ns = clock_mono_ns(clock_system()),
        .uid = root->uid,
        .gid = root->gid,
        .perm = root->perm,
    };
    cluster_show(request, (struct target){.path = ""}, SHOW_BRIEF, cb);
}

int root_confirmed(struct fs *fs, const struct client_reply *r, const struct root_cached *cached)
{
    struct inode *root = inode_get(&fs->inodes, INODE_ROOT);
    int error;
    const Hf__Node *node = cluster_shown_node(r, &error);
    if (node == NULL)
        return error;
    attr_update_directory(root, node, cached->asked_mono_ns);
    fs->cache->root_stale = false;
    bool same = root->perm == cached->perm && root->uid == cached->uid && root->gid == cached->gid;
    return same ? 0 : ESTALE;
}
