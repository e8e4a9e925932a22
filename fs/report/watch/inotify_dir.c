/* Generates inotify events for watched directories with `-o dirwatch` (see inotify.h). */
#include "fs/report/watch/inotify_internal.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/flock/lock_owner.h"
#include "fs/report/attr/attr.h"
#include "fs/report/loss/lease_rename.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include "fs/report/watch/state.h"
#include "saved.pb-c.h"

#include <stdlib.h>

/* A path for which an event alone does not show whether the file appeared or disappeared, so the
 * cluster must be queried. Such a path has flock or fcntl locks of other clients, can have several
 * holders, or has a small file. */
struct tracked_path {
    struct saved saved; /* Must be first. */
    char *path;         /* Hash key. Owned. */
    bool is_new;        /* A write occurred, and the file may not have been reported yet. */
    uint32_t uid;       /* User ID of the writer. */
    bool in_flight;
    bool query_again;
    bool failed; /* The last query failed. */
    UT_hash_handle hh;
};

static void on_tracked_response(void *arg, const struct client_reply *reply);

struct tracked_query {
    struct fs *fs;
    char *path; /* Owned. */
};

static void pack(const struct saved *s, struct buf *out)
{
    const struct tracked_path *c = (const struct tracked_path *)s;
    Saved__ReportedPath m = SAVED__REPORTED_PATH__INIT;
    m.path = pack_binary(bytes_str(c->path));
    m.is_new = c->is_new;
    m.uid = c->uid;
    pack_add(out, &m.base);
}

static const struct saved_type type = {.kind = SAVED_REPORTED_PATH, .pack = pack};

static void tracked_free(struct inotify_state *w, struct tracked_path *c)
{
    HASH_DEL(w->tracked_paths, c);
    saved_end(&w->fs->saved, &c->saved);
    free(c->path);
    free(c);
}

static struct tracked_path *tracked_find(struct inotify_state *w, const char *path)
{
    struct tracked_path *c;
    HASH_FIND_STR(w->tracked_paths, path, c);
    return c;
}

static struct tracked_path *tracked_add(struct inotify_state *w, const char *path)
{
    struct tracked_path *c = xcalloc(1, sizeof *c);
    c->path = xstrdup(path);
    HASH_ADD_KEYPTR(hh, w->tracked_paths, c->path, strlen(c->path), c);
    saved_begin(&w->fs->saved, &c->saved, &type, 0);
    return c;
}

/* Query whether the path still has a holder or a file. */
static void tracked_query(struct fs *fs, struct tracked_path *c)
{
    Hf__Query query = HF__QUERY__INIT;
    c->query_again = c->in_flight;
    if (c->in_flight || fs->failed)
        return;
    struct tracked_query *l = xcalloc(1, sizeof *l);
    l->fs = fs;
    l->path = xstrdup(c->path);
    query.what = HF__QUERY__WHAT__SHOW;
    query.path = pack_binary(bytes_str(c->path));
    query.brief = true;
    if (client_query(fs->client, &query, fs->options->timeout_ms, false, on_tracked_response, l) ==
        0) {
        c->in_flight = true;
        c->failed = false;
        return;
    }
    c->failed = true;
    subscriptions_again(&fs->subscriptions, &fs->watch->inotify_state->all);
    free(l->path);
    free(l);
}

/* Return true if the kernel has already looked up this file at `path`. */
static bool is_known(const struct fs *fs, const char *path, const Hf__File *file)
{
    const struct inode *i = inode_free_lock_at(&fs->inodes, path);
    return i != NULL && i->n_lookups > 0 && file != NULL && i->file_id == file->id;
}

/* Return true if a process may be watching the file at `path`.  Its watch pins only the file, so
 * the kernel may have evicted the directory. */
static bool is_cached(const struct fs *fs, const char *path)
{
    const struct inode *i = inode_free_lock_at(&fs->inodes, path);
    return i != NULL && i->n_lookups > 0;
}

/* Report the creation or deletion that `node` implies. Return: false if the path needs no more
 * tracking. */
static bool tracked_report(struct fs *fs, struct tracked_path *c, const Hf__Node *node)
{
    bool none = node->holds_total == 0 && node->n_holds == 0 && node->file == NULL;
    bool reports = inotify_directory_is_known(fs, c->path);
    if (c->is_new) {
        if (none || (node->file != NULL && node->file->hold_token != 0))
            /* The file is already gone, or belongs to a lease, which has its own events. */
            return false;
        c->is_new = false;
        saved_changed(&fs->saved, &c->saved);
        if (reports && !is_known(fs, c->path, node->file))
            inotify_thread_created(fs->watch->inotify_thread, c->path, INODE_FREE_BIT, S_IFREG,
                                   c->uid);
    } else if (none && (reports || is_cached(fs, c->path))) {
        inotify_thread_deleted(fs->watch->inotify_thread, c->path, INODE_FREE_BIT, S_IFREG);
    }
    return !none;
}

static void on_tracked_response(void *arg, const struct client_reply *reply)
{
    struct tracked_query *l = arg;
    struct fs *fs = l->fs;
    struct inotify_state *w = fs->watch->inotify_state;
    struct tracked_path *c = tracked_find(w, l->path);
    int error;
    const Hf__Node *node = cluster_shown_node(reply, &error);
    if (c != NULL && !w->closed) {
        c->in_flight = false;
        c->failed = node == NULL;
        if (c->query_again) {
            tracked_query(fs, c);
        } else if (c->failed) {
            subscriptions_again(&fs->subscriptions, &w->all);
        } else if (!tracked_report(fs, c, node)) {
            tracked_free(w, c);
        }
    }
    free(l->path);
    free(l);
}

/* Return true if the path already exists locally, through a lock of this mount or a known file. */
static bool exists_locally(struct fs *fs, const char *path)
{
    const struct inode *i = inode_free_lock_at(&fs->inodes, path);
    const struct lock_file *f = lock_file_of(fs, i);
    if (i != NULL && i->n_lookups > 0 && i->file_id != 0)
        return true;
    FOREACH_OWNER(l, f) {
        if (lock_owner_holds(l))
            return true;
    }
    return false;
}

static void on_tracked_event(struct fs *fs, const Hf__Event *e, const char *path)
{
    struct inotify_state *w = fs->watch->inotify_state;
    struct tracked_path *c = tracked_find(w, path);
    if (c == NULL) {
        c = tracked_add(w, path);
        if (e->type == LOCK_EFFECT_GRANTED && !exists_locally(fs, path) &&
            inotify_directory_is_known(fs, path))
            inotify_thread_created(fs->watch->inotify_thread, path, INODE_FREE_BIT, S_IFREG,
                                   e->uid);
    }
    if (e->type == LOCK_EFFECT_ENDED)
        tracked_query(fs, c);
}

/* Handle an event for a small file. A replaced file is removed first, so watchers get both events.
 */
static void file_event(struct fs *fs, const Hf__Event *e, const char *path)
{
    struct tracked_path *c = tracked_find(fs->watch->inotify_state, path);
    if (e->type == LOCK_EFFECT_REMOVED) {
        const struct inode *i = inode_free_lock_at(&fs->inodes, path);
        /* Use the lease's inode number, so that a lease that ended with the file is reported once.
         */
        uint64_t number = i != NULL ? i->number : inode_hold_number(e->token);
        inotify_report_deleted(fs, number, path, S_IFREG);
    } else if (c == NULL) {
        c = tracked_add(fs->watch->inotify_state, path);
        c->is_new = true;
        c->uid = e->uid;
    } else if (!c->is_new) {
        return; /* Only the content changed. */
    }
    if (c != NULL) {
        c->is_new = true;
        saved_changed(&fs->saved, &c->saved);
        tracked_query(fs, c);
    }
}

static bool needs_tracking(const Hf__Event *e)
{
    return e->deadline_ns == 0 || e->mode != LOCK_EXCLUSIVE || e->limit != 0 || e->start != 0 ||
           e->end_inverted != 0;
}

static void lease_event(struct fs *fs, const Hf__Event *e, const char *path)
{
    uint64_t number = inode_hold_number(e->token);
    mode_t mode = attr_type_of_kind(e->kind);
    if (e->type == LOCK_EFFECT_ENDED) {
        inotify_report_deleted(fs, number, path, mode);
    } else if (e->type == LOCK_EFFECT_GRANTED) {
        if (inotify_directory_is_known(fs, path))
            inotify_thread_created(fs->watch->inotify_thread, path, number, mode, e->uid);
    } else if (e->type == LOCK_EFFECT_RENAMED) {
        char *to = pack_text(e->path2);
        lease_move_inode(fs, inotify_inode(fs, number), to);
        if (inotify_directory_is_known(fs, path) && inotify_directory_is_known(fs, to))
            inotify_thread_renamed(fs->watch->inotify_thread, path, to, number, mode);
        free(to);
    }
}

void inotify_dir_on_event(struct subscriber *f, const Hf__Event *e)
{
    struct inotify_state *w =
        (struct inotify_state *)((char *)f - offsetof(struct inotify_state, all));
    struct fs *fs = w->fs;
    bool is_file = cluster_event_is_of_file(e);
    bool changes = e->type == LOCK_EFFECT_GRANTED || e->type == LOCK_EFFECT_ENDED ||
                   e->type == LOCK_EFFECT_RENAMED || is_file;
    if (!changes || (is_file ? cluster_did_to_file(fs, e) : inotify_is_own_event(fs, e)))
        return; /* The kernel saw the change, or inotify_on_own_event() reports it. */
    char *path = pack_text(e->path);
    if (is_file)
        file_event(fs, e, path);
    else if (needs_tracking(e))
        on_tracked_event(fs, e, path);
    else
        lease_event(fs, e, path);
    free(path);
}

void inotify_dir_on_subscription(struct subscriber *f,
                                 enum subscriptions_status news,
                                 uint64_t index)
{
    struct inotify_state *w =
        (struct inotify_state *)((char *)f - offsetof(struct inotify_state, all));
    struct tracked_path *c, *next;
    (void)index;
    if (news == SUBSCRIPTIONS_GAP)
        LOG_WARN("cluster events were missed, so inotify directory events may be incomplete",
                 "paths=%u", (unsigned)HASH_COUNT(w->tracked_paths));
    HASH_ITER(hh, w->tracked_paths, c, next)
    {
        if (news == SUBSCRIPTIONS_GAP || c->failed)
            tracked_query(w->fs, c);
    }
}

static bool take(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    struct inotify_state *w = arg;
    const Saved__ReportedPath *m = (const Saved__ReportedPath *)message;
    char *path = pack_text(m->path);
    bool good = tracked_find(w, path) == NULL;
    if (good) {
        struct tracked_path *c = tracked_add(w, path);
        c->saved.place = place;
        c->is_new = m->is_new;
        c->uid = m->uid;
        c->failed = true; /* Query the path once the subscription is active. */
    }
    free(path);
    return good;
}

void inotify_restore_tracked_paths(struct inotify_state *w)
{
    saved_restore(&w->fs->saved, SAVED_REPORTED_PATH, &saved__reported_path__descriptor, take, w);
}

void inotify_free_tracked_paths(struct inotify_state *w)
{
    struct tracked_path *c, *next;
    HASH_ITER(hh, w->tracked_paths, c, next)
    {
        tracked_free(w, c);
    }
}
