#include "fs/report/watch/inotify_internal.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/report/attr/attr.h"
#include "fs/report/loss/lease_rename.h"
#include "fs/report/watch/unused_names.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include "fs/report/watch/state.h"
#include "saved.pb-c.h"

#include <errno.h>
#include <stdlib.h>

#define SWEEP_MS 1000u

/* A file that a process may be watching with inotify, or a name whose lock was released. It is
 * examined after a delay of INOTIFY_AGE_MS. */
struct candidate {
    STAILQ_ENTRY(candidate) link;
    uint64_t number;
    uint64_t since_ms; /* Loop time. */
    char *path;  /* A name released on this mount, perhaps not by unlink(2); or NULL. Owned. */
    mode_t mode; /* File type of `path`. */
    /* The kernel kept the inode after an attempt to evict it, so a process probably watches it. */
    bool probed;
};

/* The file of another client's hold that a local process appears to watch. */
struct watched {
    uint64_t number; /* Inode number; the hash key. */
    struct fs *fs;
    uint64_t probed_ms; /* Loop time. */
    struct subscriber subscriber;
    UT_hash_handle hh;
};

static void on_timer(uv_timer_t *timer);

static void pack(const struct saved *s, struct buf *out)
{
    const struct inotify_state *w =
        (const struct inotify_state *)s; /* `saved` is the first member. */
    uint64_t gone[GONE_SAVED];
    Saved__Watchers m = SAVED__WATCHERS__INIT;
    m.n_gone = w->n_gone < GONE_SAVED ? w->n_gone : GONE_SAVED;
    m.gone = gone;
    for (unsigned i = 0; i < m.n_gone; i++)
        gone[i] = w->ring[(w->n_gone - m.n_gone + i) % GONE_MAX].number;
    pack_add(out, &m.base);
}

static const struct saved_type type = {.kind = SAVED_WATCHERS, .pack = pack};

struct inotify_state *inotify_new(struct fs *fs)
{
    struct inotify_state *w = xcalloc(1, sizeof *w);
    w->fs = fs;
    STAILQ_INIT(&w->candidates);
    (void)uv_timer_init(fs->loop, &w->timer); /* Never fails. */
    w->timer.data = w;
    w->all.on_event = inotify_dir_on_event;
    w->all.on_news = inotify_dir_on_subscription;
    saved_begin(&fs->saved, &w->saved, &type, 0);
    return w;
}

void inotify_start(struct fs *fs)
{
    if (fs->options->dirwatch)
        subscriptions_start(&fs->subscriptions, &fs->watch->inotify_state->all, "");
}

void inotify_close(struct inotify_state *w)
{
    w->closed = true;
    uv_close((uv_handle_t *)&w->timer, NULL);
}

static void candidate_free(struct candidate *c)
{
    free(c->path);
    free(c);
}

static void unwatch(struct inotify_state *w, struct watched *one)
{
    HASH_DEL(w->watched, one);
    subscriptions_stop(&w->fs->subscriptions, &one->subscriber);
    free(one);
}

void inotify_free(struct inotify_state *w)
{
    struct candidate *c;
    struct watched *one, *next;
    while ((c = STAILQ_FIRST(&w->candidates)) != NULL) {
        STAILQ_REMOVE_HEAD(&w->candidates, link);
        candidate_free(c);
    }
    HASH_ITER(hh, w->watched, one, next)
    {
        unwatch(w, one);
    }
    inotify_free_tracked_paths(w);
    subscriptions_stop(&w->fs->subscriptions, &w->all);
    HASH_CLEAR(hh, w->gone);
    saved_end(&w->fs->saved, &w->saved);
    free(w);
}

/* ---- Kernel state ---- */

static bool is_remembered(const struct inotify_state *w, uint64_t number)
{
    struct gone *g;
    HASH_FIND(hh, w->gone, &number, sizeof number, g);
    return g != NULL;
}

static bool is_gone(const struct inotify_state *w, uint64_t number)
{
    const struct inode *i = inode_get(&w->fs->inodes, number);
    return (i != NULL && i->unlinked) || is_remembered(w, number);
}

void inotify_unlinked(struct fs *fs, uint64_t number)
{
    struct inode *i = inode_get(&fs->inodes, number);
    if (i != NULL && i->kind == INODE_HOLD) {
        i->unlinked = true;
        inode_changed(i);
    }
    /* The flag `unlinked` disappears with the inode. Remember the deletion separately if `-o
     * dirwatch` or a watched file could report it a second time. */
    if (fs->options->dirwatch || fs->watch->inotify_state->watched != NULL)
        inotify_replayed(fs, number);
}

static void remember(struct inotify_state *w, uint64_t number)
{
    struct gone *g = &w->ring[w->n_gone % GONE_MAX];
    if (w->n_gone++ >= GONE_MAX)
        HASH_DEL(w->gone, g);
    g->number = number;
    HASH_ADD(hh, w->gone, number, sizeof g->number, g);
    saved_changed(&w->fs->saved, &w->saved);
}

void inotify_replayed(struct fs *fs, uint64_t number)
{
    struct inotify_state *w = fs->watch->inotify_state;
    struct watched *one;
    HASH_FIND(hh, w->watched, &number, sizeof number, one);
    if (one != NULL)
        unwatch(w, one);
    /* Remember only the removal of leases: the inode of a path with flock or fcntl locks can
     * reappear. */
    if ((number & INODE_HOLD_BIT) != 0 && !is_remembered(w, number))
        remember(w, number);
}

static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    struct inotify_state *w = arg;
    const Saved__Watchers *m = (const Saved__Watchers *)message;
    if (w->saved.place != 0)
        return false;
    w->saved.place = place;
    for (size_t i = 0; i < m->n_gone; i++) {
        if (!is_remembered(w, m->gone[i]))
            remember(w, m->gone[i]);
    }
    return true;
}

int inotify_restore(struct fs *fs)
{
    saved_restore(&fs->saved, SAVED_WATCHERS, &saved__watchers__descriptor, take,
                  fs->watch->inotify_state);
    inotify_restore_tracked_paths(fs->watch->inotify_state);
    return 0;
}

bool inotify_is_obsolete(struct fs *fs, const struct notice *n)
{
    return is_gone(fs->watch->inotify_state, n->number);
}

bool inotify_directory_is_known(struct fs *fs, const char *path)
{
    const char *slash = strrchr(path, '/');
    if (slash == NULL)
        return true;
    char *directory = xmemdup(path, (size_t)(slash - path) + 1);
    directory[slash - path] = '\0';
    const struct inode *i = inode_directory_at(&fs->inodes, directory);
    free(directory);
    return i != NULL && i->n_lookups > 0;
}

struct inode *inotify_inode(struct fs *fs, uint64_t number)
{
    struct inode *i = inode_get(&fs->inodes, number);
    return i != NULL && i->n_lookups > 0 ? i : NULL;
}

void inotify_report_deleted(struct fs *fs, uint64_t number, const char *path, mode_t mode)
{
    const struct inode *i = inotify_inode(fs, number);
    if (is_gone(fs->watch->inotify_state, number) ||
        (i == NULL && (!fs->options->dirwatch || !inotify_directory_is_known(fs, path))))
        return;
    inotify_thread_deleted(fs->watch->inotify_thread, i != NULL ? i->path : path, number,
                           i != NULL ? i->type : mode);
}

/* ---- Files ---- */

struct file_query {
    struct fs *fs;
    uint64_t number;
    bool by_id;
};

static void file_query(struct watched *one, bool by_id);

/* Return true if the file that inode `i` represents still exists according to `node`. */
static bool still_exists(const struct inode *i, const Hf__Node *node)
{
    if (node->n_holds < node->holds_total)
        return true; /* The list of holds is truncated. */
    if (node->type == LOCK_NODE_DIRECTORY && (i->is_provisional_dir || i->kind == INODE_DIRECTORY))
        return true; /* The lock directory became a real directory. */
    if (node->file != NULL && (i->kind == INODE_FREE || node->file->id == i->id))
        return true; /* The file remains when the lock is free. */
    for (size_t k = 0; k < node->n_holds; k++) {
        const Hf__Hold *h = node->holds[k];
        if (i->kind == INODE_HOLD ? h->token == i->id : h->session_bound)
            return true;
    }
    return false;
}

static void follow_rename(struct watched *one, struct inode *i, ProtobufCBinaryData new_path)
{
    char *to = pack_text(new_path);
    lease_move_inode(one->fs, i, to);
    subscriptions_stop(&one->fs->subscriptions, &one->subscriber);
    subscriptions_start(&one->fs->subscriptions, &one->subscriber, to);
    free(to);
}

static void on_file_shown(struct watched *one, struct inode *i, const Hf__Node *node, bool by_id)
{
    struct fs *fs = one->fs;
    if (still_exists(i, node)) {
        if (by_id && i->kind == INODE_HOLD &&
            !bytes_equal(pack_bytes(node->path), bytes_str(i->path)))
            follow_rename(one, i, node->path);
    } else if (S_ISDIR(i->type) && !by_id) {
        /* A rename may have preceded the subscription.  After a reported deletion, the kernel would
         * refuse every call that starts in the directory. */
        file_query(one, true);
    } else {
        inotify_report_deleted(fs, one->number, i->path, i->type);
        unwatch(fs->watch->inotify_state, one);
    }
}

static void on_file_response(void *arg, const struct client_reply *reply)
{
    struct file_query *l = arg;
    struct fs *fs = l->fs;
    struct inotify_state *w = fs->watch->inotify_state;
    struct inode *i = inotify_inode(fs, l->number);
    struct watched *one;
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    HASH_FIND(hh, w->watched, &l->number, sizeof l->number, one);
    if (one != NULL && node == NULL)
        subscriptions_again(&fs->subscriptions, &one->subscriber);
    else if (one != NULL && i != NULL && !w->closed)
        on_file_shown(one, i, node, l->by_id);
    free(l);
}

static void file_query(struct watched *one, bool by_id)
{
    struct fs *fs = one->fs;
    Hf__Query query = HF__QUERY__INIT;
    const struct inode *i = inotify_inode(fs, one->number);
    if (i == NULL || fs->failed)
        return;
    struct file_query *l = xcalloc(1, sizeof *l);
    l->fs = fs;
    l->number = one->number;
    l->by_id = by_id;
    struct target target = by_id ? target_of_inode(i) : (struct target){.path = i->path};
    query.what = HF__QUERY__WHAT__SHOW;
    target_query(&target, &query);
    query.brief = true;
    if (client_query(fs->client, &query, fs->options->timeout_ms, false, on_file_response, l) < 0) {
        free(l);
        subscriptions_again(&fs->subscriptions, &one->subscriber);
    }
}

static struct watched *watched_of(struct subscriber *f)
{
    return (struct watched *)((char *)f - offsetof(struct watched, subscriber));
}

static void on_file_news(struct subscriber *f, enum subscriptions_status news, uint64_t index)
{
    (void)news; /* After any status change, the end of the hold may have been missed. */
    (void)index;
    file_query(watched_of(f), false);
}

static void on_file_event(struct subscriber *f, const Hf__Event *e)
{
    struct watched *one = watched_of(f);
    struct fs *fs = one->fs;
    struct inode *i = inotify_inode(fs, one->number);
    if (i == NULL || i->kind == INODE_DIRECTORY) {
        unwatch(fs->watch->inotify_state, one);
    } else if (i->kind == INODE_FREE || (i->is_provisional_dir && e->type == LOCK_EFFECT_ENDED)) {
        if (e->type == LOCK_EFFECT_ENDED || e->type == LOCK_EFFECT_REMOVED)
            file_query(one, false); /* Other holders may remain. */
    } else if (e->token == i->id && e->type == LOCK_EFFECT_ENDED) {
        inotify_report_deleted(fs, one->number, i->path, i->type);
        unwatch(fs->watch->inotify_state, one);
    } else if (e->token == i->id && e->type == LOCK_EFFECT_RENAMED) {
        follow_rename(one, i, e->path2);
    }
}

static void watch(struct fs *fs, const struct inode *i)
{
    struct inotify_state *w = fs->watch->inotify_state;
    struct watched *one;
    uint64_t number = i->number;
    HASH_FIND(hh, w->watched, &number, sizeof number, one);
    if (one != NULL)
        return;
    one = xcalloc(1, sizeof *one);
    one->number = number;
    one->fs = fs;
    one->probed_ms = uv_now(fs->loop);
    one->subscriber.on_event = on_file_event;
    one->subscriber.on_news = on_file_news;
    HASH_ADD(hh, w->watched, number, sizeof one->number, one);
    subscriptions_start(&fs->subscriptions, &one->subscriber, i->path);
}

/* Return true if a watch on this inode depends on events from other clients. */
static bool needs_events(struct fs *fs, const struct inode *i)
{
    if (i->kind == INODE_FREE)
        return !fs->options->dirwatch &&
               lock_file_of(fs, inode_free_lock_at(&fs->inodes, i->path)) == NULL;
    const struct lease *own = leases_find(&fs->leases, i->id);
    return own == NULL || own->state == LEASE_ENDED;
}

static struct candidate *
add_candidate(struct inotify_state *w, uint64_t number, const char *path, mode_t mode)
{
    struct candidate *c = xcalloc(1, sizeof *c);
    c->number = number;
    c->since_ms = uv_now(w->timer.loop);
    c->path = path != NULL ? xstrdup(path) : NULL;
    c->mode = mode;
    if (STAILQ_EMPTY(&w->candidates))
        (void)uv_timer_start(&w->timer, on_timer, INOTIFY_AGE_MS, 0); /* Never fails. */
    STAILQ_INSERT_TAIL(&w->candidates, c, link);
    return c;
}

/* Examine an evicted inode again once the kernel's FORGET has had time to arrive. */
static void await_forget(struct inotify_state *w, struct inode *i)
{
    i->known_ms = uv_now(w->timer.loop);
    add_candidate(w, i->number, NULL, 0)->probed = true;
}

/* Try to evict a file from the kernel's cache, with one notification if the kernel supports it.
 * Return: false if the probe queue is full. */
static bool evict(struct inotify_state *w, struct inode *i)
{
    int r = w->lacks_prune ? -EINVAL : fs_notify_prune(w->fs, i->number);
    w->lacks_prune = r == -EINVAL;
    if (r < 0)
        return inotify_thread_probe(w->fs->watch->inotify_thread, i->path, i->number);
    await_forget(w, i);
    return true;
}

/* Handle an inode that the kernel still caches, so that a process may be watching it. First try to
 * evict it; if it survives, subscribe to its path's events. A lock directory is never evicted:
 * getcwd(2) fails in a working directory whose name a probe has dropped.
 *
 * Return: false if the probe queue is full. */
static bool consider(struct fs *fs, struct inode *i, bool probed)
{
    const struct lock_file *locks =
        i->kind == INODE_FREE ? lock_file_of(fs, inode_free_lock_at(&fs->inodes, i->path)) : NULL;
    if (locks != NULL && locks->inode == i && i->n_open == 0) {
        /* The release after close() is still in flight.  The later eviction of the name also
         * saves the next open() a second LOOKUP. */
        i->known_ms = 0;
        inotify_add_candidate(fs, i);
        return true;
    }
    uint64_t known_ms = i->known_ms;
    i->known_ms = 0;
    if (i->kind == INODE_DIRECTORY || i->n_open > 0 || is_gone(fs->watch->inotify_state, i->number))
        return true;
    if (i->ended) {
        inotify_report_deleted(fs, i->number, i->path, i->type);
    } else if (needs_events(fs, i) && (probed || S_ISDIR(i->type))) {
        watch(fs, i);
    } else if (needs_events(fs, i) && !evict(fs->watch->inotify_state, i)) {
        i->known_ms = known_ms; /* The candidate stays in the queue. */
        return false;
    }
    return true;
}

void inotify_add_candidate(struct fs *fs, struct inode *inode)
{
    struct inotify_state *w = fs->watch->inotify_state;
    if (w->closed || inode->known_ms != 0 || inode->kind == INODE_DIRECTORY || inode->n_open > 0)
        return;
    if (inode->kind == INODE_HOLD && !inode->ended && !needs_events(fs, inode))
        return; /* The mount always learns when its own lease ends. */
    inode->known_ms = uv_now(fs->loop);
    (void)add_candidate(w, inode->number, NULL, 0);
}

/* After a daemon restart, find the files that processes watch again: treat every inode that the
 * kernel references as if it had just been looked up. */
void inotify_restored(struct fs *fs)
{
    struct inode *i, *next;
    HASH_ITER(hh, fs->inodes.by_number, i, next)
    {
        if (i->n_lookups > 0)
            inotify_add_candidate(fs, i);
    }
    unused_names_limit_inodes(fs); /* Versions up to 0.9.0 save any number of unused names. */
}

void inotify_on_done(void *fs, const struct notice *n)
{
    struct inotify_state *w = ((struct fs *)fs)->watch->inotify_state;
    struct inode *i = inotify_inode(fs, n->number);
    if (n->type == NOTICE_PROBE && n->error == ENOENT && !w->closed && i != NULL)
        await_forget(w, i);
}

/* Examine one queued file: report its deletion, or check whether a process watches it. Return:
 * false if this must be retried later. */
static bool process_candidate(struct inotify_state *w, const struct candidate *c)
{
    struct inode *i = inotify_inode(w->fs, c->number);
    if (c->path != NULL)
        inotify_report_deleted(w->fs, c->number, c->path, c->mode);
    else if (i != NULL && i->known_ms == c->since_ms) /* Otherwise a newer candidate exists. */
        return consider(w->fs, i, c->probed);
    return true;
}

/* Unsubscribe from files that the kernel has forgotten, and periodically check whether the others
 * are still watched. */
static void sweep(struct inotify_state *w)
{
    struct watched *one, *next;
    uint64_t now = uv_now(w->timer.loop);
    HASH_ITER(hh, w->watched, one, next)
    {
        struct inode *i = inotify_inode(w->fs, one->number);
        if (i == NULL || i->kind == INODE_DIRECTORY) {
            unwatch(w, one);
        } else if (!S_ISDIR(i->type) && now - one->probed_ms >= INOTIFY_PROBE_MS) {
            one->probed_ms = now;
            (void)evict(w, i); /* Best effort. */
        }
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct inotify_state *w = timer->data;
    struct candidate *c;
    uint64_t now = uv_now(timer->loop);
    while ((c = STAILQ_FIRST(&w->candidates)) != NULL && now - c->since_ms >= INOTIFY_AGE_MS) {
        if (!process_candidate(w, c))
            break;
        STAILQ_REMOVE_HEAD(&w->candidates, link);
        candidate_free(c);
    }
    if (now - w->swept_ms >= SWEEP_MS) {
        w->swept_ms = now;
        sweep(w);
    }
    c = STAILQ_FIRST(&w->candidates); /* The sweep may have added one. */
    if (c != NULL)
        (void)uv_timer_start(timer, on_timer, INOTIFY_AGE_MS - (now - c->since_ms) % INOTIFY_AGE_MS,
                             0);
    else if (w->watched != NULL)
        (void)uv_timer_start(timer, on_timer, SWEEP_MS, 0);
}

/* ---- This mount's holds ---- */

bool inotify_is_own_event(const struct fs *fs, const Hf__Event *e)
{
    return leases_find(&fs->leases, e->token) != NULL ||
           owner_is_of(&fs->namer, pack_bytes(e->owner));
}

void inotify_on_own_event(struct fs *fs, const Hf__Event *e)
{
    struct inotify_state *w = fs->watch->inotify_state;
    if (w->closed || e->type != LOCK_EFFECT_ENDED || e->deadline_ns == 0 ||
        !inotify_is_own_event(fs, e))
        /* Only the end of this mount's leases matters: an flock or fcntl lock has no file of its
         * own. */
        return;
    const struct lease *lease = leases_find(&w->fs->leases, e->token);
    if (lease != NULL && lease->left)
        return; /* The lease's file still exists. */
    if (lease != NULL && lease->is_provisional_dir && lease->state == LEASE_LIVE &&
        e->code == LOCK_RELEASED)
        return; /* The directory still exists, because an entry was created in it. */
    uint64_t number = inode_hold_number(e->token);
    struct inode *i = inotify_inode(fs, number);
    if (i == NULL && !fs->options->dirwatch)
        return;
    char *path = pack_text(e->path);
    mode_t mode = attr_type_of_kind(e->kind);
    if (i != NULL) {
        i->ended = true;
        inode_changed(i);
    }
    if (e->code == LOCK_RELEASED && fs->options->dirwatch)
        add_candidate(w, number, path, mode); /* Delay: the kernel reports an unlink(2) itself. */
    else if (e->code == LOCK_RELEASED)
        inotify_add_candidate(fs, i);
    else if (fs->options->dirwatch || i->n_open == 0)
        inotify_report_deleted(fs, number, path, mode);
    free(path);
}
