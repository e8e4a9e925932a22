#include "tools/cli/top/model.h"

#include "raftstore/base/buf.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/event_line.h"
#include "raftstore/wire/pack.h"
#include "tools/cli/core/cli.h"

#include <assert.h>
#include <stdlib.h>

/* ---- Holders and waiters --------------------------------------------------------------------- */

static struct top_party *party_find(struct top_parties *list, uint64_t a, uint64_t b)
{
    struct top_party *p;
    TAILQ_FOREACH(p, list, link) {
        if (p->key[0] == a && p->key[1] == b)
            return p;
    }
    return NULL;
}

static void party_drop(struct top_parties *list, unsigned *n, struct top_party *p)
{
    if (p == NULL)
        return;
    TAILQ_REMOVE(list, p, link);
    --*n;
    free(p->note);
    free(p->holder);
    free(p);
}

/* Insert a holder or waiter.  It replaces the entry with the same key, or is appended. */
static struct top_party *party_set(struct top_model *b,
                                   struct top_parties *list,
                                   unsigned *n,
                                   const uint64_t key[2],
                                   struct bytes owner,
                                   uint64_t now_ms)
{
    struct top_party *old = party_find(list, key[0], key[1]);
    struct top_party *p = xcalloc(1, sizeof *p + owner.size + 1);
    p->key[0] = key[0];
    p->key[1] = key[1];
    p->round = b->round;
    p->updated_ms = now_ms;
    p->size = owner.size;
    if (owner.size > 0)
        memcpy(p->owner, owner.data, owner.size);
    if (old != NULL)
        TAILQ_INSERT_BEFORE(old, p, link);
    else
        TAILQ_INSERT_TAIL(list, p, link);
    ++*n;
    party_drop(list, n, old);
    return p;
}

static void parties_clear(struct top_parties *list, unsigned *n)
{
    while (!TAILQ_EMPTY(list))
        party_drop(list, n, TAILQ_FIRST(list));
}

/* Remove the holders or waiters that were not updated since the full listing number `round` began.
 */
static void parties_sweep(struct top_parties *list, unsigned *n, unsigned round)
{
    struct top_party *p = TAILQ_FIRST(list), *next;
    for (; p != NULL; p = next) {
        next = TAILQ_NEXT(p, link);
        if (p->round != round)
            party_drop(list, n, p);
    }
}

/* ---- Locks ----------------------------------------------------------------------------------- */

void top_model_init(struct top_model *b, struct bytes prefix)
{
    *b = (struct top_model){.prefix = prefix};
    TAILQ_INIT(&b->stale);
}

static struct top_lock *lock_find(struct top_model *b, struct bytes path)
{
    struct top_lock *l = NULL;
    if (b->locks != NULL)
        HASH_FIND(hh, b->locks, path.data, path.size, l);
    return l;
}

static struct top_lock *lock_at(struct top_model *b, struct bytes path)
{
    struct top_lock *l = lock_find(b, path);
    if (l != NULL)
        return l;
    l = xcalloc(1, sizeof *l + path.size + 1);
    TAILQ_INIT(&l->holds);
    TAILQ_INIT(&l->waiters);
    l->size = path.size;
    memcpy(l->path, path.data, path.size);
    HASH_ADD_KEYPTR(hh, b->locks, l->path, l->size, l);
    ARRAY_RESERVE(b->by_name, b->n_by_name + b->n_fresh, b->n_alloc);
    b->by_name[b->n_by_name + b->n_fresh++] = l;
    return l;
}

static void set_stale(struct top_model *b, struct top_lock *l, bool stale)
{
    if (stale && !l->is_stale)
        TAILQ_INSERT_TAIL(&b->stale, l, stale);
    if (!stale && l->is_stale)
        TAILQ_REMOVE(&b->stale, l, stale);
    l->is_stale = stale;
}

static void lock_free(struct top_model *b, struct top_lock *l)
{
    set_stale(b, l, false);
    parties_clear(&l->holds, &l->n_holds);
    parties_clear(&l->waiters, &l->n_waiters);
    assert(b->locks != NULL); /* The table contains `l`. */
    HASH_DEL(b->locks, l);
    free(l);
}

void top_model_deinit(struct top_model *b)
{
    for (size_t i = 0; i < b->n_by_name + b->n_fresh; i++)
        lock_free(b, b->by_name[i]);
    free(b->by_name);
}

/* Advance the lock's grant counters, clearing those older than a minute. */
static void turn(struct top_lock *l, uint64_t now_ms)
{
    uint64_t slot = now_ms / TOP_MODEL_SLOT_MS;
    for (unsigned i = 0; i < TOP_MODEL_SLOTS && l->slot < slot; i++)
        l->taken[++l->slot % TOP_MODEL_SLOTS] = 0;
    if (l->slot < slot)
        l->slot = slot;
}

/* ---- Events ---------------------------------------------------------------------------------- */

static struct top_party *
on_granted(struct top_model *b, struct top_lock *l, const Hf__Event *e, uint64_t now_ms)
{
    const uint64_t key[2] = {e->token, e->start};
    struct top_party *p = party_set(b, &l->holds, &l->n_holds, key, pack_bytes(e->owner), now_ms);
    p->since_wall_ms = e->wall_ms;
    p->mode = e->mode;
    p->limit = e->limit;
    if (e->deadline_ns > e->stamp_ns)
        p->ends_ms = now_ms + (e->deadline_ns - e->stamp_ns) / 1000000;
    if (e->waited)
        party_drop(&l->waiters, &l->n_waiters, party_find(&l->waiters, e->session_id, e->seq));
    return p;
}

static void on_queued(struct top_model *b, struct top_lock *l, const Hf__Event *e, uint64_t now_ms)
{
    const uint64_t key[2] = {e->session_id, e->seq};
    struct top_party *p =
        party_set(b, &l->waiters, &l->n_waiters, key, pack_bytes(e->owner), now_ms);
    p->since_wall_ms = e->wall_ms;
    p->mode = e->mode;
    p->limit = e->limit;
}

static void on_renewed(struct top_lock *l, const Hf__Event *e, uint64_t now_ms)
{
    struct top_party *p = party_find(&l->holds, e->token, e->start);
    if (p != NULL && e->deadline_ns > e->stamp_ns)
        p->ends_ms = now_ms + (e->deadline_ns - e->stamp_ns) / 1000000;
}

static bool is_shown(const struct top_model *b, struct bytes path)
{
    return path.size > 0 && !event_path_is_removed(path) && path.size >= b->prefix.size &&
           memcmp(path.data, b->prefix.data, b->prefix.size) == 0;
}

/* Apply an event that moves a held lock to another name.  Waiters may have moved with it without an
 * event of their own, so both names are queried again if there were any. */
static void on_renamed(struct top_model *b, const Hf__Event *e, uint64_t now_ms)
{
    struct top_lock *from = lock_find(b, pack_bytes(e->path));
    struct top_party *old = from != NULL ? party_find(&from->holds, e->token, e->start) : NULL;
    uint64_t since_wall_ms = old != NULL ? old->since_wall_ms : e->wall_ms;
    if (from != NULL)
        party_drop(&from->holds, &from->n_holds, old);
    bool had_waiters = from != NULL && from->n_waiters + from->more_waiters > 0;
    if (had_waiters)
        set_stale(b, from, true);
    if (!is_shown(b, pack_bytes(e->path2)))
        return;
    struct top_lock *to = lock_at(b, pack_bytes(e->path2));
    on_granted(b, to, e, now_ms)->since_wall_ms = since_wall_ms;
    if (had_waiters || from == NULL) /* The waiters of a lock outside the prefix are unknown. */
        set_stale(b, to, true);
}

/* Invalidate a lock's cached notes (the holders' descriptive text) after a write to a note or to
 * the file that supplies one. */
static void on_noted(struct top_model *b, const Hf__Event *e)
{
    struct top_lock *l = lock_find(b, pack_bytes(e->path));
    struct top_party *p;
    if (l == NULL)
        return;
    TAILQ_FOREACH(p, &l->holds, link)
        p->is_noted = false;
}

static bool lacks_notes(const struct top_parties *list, uint64_t now_ms)
{
    const struct top_party *p;
    TAILQ_FOREACH(p, list, link) {
        if (!p->is_noted && now_ms - p->updated_ms >= TOP_MODEL_NOTE_MS)
            return true;
    }
    return false;
}

bool top_model_want_notes(struct top_model *b, struct top_lock *l, uint64_t now_ms)
{
    if (l->is_stale || !(lacks_notes(&l->holds, now_ms) || lacks_notes(&l->waiters, now_ms)))
        return false;
    set_stale(b, l, true);
    return true;
}

void top_model_apply_event(struct top_model *b, const Hf__Event *e, uint64_t now_ms, bool replay)
{
    if (e->type == LOCK_EFFECT_RENAMED)
        on_renamed(b, e, now_ms);
    if (e->type == LOCK_EFFECT_NOTED || e->type == LOCK_EFFECT_FILE)
        on_noted(b, e);
    if (!is_shown(b, pack_bytes(e->path)) || e->type < LOCK_EFFECT_GRANTED ||
        e->type > LOCK_EFFECT_ENDED)
        return; /* Ignore session, directory and file events. */
    struct top_lock *l = lock_at(b, pack_bytes(e->path));
    switch (e->type) {
    case LOCK_EFFECT_GRANTED:
        (void)on_granted(b, l, e, now_ms);
        turn(l, now_ms);
        l->taken[l->slot % TOP_MODEL_SLOTS] += replay ? 0 : 1;
        break;
    case LOCK_EFFECT_QUEUED:
        on_queued(b, l, e, now_ms);
        break;
    case LOCK_EFFECT_REFUSED:
        party_drop(&l->waiters, &l->n_waiters, party_find(&l->waiters, e->session_id, e->seq));
        break;
    case LOCK_EFFECT_RENEWED:
        on_renewed(l, e, now_ms);
        break;
    case LOCK_EFFECT_ENDED:
        party_drop(&l->holds, &l->n_holds, party_find(&l->holds, e->token, e->start));
        if (l->n_waiters > 0) /* Another lock may block the waiters now. */
            TAILQ_FIRST(&l->waiters)->is_noted = false;
        break;
    default:
        break;
    }
    bool is_part = e->start != 0 || e->end_inverted != 0;
    if (is_part || e->type == LOCK_EFFECT_CONVERTED || l->more_holds + l->more_waiters > 0)
        set_stale(b, l, true);
}

/* ---- Listings -------------------------------------------------------------------------------- */

static void set_holder(struct top_party *p, struct holder holder)
{
    struct buf text = BUF_INIT;
    p->is_noted = true;
    if (!holder_is_process(&holder) && !holder.origin.is_gateway)
        return;
    holder_describe(&text, &holder);
    buf_add(&text, "", 1);
    p->holder = xmemdup(text.data, text.size); /* The copy has no spare capacity. */
    p->chose_owner = holder_is_process(&holder) && holder_chose_owner(&holder);
    buf_deinit(&text);
}

static void add_hold(struct top_model *b, struct top_lock *l, const Hf__Hold *h, uint64_t now_ms)
{
    const uint64_t key[2] = {h->token, h->start};
    struct top_party *p = party_set(b, &l->holds, &l->n_holds, key, pack_bytes(h->owner), now_ms);
    p->since_wall_ms = h->since_wall_ms;
    p->mode = h->mode;
    p->limit = h->limit;
    p->ends_ms = h->session_bound ? 0 : now_ms + h->remaining_ms;
    set_holder(p, holder_of_hold(h));
    p->note_size = h->note.len;
    if (h->note.len > 0) {
        p->note = xcalloc(1, h->note.len + 1);
        memcpy(p->note, h->note.data, h->note.len);
    }
}

static void
add_waiter(struct top_model *b, struct top_lock *l, const Hf__Waiter *w, uint64_t now_ms)
{
    const uint64_t key[2] = {w->session_id, w->seq};
    struct top_party *p =
        party_set(b, &l->waiters, &l->n_waiters, key, pack_bytes(w->owner), now_ms);
    p->since_wall_ms = w->since_wall_ms;
    p->mode = w->mode;
    p->limit = w->limit;
    set_holder(p, holder_of_waiter(w));
    struct bytes path = bytes_of(l->path, l->size);
    /* A holder of the same lock is in the rows above. */
    bool shows_blocker = w->blocker != NULL && (w->blocker->hold == NULL ||
                                                !bytes_equal(pack_bytes(w->blocker->path), path));
    struct buf text = BUF_INIT;
    if (w->n_needed < w->n_paths)
        buf_printf(&text, "needs %u of %u%s", w->n_needed, w->n_paths,
                   shows_blocker ? ", waits " : "");
    if (shows_blocker) {
        buf_printf(&text, "for ");
        blocker_describe(&text, w->blocker, path);
        p->is_noted = false; /* This lock has no event when the blocker changes. */
    }
    if (text.size == 0)
        return;
    p->note_size = text.size;
    buf_add(&text, "", 1);
    p->note = (char *)text.data;
}

void top_model_set_node(struct top_model *b, const Hf__Node *node, uint64_t now_ms)
{
    struct top_lock *l = lock_find(b, pack_bytes(node->path));
    if (node->path.len == 0 || (l == NULL && node->n_holds == 0 && node->waiters_total == 0))
        return; /* Ignore the root, and directories and files that are not locked. */
    l = lock_at(b, pack_bytes(node->path));
    set_stale(b, l, false);
    parties_clear(&l->holds, &l->n_holds);
    parties_clear(&l->waiters, &l->n_waiters);
    for (size_t i = 0; i < node->n_holds; i++)
        add_hold(b, l, node->holds[i], now_ms);
    for (size_t i = 0; i < node->n_waiters; i++)
        add_waiter(b, l, node->waiters[i], now_ms);
    l->more_holds = node->holds_total > l->n_holds ? node->holds_total - l->n_holds : 0;
    l->more_waiters = node->waiters_total > l->n_waiters ? node->waiters_total - l->n_waiters : 0;
    if (node->waiters_total > 0 && node->n_waiters == 0)
        set_stale(b, l, true); /* The response omitted the waiters. */
}

void top_model_list_begin(struct top_model *b)
{
    b->round++;
}

void top_model_list_end(struct top_model *b)
{
    for (size_t i = 0; i < b->n_by_name + b->n_fresh; i++) {
        struct top_lock *l = b->by_name[i];
        parties_sweep(&l->holds, &l->n_holds, b->round);
        parties_sweep(&l->waiters, &l->n_waiters, b->round);
        l->more_holds = l->n_holds > 0 ? l->more_holds : 0;
        l->more_waiters = l->n_waiters > 0 ? l->more_waiters : 0;
    }
}

/* ---- Sorting --------------------------------------------------------------------------------- */

static int compare_names(const void *a, const void *b)
{
    const struct top_lock *x = *(struct top_lock *const *)a;
    const struct top_lock *y = *(struct top_lock *const *)b;
    return bytes_compare(bytes_of(x->path, x->size), bytes_of(y->path, y->size));
}

/* Binary-search the sorted part of by_name, starting at `from`, for the position of `lock`. */
static size_t place_of(const struct top_model *b, size_t from, struct top_lock *const *lock)
{
    size_t to = b->n_by_name;
    while (from < to) {
        size_t middle = from + (to - from) / 2;
        if (compare_names(&b->by_name[middle], lock) < 0)
            from = middle + 1;
        else
            to = middle;
    }
    return from;
}

/* Merge the new locks into the sorted array.  They are few, so each is placed by binary search. */
static void merge(struct top_model *b)
{
    struct top_lock **fresh = b->by_name + b->n_by_name;
    if (b->n_fresh == 0)
        return;
    qsort(fresh, b->n_fresh, sizeof(struct top_lock *), compare_names);
    struct top_lock **all = xcalloc(b->n_alloc, sizeof(struct top_lock *));
    size_t at = 0, n = 0;
    for (size_t i = 0; i <= b->n_fresh; i++) {
        size_t next = i < b->n_fresh ? place_of(b, at, &fresh[i]) : b->n_by_name;
        memcpy(all + n, b->by_name + at, (next - at) * sizeof(struct top_lock *));
        n += next - at;
        at = next;
        if (i < b->n_fresh)
            all[n++] = fresh[i];
    }
    free(b->by_name);
    b->by_name = all;
    b->n_by_name = n;
    b->n_fresh = 0;
}

static void count(struct top_model *b, struct top_lock *l, uint64_t now_ms)
{
    turn(l, now_ms);
    l->n_taken = 0;
    for (unsigned i = 0; i < TOP_MODEL_SLOTS; i++)
        l->n_taken += l->taken[i];
    b->n_held += l->n_holds > 0;
    b->n_waiting += l->n_waiters + l->more_waiters;
    b->n_taken += l->n_taken;
}

static int compare_keys(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t[2]));
}

/* A request for several locks is in the queue of each.  Return: the number of such repetitions. */
static size_t count_repeated_waiters(const struct top_model *b)
{
    uint64_t *keys = xcalloc(b->n_waiting + 1, sizeof(uint64_t[2]));
    size_t n = 0, n_repeated = 0;
    for (size_t i = 0; i < b->n_by_name; i++) {
        const struct top_party *p;
        TAILQ_FOREACH(p, &b->by_name[i]->waiters, link)
            memcpy(&keys[2 * n++], p->key, sizeof p->key);
    }
    qsort(keys, n, sizeof(uint64_t[2]), compare_keys);
    for (size_t i = 1; i < n; i++)
        n_repeated += compare_keys(&keys[2 * (i - 1)], &keys[2 * i]) == 0;
    free(keys);
    return n_repeated;
}

void top_model_refresh(struct top_model *b, uint64_t now_ms)
{
    size_t n = 0;
    merge(b);
    b->n_held = b->n_waiting = b->n_taken = 0;
    for (size_t i = 0; i < b->n_by_name; i++) {
        struct top_lock *l = b->by_name[i];
        count(b, l, now_ms);
        if (l->n_holds + l->n_waiters + l->n_taken == 0 && !l->is_stale) {
            lock_free(b, l);
            continue;
        }
        b->by_name[n++] = l;
    }
    b->n_by_name = n;
    b->n_waiting -= count_repeated_waiters(b);
}
