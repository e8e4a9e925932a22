#include "fs/locks/fence/fence.h"

#include "fs/host/sys/blocked_threads.h"
#include "fs/locks/fence/lost_walk.h"
#include "fs/locks/file/tree_lock.h"
#include "fs/locks/flock/owner_index.h"
#include "fs/locks/flock/request.h"
#include "fs/state/inode/path.h"
#include "raftstore/base/fence_list.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

#define LOSSES_MAX  1024u /* Recent losses that are remembered with their holders. */
#define THREADS_MAX 1024u /* Blocked threads that are remembered. */
#define SEARCH_MAX  1024u /* Lock owners that are examined to list the caller's locks. */
#define TURN_STEPS  128u  /* Threads that the searches of /proc examine in one go. */
#define UNRELATED   LINEAGE_MAX

struct recent_loss {
    uint64_t unique; /* The ID of the newest FUSE request at the time. */
    struct process_id holder;
    uid_t uid;
    struct blocked_search *search; /* Owned; NULL once the holder's blocked threads are known. */
};

struct blocked_thread {
    pid_t thread;
    uint64_t unique;     /* That of the losses during which the thread was blocked. */
    bool is_unconfirmed; /* The thread awaited a reply, and this mount has not read its request. */
};

struct fence_state {
    struct recent_loss losses[LOSSES_MAX]; /* Newest first. */
    uint64_t forgotten_unique;             /* `unique` of the newest loss that `losses` lacks. */
    uint64_t loss_ms;                      /* Loop time of the latest loss. */
    unsigned n_simultaneous; /* Number of `losses` with that time and the same `unique`. */
    struct blocked_thread blocked[THREADS_MAX]; /* Oldest first. */
    unsigned n_blocked;
    bool has_unconfirmed;
    unsigned n_searches;  /* Number of `losses` that have a search. */
    unsigned loss_budget; /* Steps that remain for the searches that begin at `loss_ms`. */
    uv_timer_t search_timer;
};

/* The caller of a change.  Its ancestors are read from /proc only if a lock may apply. */
struct caller {
    const struct fuse_request *request;
    struct lineage lineage;
    bool is_read;
    struct process_id last_locker; /* The latest argument of distance_to(), and its result. */
    unsigned last_distance;
};

/* ---- Losses ---- */

struct fence_state *fence_state_new(struct fs *fs)
{
    struct fence_state *s = xcalloc(1, sizeof *s);
    (void)uv_timer_init(fs->loop, &s->search_timer); /* Never fails. */
    s->search_timer.data = fs;
    return s;
}

static void end_search(struct fence_state *s, struct recent_loss *loss)
{
    s->n_searches -= loss->search != NULL;
    blocked_search_free(loss->search);
    loss->search = NULL;
}

void fence_close(struct fence_state *s)
{
    for (unsigned i = 0; i < LOSSES_MAX; i++)
        end_search(s, &s->losses[i]);
    uv_close((uv_handle_t *)&s->search_timer, NULL);
}

struct searched_loss {
    const struct fs *fs;
    uint64_t unique;
};

static void note_blocked(void *arg, pid_t thread, bool awaits_reply)
{
    const struct searched_loss *loss = arg;
    struct fence_state *s = loss->fs->fences;
    /* Before the daemon serves, the request may be one that its predecessor has read. */
    bool is_unconfirmed = awaits_reply && loss->fs->fuse.has_device;
    s->has_unconfirmed |= is_unconfirmed;
    if (s->n_blocked == THREADS_MAX)
        memmove(s->blocked, s->blocked + 1, --s->n_blocked * sizeof s->blocked[0]);
    s->blocked[s->n_blocked++] = (struct blocked_thread){thread, loss->unique, is_unconfirmed};
}

static int served_fd(const struct fs *fs)
{
    return fs->fuse.has_device ? fs->fuse.fd : -1;
}

static void continue_search(const struct fs *fs, struct recent_loss *loss, unsigned *budget)
{
    if (loss->search != NULL && blocked_search_step(loss->search, served_fd(fs), budget,
                                                    &(struct searched_loss){fs, loss->unique}))
        end_search(fs->fences, loss);
}

static void on_search_timer(uv_timer_t *timer)
{
    const struct fs *fs = timer->data;
    unsigned budget = TURN_STEPS;
    for (unsigned i = LOSSES_MAX; i-- > 0 && budget > 0;)
        continue_search(fs, &fs->fences->losses[i], &budget);
    if (fs->fences->n_searches == 0)
        (void)uv_timer_stop(timer);
}

/* Find the blocked threads for the newest loss.  A small holder needs no further turn. */
static void begin_search(const struct fs *fs)
{
    struct fence_state *s = fs->fences;
    struct recent_loss *loss = &s->losses[0];
    /* Without a request in progress, the kernel has locked no inode. */
    if (fs->closed || loss->holder.pid == 0 ||
        (fs->fuse.request_ids == NULL && !blocked_threads_has_unread(served_fd(fs))))
        return;
    for (unsigned i = 1; i < LOSSES_MAX && s->n_searches > 0; i++) {
        if (s->losses[i].uid == loss->uid && process_equal(s->losses[i].holder, loss->holder))
            end_search(s, &s->losses[i]); /* The new search finds the threads that remain. */
    }
    loss->search = blocked_search_new(loss->holder.pid, note_blocked);
    s->n_searches += loss->search != NULL;
    continue_search(fs, loss, &s->loss_budget);
    if (s->n_searches > 0 && !uv_is_active((uv_handle_t *)&s->search_timer))
        (void)uv_timer_start(&s->search_timer, on_search_timer, 1, 1);
}

/* A thread that a search has not reached yet may have been blocked until this request. */
static void note_unsearched(struct fs *fs, pid_t thread, uid_t uid)
{
    const struct fence_state *s = fs->fences;
    struct lineage lineage;
    bool is_read = false;
    for (const struct recent_loss *loss = s->losses; loss < s->losses + LOSSES_MAX; loss++) {
        if (loss->search == NULL || loss->uid != uid ||
            !blocked_search_exclude(loss->search, thread))
            continue;
        if (!is_read)
            (void)process_identify(fs->processes, (uint32_t)thread, &lineage);
        is_read = true;
        if (lineage_contains(&lineage, loss->holder))
            note_blocked(&(struct searched_loss){fs, loss->unique}, thread, false);
    }
}

static void forget_blocked(struct fence_state *s, pid_t thread)
{
    unsigned n = 0;
    for (unsigned i = 0; i < s->n_blocked; i++) {
        if (s->blocked[i].thread != thread)
            s->blocked[n++] = s->blocked[i];
    }
    s->n_blocked = n;
}

void fence_note_loss(const struct lock_owner *l, struct process_id holder)
{
    struct fs *fs = l->file->fs;
    struct fence_state *s = fs->fences;
    if (fs->fuse.current.unique >
        fs->fuse.newest_unique) /* The rate limit may be delaying that request. */
        fs->fuse.newest_unique = fs->fuse.current.unique;
    mount_state_note_loss(fs);
    if (s->loss_ms != uv_now(fs->loop))
        s->loss_budget = TURN_STEPS;
    /* A session loses many locks at once, for which one search of /proc per holder is enough. */
    if (s->loss_ms != uv_now(fs->loop) || s->losses[0].unique != fs->fuse.newest_unique)
        s->n_simultaneous = 0;
    for (unsigned i = 0; i < s->n_simultaneous && i < LOSSES_MAX; i++) {
        if (s->losses[i].uid == l->uid && process_equal(s->losses[i].holder, holder))
            return;
    }
    if (s->losses[LOSSES_MAX - 1].unique > s->forgotten_unique)
        s->forgotten_unique = s->losses[LOSSES_MAX - 1].unique;
    end_search(s, &s->losses[LOSSES_MAX - 1]);
    memmove(s->losses + 1, s->losses, (LOSSES_MAX - 1) * sizeof s->losses[0]);
    s->losses[0] = (struct recent_loss){fs->fuse.newest_unique, holder, l->uid, NULL};
    s->loss_ms = uv_now(fs->loop);
    s->n_simultaneous++;
    begin_search(fs);
}

void fence_note_request(struct fs *fs, pid_t thread, uid_t uid)
{
    struct fence_state *s = fs->fences;
    unsigned n = 0;
    if (s->n_searches > 0)
        note_unsearched(fs, thread, uid);
    if (!s->has_unconfirmed)
        return;
    s->has_unconfirmed = blocked_threads_has_unread(fs->fuse.fd);
    for (unsigned i = 0; i < s->n_blocked; i++) {
        s->blocked[i].is_unconfirmed &= s->blocked[i].thread != thread;
        if (s->has_unconfirmed || !s->blocked[i].is_unconfirmed)
            s->blocked[n++] = s->blocked[i];
    }
    s->n_blocked = n;
}

void fence_note_call(fuse_req_t req)
{
    forget_blocked(fuse_request_fs(req)->fences, fuse_req_ctx(req)->pid);
}

static const struct lineage *lineage_of(struct caller *c)
{
    if (!c->is_read)
        fuse_request_lineage(c->request, &c->lineage);
    c->is_read = true;
    return &c->lineage;
}

/* Return true if the caller has had a loss whose `unique` is in first..last. */
static bool had_loss(struct caller *c, uint64_t first, uint64_t last)
{
    const struct fence_state *s = c->request->fs->fences;
    for (unsigned i = 0; i < LOSSES_MAX && first <= s->losses[i].unique; i++) {
        const struct recent_loss *loss = &s->losses[i];
        if (loss->unique <= last && loss->uid == c->request->caller.uid &&
            (loss->holder.pid == 0 ? lineage_of(c)->n == 0
                                   : lineage_contains(lineage_of(c), loss->holder)))
            return true;
    }
    return false;
}

bool fence_saw_loss(const struct fuse_request *r)
{
    uint64_t start = lost_walk_start(r->fs, &r->caller);
    if (start == 0 || start > r->unique)
        start = r->unique;
    return start <= r->fs->fences->forgotten_unique ||
           had_loss(&(struct caller){.request = r}, start, UINT64_MAX);
}

static bool was_blocked_during_loss(struct caller *c)
{
    const struct fence_state *s = c->request->fs->fences;
    for (const struct blocked_thread *b = s->blocked; b < s->blocked + s->n_blocked; b++) {
        if (b->thread == c->request->caller.pid && had_loss(c, b->unique, b->unique))
            return true;
    }
    return false;
}

/* ---- The caller's locks ---- */

/* Return the number of generations from the caller to the process that acts for a lock, or
 * UNRELATED.  After the locking process has exited, that is its nearest running ancestor. */
static unsigned distance_to(struct caller *c, const struct lock_owner *l)
{
    const struct lineage *lineage = lineage_of(c);
    if (l->n_successors == 0 || lineage->n == 0) /* Only the user identifies a hidden process. */
        return l->n_successors == lineage->n && l->uid == c->request->caller.uid ? 0 : UNRELATED;
    if (process_equal(l->process, c->last_locker))
        return c->last_distance;
    c->last_locker = l->process;
    for (unsigned i = 0; i < l->n_successors; i++) {
        for (c->last_distance = 0; c->last_distance < lineage->n; c->last_distance++) {
            if (process_equal(lineage->ids[c->last_distance], l->successors[i]))
                return c->last_distance;
        }
        if (process_alive(c->request->fs->processes, l->successors[i]))
            break;
    }
    c->last_distance = UNRELATED;
    return UNRELATED;
}

/* A daemon keeps the lock that it inherited, but loses its ancestors.  It may descend from any
 * locking process that started before it and has exited. */
static bool may_rely_on(struct caller *c, const struct lock_owner *l)
{
    if (l->uid != c->request->caller.uid)
        return false;
    if (distance_to(c, l) != UNRELATED)
        return true;
    unsigned n = c->lineage.n_successors;
    return n > 0 && c->lineage.ids[n - 1].start >= l->process.start &&
           !process_alive(c->request->fs->processes, l->process);
}

static bool is_fence(const struct lock_owner *l)
{
    return l->lost ? l->notice != NOTICE_DISMISSED : lock_owner_holds(l);
}

/* Return the next owner whose lost lock still refuses changes, or the first if `after` is NULL. */
static struct lock_owner *next_lost(const struct fs *fs, const struct lock_owner *after)
{
    struct lock_owner *l =
        after != NULL ? LIST_NEXT(after, in_lost) : LIST_FIRST(&fs->flock->lost_owners);
    while (l != NULL && !is_fence(l))
        l = LIST_NEXT(l, in_lost);
    return l;
}

void fence_restored(struct fs *fs)
{
    fs->fences->forgotten_unique = fs->mount_state.loss_unique;
    for (const struct lock_owner *l = next_lost(fs, NULL); l != NULL; l = next_lost(fs, l))
        fence_note_loss(l, successors_first_alive(fs->processes, l->successors, l->n_successors));
}

struct nearest {
    struct lock_owner *owner;
    unsigned rank;
};

/* A lock that has passed beyond the shell that ran flock(1) may have reached a process such as
 * sshd, and must not fence the other users below it. */
static bool may_fence_caller(const struct caller *c, const struct lock_owner *l)
{
    return l->uid == c->request->caller.uid || lineage_contains(&c->lineage, l->process) ||
           (l->n_successors > 1 && lineage_contains(&c->lineage, l->successors[1]));
}

/* Keep the nearer of two locks.  A process's valid lock takes precedence over its lost one. */
static void consider(struct caller *c, struct lock_owner *l, struct nearest *best)
{
    if (!is_fence(l))
        return;
    unsigned rank = 2 * distance_to(c, l) + (l->lost ? 1 : 0);
    if (rank < best->rank && may_fence_caller(c, l))
        *best = (struct nearest){l, rank};
}

/* Return the caller's lock, valid or lost, on a file or its name; or NULL. */
static struct lock_owner *lock_on_target(struct caller *c, struct target file)
{
    struct fs *fs = c->request->fs;
    const char *path = file.path;
    struct target name = {path, file.parent_id, 0, false};
    const struct target addressed = file;
    if (file.file_id == 0)
        file.file_id = fs_entry_at(fs, path);
    /* A new lock of a name that the file has left does not replace a lost lock of the file. */
    bool has_name = file.file_id == fs_entry_at(fs, path);
    struct nearest best = {NULL, 2 * UNRELATED};
    FOREACH_OWNER(l, has_name ? lock_file_find(fs, &name) : NULL)
        consider(c, l, &best);
    FOREACH_OWNER(l, lock_file_find(fs, &file))
        consider(c, l, &best);
    /* A descriptor of a removed file can hold the name. */
    const struct inode *shown = inode_free_lock_at(&fs->inodes, path);
    struct target former = {.file_id = shown != NULL && has_name ? shown->former_file_id : 0};
    FOREACH_OWNER(l, former.file_id != 0 ? lock_file_find(fs, &former) : NULL) {
        if (l->scope == SCOPE_FILE_OR_NAME && l->place != PLACE_MOVED &&
            target_same_name(lock_owner_target(l), name))
            consider(c, l, &best);
    }
    /* The next holder may have replaced the file. */
    for (struct lock_owner *l = next_lost(fs, NULL); l != NULL; l = next_lost(fs, l)) {
        if (target_same_name(target_of_inode(l->handle->inode), name) ||
            (l->place != PLACE_MOVED && target_same_name(lock_owner_target(l), name)))
            consider(c, l, &best);
    }
    const struct lease *lease =
        best.owner != NULL && best.owner->lost ? target_lease(fs, &addressed) : NULL;
    return lease != NULL && fuse_request_owns(c->request, lease) ? NULL : best.owner;
}

/* The same for one of a command's paths. */
static struct lock_owner *lock_on_file(struct caller *c, const Hf__Command *change, size_t index)
{
    char *path = pack_text(change->paths[index]);
    struct lock_owner *l = lock_on_target(
        c, index == 0 ? (struct target){path, change->parent_id, change->file_id, false}
                      : (struct target){path, change->parent2_id, 0, false});
    free(path);
    return l;
}

/* ---- The list in the command ---- */

/* Add a valid lock to the list.  Return: false if the list cannot describe it. */
static bool list_lock(struct fence_list *list, const struct lock_owner *l)
{
    /* A change that is concurrent with an unlock comes after it, but other ranges may remain. */
    if (flock_is_unlocking(l))
        return l->kind == LOCK_OWNER_FLOCK || l->n_unlinks > 0;
    if (list->n == FENCE_LIST_MAX || l->ranges.n > SEARCH_MAX)
        return false;
    struct fence_entry e = {bytes_hash(BYTES_HASH_BEGIN, bytes_str(l->text)), l->ranges.n - 1,
                            l->token};
    for (struct byte_range *r = byte_ranges_from(&l->ranges, 0); r != NULL; r = byte_ranges_next(r))
        e.span += r->end - r->start;
    fence_list_add(list, e);
    return true;
}

struct fence_listing {
    struct caller *caller;
    struct fence_list *list;
};

static bool list_if_relied_on(void *arg, const struct lock_owner *l)
{
    const struct fence_listing *s = arg;
    return !lock_owner_holds(l) || l->lost || !may_rely_on(s->caller, l) || list_lock(s->list, l);
}

/* List all valid locks of the caller.  Return: false if the list is incomplete. */
static bool list_all_locks(struct caller *c, struct fence_list *list)
{
    struct fs *fs = c->request->fs;
    return fs->flock->lock_files == NULL ||
           owner_index_visit(fs, lineage_of(c), SEARCH_MAX, list_if_relied_on,
                             &(struct fence_listing){c, list});
}

/* List the caller's lost locks that may be on the changed file under another name, because the
 * change or the lock is not bound to a file.  Return: their number, even if the list is full. */
static unsigned
list_lost_locks(struct caller *c, const Hf__Command *change, struct fence_list *list)
{
    const struct fs *fs = c->request->fs;
    bool is_by_name = change->op == LOCK_OP_WRITE && (change->file_id | change->token) == 0;
    unsigned n = 0;
    for (struct lock_owner *l = next_lost(fs, NULL); l != NULL && n <= FENCE_LIST_MAX;
         l = next_lost(fs, l)) {
        struct target t = target_of_inode(l->handle->inode);
        if ((t.file_id != 0 && !is_by_name) || tree_lock_is_at(t.path))
            continue;
        struct nearest own = {NULL, 2 * UNRELATED};
        consider(c, l, &own);
        const struct lock_owner *nearest = own.owner != NULL ? lock_on_target(c, t) : NULL;
        if (nearest == NULL || !nearest->lost)
            continue;
        uint64_t hash = bytes_hash(BYTES_HASH_BEGIN, bytes_str(path_name(t.path)));
        if (list->n < FENCE_LIST_MAX)
            fence_list_add(list, (struct fence_entry){hash, t.parent_id, FENCE_LOST | t.file_id});
        n++;
    }
    return n;
}

/* Return: 1 if the list is complete, 0 if it is not, or an error of fence_change(). */
static int list_fences(struct fuse_request *r, const Hf__Command *change, struct fence_list *list)
{
    struct fs *fs = r->fs;
    struct caller c = {.request = r};
    /* A note is part of a hold, and FLUSH only creates an empty file at a free name. */
    if (change->held_token != 0 || change->op == LOCK_OP_NOTE || r->is_flush)
        return 1;
    struct lock_owner *l = r->is_fenced && change->held_by.len > 0
                               ? lock_owner_find_holder(fs, pack_bytes(change->held_by))
                               : NULL;
    if (l != NULL && !l->lost)
        return list_lock(list, l);
    /* A former holder may create the file again in order to lock it. */
    bool may_be_locked = fs->flock->lock_files != NULL && (change->flags & LOCK_F_CREATE) == 0;
    bool is_complete = true;
    for (size_t i = 0; may_be_locked && i < change->n_paths; i++) {
        l = lock_on_file(&c, change, i);
        if (l != NULL && !lock_owner_check(l))
            return -ESTALE;
        if (l != NULL && !list_lock(list, l))
            is_complete = false;
    }
    r->is_fenced = l != NULL; /* The lock on a rename's source does not protect its destination. */
    if (r->is_fenced)
        return is_complete;
    if (fence_saw_loss(r) || was_blocked_during_loss(&c))
        return -EAGAIN;
    is_complete = is_complete && list_all_locks(&c, list);
    unsigned room = is_complete ? FENCE_LIST_MAX - list->n : 0;
    if (may_be_locked && list_lost_locks(&c, change, list) > room)
        return -ESTALE;
    return is_complete;
}

int fence_change(struct fuse_request *r, Hf__Command *change, struct fence_list *list)
{
    int status = list_fences(r, change, list);
    forget_blocked(r->fs->fences, r->caller.pid);
    /* The result of a replayed request may have been lost with the session. */
    if (fuse_request_saw_loss(r) && r->unique <= r->fs->fuse.replayed_unique)
        return -EAGAIN;
    /* Without a list, the change relies on all locks of the mount. */
    r->is_fenced &= status > 0;
    change->fences = pack_binary(status > 0 ? fence_list_bytes(list) : bytes_of(NULL, 0));
    return status < 0 ? status : 0;
}
