/* FUSE handlers for flock(2) and fcntl(2) locks: FLOCK, SETLK and GETLK. */
#include "fs/calls/ops/ops.h"

#include "fs/calls/command/lease_text.h"
#include "fs/calls/ops/deferred_call.h"
#include "fs/calls/ops/flock_fcntl.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/fence/fence.h"
#include "fs/locks/file/caller_check.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/locks/flock/handle_locks.h"
#include "fs/locks/flock/lease_lock.h"
#include "fs/locks/flock/request.h"
#include "fs/report/loss/holder_leave.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>

/* The unlock of a lost lock fails, but shows that the program no longer relies on the lock. */
static void dismiss_if_lost(struct lock_owner *l)
{
    if (l != NULL && l->adopted == NULL && !lock_owner_check(l))
        lock_owner_notify(l, NOTICE_DISMISSED);
}

/* Return true if the request waits for the text of the lease that it turns into a file. */
static bool defer(fuse_req_t req, struct handle *h, uint64_t owner, const struct lock_want *want)
{
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    struct target target = target_of_inode(h->inode);
    if (want->mode == RANGE_NONE || h->fs->leases.n_live == 0 || h->lost)
        return false;
    if (!lease_text_is_pending(handle_lease(h) != NULL ? h->lease : target_lease(h->fs, &target)))
        return false;
    struct process_id process = process_of_thread(h->fs->processes, (uint32_t)caller->pid);
    struct deferred_call call = {.op = DEFERRED_LOCK, .handle = h, .owner = owner, .want = *want};
    return deferred_call_start(req, lease_lock_find_replaced(h, caller->uid, process), &call);
}

void lock_call_start(fuse_req_t req, struct handle *h, uint64_t owner, const struct lock_want *want)
{
    const struct options *o = h->fs->options;
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    struct lineage lineage;
    fence_note_call(req);
    if ((want->mode != RANGE_NONE && caller_refuse(req)) || defer(req, h, owner, want))
        return;
    if (want->mode == RANGE_NONE && handle_lost(h))
        dismiss_if_lost(lock_owner_find_to_release(h, want->kind, owner));
    if (want->mode == RANGE_NONE)
        holder_leave_on_unlock(req, h, owner, want);
    int r = want->mode != RANGE_NONE && stop_plan_applies(o, true)
                ? process_identify(h->fs->processes, (uint32_t)caller->pid, &lineage)
                : 0;
    if (r == 0) {
        flock_start(req, h, owner, want);
        return;
    }
    LOG_WARN_LIMITED("lock refused: cannot inspect the calling process; check the "
                     "mount's descriptor and memory limits",
                     "uid=%u pid=%d error=\"%s\"", caller->uid, caller->pid, strerror(-r));
    /* Some programs continue without the lock after any error other than EWOULDBLOCK. */
    (void)fs_reply_err(req, want->sleep ? ENOLCK : EWOULDBLOCK);
}

struct lock_want lock_want_of_flock(int op)
{
    return (struct lock_want){
        .kind = LOCK_OWNER_FLOCK,
        .mode = (op & LOCK_EX) != 0   ? RANGE_EXCLUSIVE
                : (op & LOCK_SH) != 0 ? RANGE_SHARED
                                      : RANGE_NONE,
        .sleep = (op & LOCK_NB) == 0,
        .end = RANGE_END,
    };
}

void ops_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, int op)
{
    struct lock_want want = lock_want_of_flock(op);
    struct handle *h = handle_of(req, fi);
    (void)ino;
    if (h == NULL)
        return;
    int error = want.mode != RANGE_NONE && tree_lock_is_at(h->inode->path)
                    ? tree_lock_refusal(req, h->inode->parent)
                    : 0;
    if (error != 0)
        (void)fs_reply_err(req, error);
    else
        lock_call_start(req, h, fi->lock_owner, &want);
}

/* Reply EINVAL to an fcntl(2) request on a tree lock (a lock on a whole directory), which has no
 * byte ranges. Return: true if the request was rejected. */
static bool refuse_tree(fuse_req_t req, const struct handle *h)
{
    bool is_tree = tree_lock_is_at(h->inode->path);
    if (is_tree)
        (void)fs_reply_err(req, EINVAL);
    return is_tree;
}

/* Convert the arguments of an fcntl(2) lock. libfuse has already made the range absolute. A length
 * of 0 extends to the end of the file. */
struct lock_want lock_want_of_fcntl(const struct flock *lock, bool sleep)
{
    return (struct lock_want){
        .kind = LOCK_OWNER_FCNTL,
        .mode = lock->l_type == F_WRLCK   ? RANGE_EXCLUSIVE
                : lock->l_type == F_RDLCK ? RANGE_SHARED
                                          : RANGE_NONE,
        .sleep = sleep,
        .start = (uint64_t)lock->l_start,
        .end = lock->l_len == 0 ? RANGE_END : (uint64_t)lock->l_start + (uint64_t)lock->l_len - 1,
        .pid = lock->l_pid > 0 ? (uint32_t)lock->l_pid : 0,
    };
}

void ops_setlk(
    fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock, int sleep)
{
    struct lock_want want = lock_want_of_fcntl(lock, sleep != 0);
    struct handle *h = handle_of(req, fi);
    (void)ino;
    if (h != NULL && (want.mode == RANGE_NONE || !refuse_tree(req, h)))
        lock_call_start(req, h, fi->lock_owner, &want);
}

struct getlk {
    struct fuse_request request;
    struct handle *handle; /* Holds a reference. */
    uint64_t owner;        /* The kernel's lock owner ID. */
    struct lock_want want;
};

/* Return true if the hold belongs to lock owner `l` (may be NULL). */
static bool is_own(const struct lock_owner *l, const Hf__Hold *h)
{
    if (l == NULL)
        return false;
    if (l->adopted != NULL)
        return l->adopted->token == h->token;
    return bytes_equal(pack_bytes(h->owner), bytes_str(l->text));
}

/* Return true if the caller has lost the hold through another descriptor.  The cluster has it until
 * the mount's release arrives. */
static bool is_own_lost(const struct getlk *g, const Hf__Hold *h)
{
    const struct lock_owner *l = lock_owner_with_text(g->request.fs, pack_bytes(h->owner));
    return l != NULL && l->lost && l->kind == LOCK_OWNER_FCNTL && l->kernel_owner == g->owner;
}

/* Return the holder's PID, or 0 if the holder is on another host. */
static pid_t local_pid(const struct fs *fs, const Hf__Hold *h)
{
    struct buf prefix = BUF_INIT;
    buf_printf(&prefix, "%s/%s/", fs->namer.host, fs->namer.boot);
    bool here = h->owner.len > prefix.size && memcmp(h->owner.data, prefix.data, prefix.size) == 0;
    buf_deinit(&prefix);
    return here && h->pid <= INT32_MAX ? (pid_t)h->pid : 0;
}

static const Hf__Hold *find_conflict(const struct getlk *g, const Hf__Node *node)
{
    const struct lock_owner *l = lock_owner_find(g->handle, LOCK_OWNER_FCNTL, g->owner);
    /* The process's own flock lock on this descriptor does not conflict either. */
    const struct lock_owner *covering =
        lock_owner_find_covering(g->handle, LOCK_OWNER_FCNTL, fuse_request_process(&g->request));
    if (covering != NULL && covering->covers != NULL && covering->covers != l)
        /* The flock lock does conflict if another fcntl owner already shares its hold. */
        covering = NULL;
    const Hf__Hold *first = NULL;
    for (size_t i = 0; i < node->n_holds; i++) {
        const Hf__Hold *h = node->holds[i];
        bool overlaps = h->start <= g->want.end && g->want.start <= UINT64_MAX - h->end_inverted;
        bool are_both_shared = h->mode == LOCK_SHARED && g->want.mode == RANGE_SHARED;
        if (!overlaps || are_both_shared)
            continue;
        if (is_own(l, h) || is_own(covering, h) || is_own_lost(g, h))
            continue;
        if (h->session_bound && lock_owner_is_closed(g->request.fs, pack_bytes(h->owner)))
            continue;
        if (first == NULL || h->start < first->start)
            first = h;
    }
    return first;
}

static struct flock flock_of(bool is_exclusive, uint64_t start, uint64_t end, pid_t pid)
{
    return (struct flock){.l_type = is_exclusive ? F_WRLCK : F_RDLCK,
                          .l_whence = SEEK_SET,
                          .l_start = (off_t)start,
                          .l_len = end >= INT64_MAX ? 0 : (off_t)(end - start + 1),
                          .l_pid = pid};
}

/* Return the reply to F_GETLK for an owner of a pinned lease. */
static struct flock conflict_on_lease(const struct lease *lease,
                                      const struct lock_owner *own,
                                      struct process_id process,
                                      const struct lock_want *want)
{
    const struct byte_range *r;
    const struct lock_owner *l = lease_lock_find_conflict(lease, own, process, want, &r);
    if (l == NULL)
        return (struct flock){.l_type = F_UNLCK, .l_whence = SEEK_SET};
    return flock_of(r->mode == RANGE_EXCLUSIVE, r->start, r->end, (pid_t)l->process.pid);
}

static void on_getlk(void *arg, const struct client_reply *reply)
{
    struct getlk *g = arg;
    struct fs *fs = g->request.fs;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    fuse_req_t request = fuse_request_take(&g->request);
    if (request != NULL && node == NULL) {
        (void)fs_reply_err(request, error);
    } else if (request != NULL) {
        struct flock lock = {.l_type = F_UNLCK, .l_whence = SEEK_SET};
        const Hf__Hold *h = find_conflict(g, node);
        struct process_id process = fuse_request_process(&g->request);
        const struct lease *own =
            lease_lock_find_at_name(g->handle, g->request.caller.uid, process);
        if (h != NULL && own != NULL && h->token == own->token)
            lock = conflict_on_lease(own, lock_owner_find(g->handle, LOCK_OWNER_FCNTL, g->owner),
                                     process, &g->want);
        else if (h != NULL)
            lock = flock_of(h->mode == LOCK_EXCLUSIVE, h->start, UINT64_MAX - h->end_inverted,
                            local_pid(fs, h));
        (void)fs_reply_lock(request, &lock);
    }
    handle_unref(fs, g->handle);
    free(g);
}

static void send_query(struct getlk *g)
{
    const struct lock_owner *l = lock_owner_find(g->handle, LOCK_OWNER_FCNTL, g->owner);
    Hf__Query query = HF__QUERY__INIT;
    query.what = HF__QUERY__WHAT__SHOW;
    struct target target =
        l != NULL && lock_owner_holds(l) ? lock_owner_target(l) : target_of_inode(g->handle->inode);
    target_query(&target, &query);
    query.or_name = g->handle->referent.scope == SCOPE_FILE_OR_NAME;
    query.brief = true;
    query.against = (uint32_t)g->want.mode;
    query.start = g->want.start;
    query.end_inverted = UINT64_MAX - g->want.end;
    if (l != NULL)
        query.owner = pack_binary(bytes_str(l->text));
    cluster_query(&g->request, &query, on_getlk);
}

/* Reply from memory if the caller owns a pinned lease.  Return: false if it does not. */
static bool getlk_on_lease(fuse_req_t req, struct handle *h, uint64_t owner, struct lock_want want)
{
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    struct process_id process = process_of_thread(h->fs->processes, (uint32_t)caller->pid);
    const struct lease *lease = lease_lock_find_lease(h, caller->uid, process);
    if (lease == NULL)
        return false;
    struct flock lock =
        conflict_on_lease(lease, lock_owner_find(h, LOCK_OWNER_FCNTL, owner), process, &want);
    (void)fs_reply_lock(req, &lock);
    return true;
}

void ops_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock)
{
    struct handle *h = handle_of(req, fi);
    (void)ino;
    if (h == NULL || refuse_tree(req, h))
        return;
    if (handle_lost(h)) {
        (void)fs_reply_err(req, ESTALE);
        return;
    }
    referent_apply(h, ON_USE); /* A test of the lock must not leave a file, which blocks O_EXCL. */
    if (getlk_on_lease(req, h, fi->lock_owner, lock_want_of_fcntl(lock, false)))
        return;
    struct getlk *g = xcalloc(1, sizeof *g);
    fuse_request_init(&g->request, req, NULL);
    g->handle = h;
    handle_ref(h);
    g->owner = fi->lock_owner;
    g->want = lock_want_of_fcntl(lock, false);
    send_query(g);
}
