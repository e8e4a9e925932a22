#include "fs/state/fuse/timed_out_walk.h"

#include "fs/host/sys/kernel_lookup.h"
#include "fs/state/fuse/fuse_request.h"

static struct timed_out_walk *find_mark(const struct fuse_request *r)
{
    struct timed_out_walks *walks = &r->fs->fuse.timed_out_walks;
    for (unsigned i = 0; i < walks->n; i++) {
        if (walks->list[i].thread == (uint32_t)r->caller.pid)
            return &walks->list[i];
    }
    return NULL;
}

static struct timed_out_walk *new_mark(struct timed_out_walks *walks)
{
    struct timed_out_walk *oldest = walks->list;
    if (walks->n < TIMED_OUT_WALKS_MAX)
        return &walks->list[walks->n++];
    for (unsigned i = 1; i < walks->n; i++) {
        if (walks->list[i].since_ms < oldest->since_ms)
            oldest = &walks->list[i];
    }
    return oldest;
}

static void mark(const struct fuse_request *r)
{
    struct timed_out_walk *walk = find_mark(r);
    /* Only a real timeout restarts the period, or a retry loop would never reach the cluster. */
    if (walk != NULL && r->walk == WALK_TIMED_OUT)
        return;
    if (walk == NULL)
        walk = new_mark(&r->fs->fuse.timed_out_walks);
    *walk = (struct timed_out_walk){(uint32_t)r->caller.pid, uv_now(r->fs->loop)};
}

enum walk_state timed_out_walk_state(const struct fuse_request *r)
{
    const struct timed_out_walk *walk = find_mark(r);
    if (walk == NULL)
        return WALK_CURRENT;
    return uv_now(r->fs->loop) - walk->since_ms < TIMED_OUT_WALK_MS ? WALK_TIMED_OUT : WALK_STALE;
}

void timed_out_walk_end(const struct fuse_request *r)
{
    struct timed_out_walks *walks = &r->fs->fuse.timed_out_walks;
    struct timed_out_walk *walk = find_mark(r);
    if (walk != NULL)
        *walk = walks->list[--walks->n];
}

/* A program may use stat(2) to confirm its lease, so that call must fail.  The exception is rm(1),
 * which needs the file's type before it calls unlink(2) or rmdir(2). */
static bool is_rm(const struct fuse_request *r)
{
    return strcmp(process_name(r->fs->processes, fuse_request_process(r)), "rm") == 0;
}

static bool may_be_removing(const struct fuse_request *r)
{
    return kernel_call_may_remove((uint32_t)r->caller.pid) || is_rm(r);
}

/* All threads outside the daemon's PID namespace have the ID 0, so they cannot be marked.  The mount
 * does not renew their leases. */
static bool can_continue(const struct fuse_request *r)
{
    return fuse_request_waiting(r) && r->caller.pid != 0 && r->fs->leases.n_live > 0 &&
           may_be_removing(r);
}

/* Return whether the caller may release a live lease below the directory at `path`. */
static bool has_lease_below(const struct fuse_request *r, const char *path)
{
    struct lease_table *leases = &r->fs->leases;
    struct process_id refused = {0};
    struct lineage caller;
    size_t n = strlen(path);
    fuse_request_lineage(r, &caller);
    for (const struct lease *h = leases->by_token; h != NULL; h = h->hh.next) {
        if (h->state != LEASE_LIVE || h->uid != r->caller.uid || h->n_successors == 0)
            continue;
        if (process_equal(h->successors[0], refused))
            continue;
        if (n > 0 && (strncmp(h->at->path, path, n) != 0 || h->at->path[n] != '/'))
            continue;
        if (leases_authorised(leases, h, r->caller.uid, &caller))
            return true;
        refused = h->successors[0]; /* The check costs a system call, so it is not repeated. */
    }
    return false;
}

/* Return the inode of the live lease at `path` if the caller may release the lease, or NULL. */
static struct inode *own_lease_at(const struct fuse_request *r, const char *path)
{
    const struct lease *lease = leases_find_live(&r->fs->leases, path);
    if (lease == NULL || !fuse_request_owns(r, lease))
        return NULL;
    struct inode *inode = inode_of_lease(&r->fs->inodes, lease->token);
    if (inode != NULL && (inode->file_id == 0 || inode->file_id == lease->file_id))
        return inode;
    /* The holder has renamed another file onto its lease. */
    struct inode *file = inode_free_lock_at(&r->fs->inodes, path);
    return file != NULL ? file : inode;
}

struct inode *
timed_out_walk_lookup(const struct fuse_request *r, const struct inode *directory, const char *path)
{
    if (!can_continue(r))
        return NULL;
    struct inode *inode = own_lease_at(r, path);
    if (inode == NULL) {
        inode = inode_directory_at(&r->fs->inodes, path);
        if (inode == NULL || !has_lease_below(r, path))
            return NULL;
    }
    if (inode->parent != directory)
        return NULL;
    mark(r);
    return inode;
}

bool timed_out_walk_getattr(const struct fuse_request *r, const struct inode *inode)
{
    if (!can_continue(r))
        return false;
    bool continues = inode->kind == INODE_DIRECTORY
                         ? has_lease_below(r, inode->path)
                         : own_lease_at(r, inode->path) == inode && is_rm(r);
    if (continues)
        mark(r);
    return continues;
}
