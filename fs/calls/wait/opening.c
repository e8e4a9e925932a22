/* An OPEN in a wait directory, from its arrival until its reply.
 *
 * | state       | meaning                            | event: next state                            |
 * |-------------|------------------------------------|----------------------------------------------|
 * | ARRIVED     | Nothing has been checked.          | cached access: LOCKING; otherwise QUERYING   |
 * | QUERYING    | The cluster must show DIR or NAME. | access is allowed: LOCKING                   |
 * | LOCKING     | The flock code has the request.    | grant: freed; deadline: LOCKING, as LOCK_NB  |
 * | REFUSED     | NAME is not what was expected.     | timer: QUERYING, without the handle          |
 * | INTERRUPTED | The caller has had EINTR.          | same call: QUERYING or LOCKING; timer: freed |
 * | FAILED      | The caller has had another error.  | timer: freed                                 |
 * | RESTORED    | A previous daemon had the request. | replay: LOCKING; end of the replay: freed    |
 *
 * The flock code still uses its request while it replies, so the timer does whatever follows an error. */
#include "fs/calls/wait/internal.h"

#include "fs/calls/ops/ops.h"
#include "fs/calls/ops/rate_limit.h"
#include "fs/calls/ops/state.h"
#include "fs/host/sys/open_files.h"
#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/file/name_access.h"
#include "fs/locks/file/user_access.h"
#include "fs/locks/flock/request.h"
#include "fs/report/attr/attr.h"
#include "fs/report/cache/dir_refresh.h"
#include "fs/report/cache/state.h"
#include "fs/report/loss/job_signal.h"
#include "fs/state/fuse/reply.h"
#include "fs/state/fuse/request_id.h"
#include "fs/state/inode/path.h"
#include "raftstore/base/log.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/param.h>

#define REFUSALS_MAX    32u   /* In a row, without a second of waiting in between. */
#define QUERY_MS_MIN    2000u /* A shorter wait still leaves a query time for an election. */
#define WALK_MS_MAX     1000u
#define CONNECT_POLL_MS 20u

enum opening_state { ARRIVED, QUERYING, LOCKING, REFUSED, INTERRUPTED, FAILED, RESTORED, FREED };

#define STATE(name)        (1u << (name))
#define AFTER_ACCESS_CHECK (STATE(QUERYING) | STATE(LOCKING) | STATE(FAILED))

/* The states that may follow each state.  An opening can be freed in any state. */
static const unsigned next_states[] = {
    [ARRIVED] = AFTER_ACCESS_CHECK | STATE(RESTORED),
    [QUERYING] = AFTER_ACCESS_CHECK | STATE(INTERRUPTED),
    [LOCKING] = STATE(LOCKING) | STATE(REFUSED) | STATE(INTERRUPTED) | STATE(FAILED),
    [REFUSED] = STATE(QUERYING),
    [INTERRUPTED] = AFTER_ACCESS_CHECK,
    [FAILED] = 0,
    [RESTORED] = STATE(LOCKING),
    [FREED] = 0,
};

struct opening {
    struct fs *fs;
    enum opening_state state;
    fuse_req_t req;
    struct fuse_ctx caller;
    struct inode *directory; /* Holds a reference. */
    char *path;              /* Of the lock. */
    fuse_ino_t node;         /* 0 if it has been evicted. */
    uint64_t opened_ino;
    struct handle_wait wait; /* The handle has a copy. */
    struct buf credentials;
    struct handle *handle; /* NULL until access is allowed. */
    struct query *query;   /* While QUERYING. */
    unsigned n_refusals;
    uint64_t locked_ms;          /* Loop time of the latest lock request. */
    uint64_t connect_by_boot_ns; /* Until then, the mount may still be connecting; or 0. */
    struct boot_timer timer;
    LIST_ENTRY(opening) link;
    UT_hash_handle hh; /* While INTERRUPTED or RESTORED. */
};

struct query {
    struct fuse_request request; /* Must be first. */
    struct opening *opening;     /* NULL after an interrupt. */
    uint64_t asked_mono_ns;
};

static void on_timer(struct boot_timer *timer);

static struct opening *opening_new(struct fs *fs, struct inode *directory, char *path)
{
    struct opening *o = xcalloc(1, sizeof *o);
    o->fs = fs;
    o->directory = directory;
    inode_ref(directory);
    o->path = path;
    o->timer = (struct boot_timer){.cb = on_timer, .arg = o};
    LIST_INSERT_HEAD(&fs->wait->openings, o, link);
    return o;
}

/* Enter a state, and set the timer.  @due_boot_ns: 0 stops it. */
static void enter(struct opening *o, enum opening_state state, uint64_t due_boot_ns)
{
    struct wait_state *w = o->fs->wait;
    assert(state == FREED || (next_states[o->state] & STATE(state)) != 0);
    assert(state != LOCKING || o->handle != NULL);
    assert(state != QUERYING || o->handle == NULL);
    if (o->state == INTERRUPTED)
        HASH_DEL(w->interrupted, o);
    if (o->state == RESTORED)
        HASH_DEL(w->restored, o);
    o->state = state;
    if (state == INTERRUPTED)
        HASH_ADD(hh, w->interrupted, caller.pid, sizeof o->caller.pid, o);
    if (state == RESTORED)
        HASH_ADD(hh, w->restored, wait.unique, sizeof o->wait.unique, o);
    if (due_boot_ns != 0)
        boot_timer_set(client_timers(o->fs->client), &o->timer, due_boot_ns);
    else if (o->timer.armed)
        boot_timer_stop(client_timers(o->fs->client), &o->timer);
}

static uint64_t after_ms(uint64_t ms)
{
    return clock_boot_ns(clock_system()) + ms * NS_PER_MS;
}

/* Let the mount reach the leader before a deadline counts a missing connection as an outage. */
static void allow_connecting(struct opening *o)
{
    o->connect_by_boot_ns = after_ms(MIN(QUERY_MS_MIN, o->fs->options->timeout_ms));
}

static void drop_handle(struct opening *o)
{
    if (o->handle != NULL && !o->fs->closed)
        flock_drop_handle(o->handle);
    o->handle = NULL;
}

static void opening_free(struct opening *o)
{
    enter(o, FREED, 0);
    drop_handle(o);
    LIST_REMOVE(o, link);
    inode_unref(&o->fs->inodes, o->directory);
    buf_deinit(&o->credentials);
    free(o->path);
    free(o);
}

static void await_restart(struct opening *o)
{
    enter(o, INTERRUPTED, after_ms(FLOCK_RESTART_WAIT_MS + o->wait.walk_ms));
}

/* After ESTALE, the kernel resolves the path again and repeats the request once. */
static int fail(struct opening *o, int error)
{
    if (error == EINTR)
        await_restart(o);
    else
        enter(o, FAILED, after_ms(0));
    return fs_reply_err(o->req, error);
}

/* ---- Locking ---- */

/* Turn the reply to the lock request into the reply to OPEN. */
static int on_locked(fuse_req_t req, int error, void *arg)
{
    struct opening *o = arg;
    struct handle *h = o->handle;
    if (error == 0) {
        h->wait.unique = 0;
        job_signal_on_open(h, (uint32_t)o->caller.pid);
        handle_changed(h);
        if (!h->wait.keeps_size) /* The next open of the name then restores its size. */
            fs_notify_attr_changed(o->fs, o->node);
        o->handle = NULL;
        opening_free(o);
        return fs_reply_open(req, &(struct fuse_file_info){.fh = h->number, .direct_io = 1});
    }
    if (error == ETIME) /* on_deadline() continues. */
        return 0;
    if (uv_now(o->fs->loop) - o->locked_ms > 1000)
        o->n_refusals = 0;
    if ((error != ESTALE && (error != EACCES || o->caller.uid == 0)) ||
        ++o->n_refusals > REFUSALS_MAX)
        return fail(o, error);
    enter(o, REFUSED, after_ms(0));
    return 0;
}

static struct handle *new_handle(const struct opening *o)
{
    struct inode *i = inode_new_private(&o->fs->inodes, o->directory, o->path);
    inode_store_ownership(
        i, (struct ownership){o->caller.uid, inode_group_for(o->directory, o->caller.gid),
                              0666u & ~open_files_umask((uint32_t)o->caller.pid)});
    struct handle *h = handle_new(o->fs, i->number, i, NULL);
    handle_set_user(h, o->caller.uid);
    inode_unref(&o->fs->inodes, i);
    buf_add(&h->credentials, o->credentials.data, o->credentials.size);
    h->reading = POLL_READING_OPENED;
    return h;
}

/* Pass the request to a FLOCK handler.  May free `o`. */
static void lock(struct opening *o, const struct fuse_lowlevel_ops *ops)
{
    struct handle *h = o->handle = o->handle != NULL ? o->handle : new_handle(o);
    h->wait = o->wait;
    h->opened_ino = o->opened_ino;
    handle_changed(h);
    o->locked_ms = uv_now(o->fs->loop);
    o->fs->fuse.current.unique = o->wait.unique;
    enter(o, LOCKING, o->wait.is_final ? 0 : o->wait.until_boot_ns);
    request_id_redirect(o->req, (struct reply_redirect){on_locked, o});
    ops->flock(o->req, h->inode->number, &(struct fuse_file_info){.fh = h->number},
               (o->wait.spec.is_shared ? LOCK_SH : LOCK_EX) | (o->wait.is_final ? LOCK_NB : 0));
}

/* Silence does not show that the lock is busy: the wait may be shorter than a round trip, or the quorum
 * may just have been lost.  A last attempt without waiting decides. */
static void on_deadline(struct opening *o)
{
    if (user_rate_cancel(o->fs->ops->rate, o->req))
        return;
    if (!client_in_touch(o->fs->client)) {
        if (after_ms(0) < o->connect_by_boot_ns)
            enter(o, LOCKING, after_ms(CONNECT_POLL_MS));
        else
            (void)flock_end_wait(o->handle, ETIMEDOUT);
    } else if (flock_end_wait(o->handle, ETIME)) {
        o->wait.is_final = true;
        lock(o, &fs_ops); /* rate= has already counted this call. */
    }
}

/* ---- Access ---- */

static void on_query_interrupted(struct fuse_request *request)
{
    struct query *q = (struct query *)request;
    if (q->opening != NULL)
        await_restart(q->opening);
    q->opening = NULL;
}

static void query(struct opening *o, struct target target, client_reply_cb cb)
{
    struct query *q = o->query = xcalloc(1, sizeof *q);
    q->opening = o;
    q->asked_mono_ns = clock_mono_ns(clock_system());
    enter(o, QUERYING, 0);
    fuse_request_init(&q->request, o->req, on_query_interrupted);
    if (o->wait.spec.ms != 0) {
        uint64_t now_boot_ns = after_ms(0);
        uint64_t left_ns = MAX(o->wait.until_boot_ns, after_ms(QUERY_MS_MIN)) - now_boot_ns;
        q->request.until_mono_ns = MIN(q->request.until_mono_ns, q->asked_mono_ns + left_ns);
    }
    cluster_show(&q->request, target, SHOW_BRIEF, cb);
}

/* Free a query.  Return: its opening, or NULL if that does not continue. */
static struct opening *
query_end(struct query *q, const struct client_reply *reply, const Hf__Node **ret_node)
{
    struct opening *o = q->opening;
    int error;
    *ret_node = cluster_shown_node(reply, &error);
    timed_out_walk_end(&q->request);
    if (error == 0 && q->request.walk != WALK_CURRENT) /* The path may now lead elsewhere. */
        error = ESTALE;
    if (o != NULL)
        (void)fuse_request_take(&q->request);
    else
        fuse_request_reply_errno(&q->request, EIO);
    free(q);
    if (o != NULL && error != 0)
        (void)fail(o, error);
    else if (o != NULL && !client_in_touch(o->fs->client)) /* A follower has shown a quorum. */
        allow_connecting(o);
    return error == 0 ? o : NULL;
}

/* Read the caller's credentials.  Return: true if the caller may create the name. */
static bool may_create(struct opening *o)
{
    const struct inode *d = o->directory;
    o->credentials.size = 0;
    name_access_credentials(o->req, &o->credentials);
    if (o->caller.uid == d->uid && d->uid != 0) /* credentials_allow() exempts the owner. */
        return (d->perm & S_IWUSR) != 0;
    return credentials_allow(buf_bytes(&o->credentials), d->uid, d->gid, d->perm, NEEDS_WRITE);
}

/* Apply the rules of `holdfast run` to what has the name.  Return: 0, or a positive errno. */
static int check_name(struct opening *o, const Hf__Node *node)
{
    bool is_creator = may_create(o);
    bool is_allowed = name_access_allows(&o->credentials, node, NEEDS_LOCK);
    o->wait.entry_id = !is_creator && node->file != NULL ? node->file->id : 0;
    if (node->type == LOCK_NODE_DIRECTORY && node->n_holds == 0)
        return EISDIR;
    bool has_lasting_file = node->file != NULL && (node->file->hold_token == 0 ||
                                                   node->file->n_links > 1 || node->n_holds == 0);
    if (has_lasting_file || !is_creator)
        return is_allowed && (node->file != NULL || node->n_holds > 0) ? 0 : EACCES;
    /* The mode of a lease ends with it, so it does not keep the caller out of the queue. */
    if (!is_allowed) {
        o->credentials.size = 0;
        user_access_credentials(
            &(struct access_user){.uid = node->holds[0]->uid, .gid = o->caller.gid},
            &o->credentials);
    }
    return 0;
}

static void on_name(void *arg, const struct client_reply *reply)
{
    const Hf__Node *node;
    struct opening *o = query_end(arg, reply, &node);
    if (o == NULL)
        return;
    int error = check_name(o, node);
    if (error != 0)
        (void)fail(o, error);
    else
        lock(o, &o->fs->wait->next);
}

static void check_directory(struct opening *o)
{
    if (o->n_refusals == 0 && may_create(o)) {
        lock(o, &o->fs->wait->next);
    } else {
        query(o, target_of_name(o->directory, o->path), on_name);
    }
}

static void on_directory(void *arg, const struct client_reply *reply)
{
    uint64_t asked_mono_ns = ((const struct query *)arg)->asked_mono_ns;
    const Hf__Node *node;
    struct opening *o = query_end(arg, reply, &node);
    if (o == NULL)
        return;
    const struct inode *d = o->directory;
    bool is_directory = node->directory_id == inode_directory_id(d);
    bool is_unchanged =
        d->uid == node->uid && d->gid == node->gid && d->perm == (node->perm & 07777u);
    if (is_directory)
        attr_update_directory(o->directory, node, asked_mono_ns);
    /* The kernel has checked the search permission against the earlier attributes. */
    if (is_directory ? is_unchanged : d->kind == INODE_HOLD && attr_has_hold(node, d->id))
        check_directory(o);
    else
        (void)fail(o, ESTALE);
}

static void check_access(struct opening *o)
{
    struct fs *fs = o->fs;
    struct fuse_request walker = {.fs = fs, .caller = o->caller};
    bool is_fresh = o->caller.uid == 0 || attr_directory_fresh_s(fs, o->directory) > 0;
    dir_refresh_on_use(fs->cache->dir_refresh, o->directory, true);
    bool is_cached = is_fresh && timed_out_walk_state(&walker) == WALK_CURRENT;
    if (is_cached && client_in_touch(fs->client) && o->n_refusals == 0)
        check_directory(o);
    else
        query(o, target_of_inode(o->directory), on_directory);
}

/* ---- Events ---- */

static void on_timer(struct boot_timer *timer)
{
    struct opening *o = timer->arg;
    if (o->state == LOCKING) {
        on_deadline(o);
    } else if (o->state == REFUSED) {
        drop_handle(o);
        check_access(o);
    } else {
        opening_free(o);
    }
}

/* Estimate how long a repeated call needs to resolve `path`, with two queries for each directory. */
static uint64_t walk_ms(const struct fs *fs, const char *path)
{
    uint64_t ms = 0;
    for (; path != NULL; path = strchr(path + 1, '/'))
        ms += fs->cache->root_timeout_ms;
    return MIN(ms, WALK_MS_MAX);
}

static bool is_same_user(const struct fuse_ctx *a, const struct fuse_ctx *b)
{
    return a->uid == b->uid && a->gid == b->gid;
}

static bool wants_same_lock(const struct opening *o,
                            const struct inode *directory,
                            const char *path,
                            struct wait_spec spec)
{
    struct wait_spec own = o->wait.spec;
    if (o->directory != directory || strcmp(o->path, path) != 0)
        return false;
    return own.ms == spec.ms && own.limit == spec.limit && own.is_shared == spec.is_shared;
}

/* Return the opening of the call that this one repeats after EINTR, or a new one.  No program has a
 * descriptor of the former, so it passes on only a place in the queue and a deadline. */
static int opening_for(fuse_req_t req, const struct wait_node *node, struct opening **ret)
{
    struct fs *fs = fuse_request_fs(req);
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    struct wait_spec spec;
    struct inode *directory;
    struct opening *o;
    char *path;
    if (node == NULL || fs->options->no_wait_dirs || !wait_spec_parse(node->path, &spec))
        return ESTALE;
    int r = tree_lock_child(fs, node->directory, path_name(node->path), &directory, &path);
    if (r < 0)
        return -r;
    HASH_FIND(hh, fs->wait->interrupted, &caller->pid, sizeof caller->pid, o);
    if (o != NULL && is_same_user(&o->caller, caller) &&
        wants_same_lock(o, directory, path, spec)) {
        free(path);
    } else {
        if (o != NULL) /* The thread must not queue behind its own abandoned call. */
            opening_free(o);
        o = opening_new(fs, directory, path);
        o->wait = (struct handle_wait){.spec = spec,
                                       .until_boot_ns = after_ms(spec.ms),
                                       .is_final = spec.ms == 0,
                                       .walk_ms = walk_ms(fs, path)};
    }
    o->opened_ino = inode_public_number(node->number);
    *ret = o;
    return 0;
}

void opening_begin(fuse_req_t req, const struct wait_node *node, bool truncates)
{
    struct fs *fs = fuse_request_fs(req);
    struct opening *o;
    HASH_FIND(hh, fs->wait->restored, &fs->fuse.current.unique, sizeof fs->fuse.current.unique, o);
    int error = o == NULL ? opening_for(req, node, &o) : 0;
    if (o == NULL) {
        (void)fs_reply_err(req, error);
        return;
    }
    o->req = req;
    o->node = node != NULL ? node->number : 0;
    o->wait.keeps_size = !truncates;
    o->caller = *fuse_req_ctx(req);
    o->wait.unique = request_id_keep(req);
    if (o->handle != NULL)
        lock(o, &fs->wait->next);
    else
        check_access(o);
}

int wait_restore(struct fs *fs)
{
    struct handle *h;
    wait_nodes_restore(fs);
    LIST_FOREACH(h, &fs->files->handles, link) {
        if (h->wait.unique == 0 || h->inode->parent == NULL)
            continue;
        struct opening *o = opening_new(fs, h->inode->parent, xstrdup(h->inode->path));
        o->handle = h;
        o->wait = h->wait;
        o->opened_ino = h->opened_ino;
        allow_connecting(o);
        enter(o, RESTORED, 0);
    }
    return 0;
}

void wait_restored(struct fs *fs)
{
    struct opening *o, *next;
    LIST_FOREACH_SAFE(o, &fs->wait->openings, link, next) {
        if (o->state == RESTORED)
            opening_free(o);
    }
}

void wait_close(struct fs *fs)
{
    struct opening *o, *next;
    LIST_FOREACH_SAFE(o, &fs->wait->openings, link, next) {
        if (o->state == QUERYING)
            o->query->opening = NULL;
        else if (o->state == LOCKING) /* A closed mount grants no lock, so the reply is an error. */
            (void)request_id_take_redirect(o->req);
        else if (o->state == REFUSED)
            (void)fs_reply_err(o->req, EIO);
        opening_free(o);
    }
}
