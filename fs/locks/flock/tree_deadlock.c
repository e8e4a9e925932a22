#include "fs/locks/flock/tree_deadlock.h"

#include "fs/host/sys/open_files.h"
#include "fs/locks/flock/lock_owner.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <stdlib.h>
#include <unistd.h>

struct tree_check {
    struct fs *fs;
    uint64_t unique;
    struct fuse_ctx caller;
    struct process_id process;
    bool exclusive;
    struct buf path;
    void (*on_deadlock)(struct fs *fs, uint64_t unique);
};

/* Return true if a session's host name denotes this host. A session has the mount's host name or,
 * if its client chose the name, that of the machine. */
static bool is_this_host(const struct fs *fs, struct bytes host)
{
    char machine[LOCK_HOST_BYTES_MAX + 1] = "";
    (void)gethostname(machine, sizeof machine - 1);
    return bytes_equal(host, bytes_str(fs->namer.host)) || bytes_equal(host, bytes_str(machine));
}

static bool
is_run_above(const struct tree_check *c, const Hf__Hold *h, const struct lineage *caller)
{
    unsigned i = 0;
    while (i < caller->n && caller->ids[i].pid != h->pid)
        i++;
    return i < caller->n && is_this_host(c->fs, pack_bytes(h->host));
}

static bool is_held_by_caller(const struct tree_check *c, const Hf__Hold *h)
{
    struct fs *fs = c->fs;
    struct lineage caller;
    if (!process_lineage(fs->processes, c->process, &caller))
        return false;
    if (h->kind == LOCK_KIND_API)
        return is_run_above(c, h, &caller);
    const struct lock_owner *lock_owner = lock_owner_find_holder(fs, pack_bytes(h->owner));
    const struct lease *lease = leases_find(&fs->leases, h->token);
    if (lock_owner != NULL && process_equal(lock_owner->process, c->process))
        return true;
    if (lease != NULL && lease->n_successors > 0 && process_equal(lease->successors[0], c->process))
        return true;
    bool is_related =
        lock_owner != NULL
            ? lock_owner_authorized(lock_owner, c->caller.uid, &caller)
            : lease != NULL && leases_authorised(&fs->leases, lease, c->caller.uid, &caller);
    return is_related && open_files_has((uint32_t)c->caller.pid, LOCK_COMPONENT_RESERVED);
}

/* Return true if `path` lies in the directory that `tree_lock` locks. This is false when a request
 * for a tree lock is blocked by a lock further down. */
static bool tree_contains(struct bytes tree_lock, const struct buf *path)
{
    /* Length of the locked directory's path, including the trailing slash. */
    size_t size = tree_lock.size - strlen(LOCK_COMPONENT_RESERVED);
    return path->size > size && memcmp(path->data, tree_lock.data, size) == 0;
}

static void check_free(struct tree_check *c)
{
    c->fs->flock->n_tree_checks--;
    buf_deinit(&c->path);
    free(c);
}

static void on_reply(void *arg, const struct client_reply *reply)
{
    struct tree_check *c = arg;
    const Hf__Node *tree = reply->status == 0 ? reply->query->blocked_by : NULL;
    const Hf__Hold *h = tree != NULL && tree->n_holds > 0 ? tree->holds[0] : NULL;
    bool is_above = h != NULL && lock_name_is_tree(pack_bytes(tree->path)) &&
                    tree_contains(pack_bytes(tree->path), &c->path);
    bool conflicts = is_above && (c->exclusive || h->mode == LOCK_EXCLUSIVE);
    if (conflicts && !c->fs->closed && is_held_by_caller(c, h))
        c->on_deadlock(c->fs, c->unique);
    check_free(c);
}

void tree_deadlock_check(const struct fuse_request *request,
                         const char *path,
                         bool exclusive,
                         void (*on_deadlock)(struct fs *fs, uint64_t unique))
{
    struct fs *fs = request->fs;
    struct tree_check *c = xmalloc(sizeof *c);
    *c = (struct tree_check){
        .fs = fs,
        .unique = request->unique,
        .caller = request->caller,
        .process = fuse_request_process(request),
        .exclusive = exclusive,
        .on_deadlock = on_deadlock,
    };
    fs->flock->n_tree_checks++;
    buf_add(&c->path, path, strlen(path));
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__SHOW;
    query.path = pack_binary(bytes_str(path));
    query.brief = true;
    if (client_query(fs->client, &query, fs->options->timeout_ms, false, on_reply, c) < 0)
        check_free(c); /* The waiting request starts another check later. */
}
