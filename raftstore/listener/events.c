#include "raftstore/listener/events.h"

#include "raftstore/base/clock.h"
#include "raftstore/replica/translate.h"
#include "raftstore/wire/pack.h"
#include "raftstore/wire/varint.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#define CHUNK_BYTES (128u * 1024u)
#define BUCKET_BITS 14u
#define N_BUCKETS   (1u << BUCKET_BITS)
#define FILTER_BITS 8192u /* Size of a chunk's session filter. */
#define UNDATED     UINT64_MAX

#define FIELD_HEAD_BYTES_MAX 6u /* Space for the tag and length of an encoded event. */

/* An effect in the ring buffer, followed by the bytes of its strings. */
struct event_record {
    uint64_t index;
    uint64_t stamp_ns;
    uint64_t size; /* Total size including the trailing bytes; a multiple of 8. */
    /* The string pointers are stale; read the effect with record_effect(). */
    struct lock_effect effect;
};

struct chunk {
    TAILQ_ENTRY(chunk) link;
    uint64_t last_ms; /* Time of the first events_trim() after the last append, or UNDATED. */
    size_t room;      /* Capacity of `data` in bytes. */
    size_t size;      /* Bytes in use. */
    uint64_t n;       /* Number of records; never 0. */
    uint64_t last_index;
    /* Bloom filter of the sessions that have a record in this chunk. After a failover every client
     * asks for a replay, and most of them can skip nearly all chunks. */
    uint8_t sessions[FILTER_BITS / 8];
    _Alignas(8) uint8_t data[];
};

TAILQ_HEAD(chunk_list, chunk);
LIST_HEAD(sub_list, events_sub);

struct events {
    struct chunk_list chunks; /* Oldest first. */
    uint64_t n_records;
    uint64_t bytes;
    uint64_t lost_to; /* Events up to this log index may be missing from the buffer. */
    uint64_t serial;  /* Numbers the effects, so that each reaches a subscriber only once. */
    unsigned n_subs;
    struct events_counts counts;
    struct sub_list by_session[N_BUCKETS];
    struct sub_list with_prefixes;
    struct buf field; /* Scratch buffer for one encoded event. */
};

struct events *events_new(void)
{
    struct events *e = xcalloc(1, sizeof *e);
    TAILQ_INIT(&e->chunks);
    LIST_INIT(&e->with_prefixes);
    for (unsigned i = 0; i < N_BUCKETS; i++)
        LIST_INIT(&e->by_session[i]);
    return e;
}

/* Ring buffer. ----------------------------------------------------------------------------- */

static uint64_t session_hash(uint64_t session_id)
{
    return session_id * UINT64_C(0x9e3779b97f4a7c15);
}

/* Return the position of a session's first (i = 0) or second (i = 1) bit in chunk.sessions. */
static unsigned filter_bit(uint64_t session_id, unsigned i)
{
    return (unsigned)(session_hash(session_id) >> (i == 0 ? 51 : 32)) % FILTER_BITS;
}

static void filter_add(struct chunk *c, uint64_t session_id)
{
    for (unsigned i = 0; i < 2; i++) {
        unsigned bit = filter_bit(session_id, i);
        c->sessions[bit / 8] |= (uint8_t)(1u << bit % 8);
    }
}

static bool filter_may_have(const struct chunk *c, uint64_t session_id)
{
    for (unsigned i = 0; i < 2; i++) {
        unsigned bit = filter_bit(session_id, i);
        if ((c->sessions[bit / 8] & 1u << bit % 8) == 0)
            return false;
    }
    return true;
}

static struct chunk *take_oldest(struct events *e)
{
    struct chunk *c = TAILQ_FIRST(&e->chunks);
    TAILQ_REMOVE(&e->chunks, c, link);
    e->lost_to = c->last_index;
    e->n_records -= c->n;
    e->bytes -= sizeof *c + c->room;
    return c;
}

static void drop_oldest(struct events *e)
{
    free(take_oldest(e));
}

void events_free(struct events *e)
{
    if (e == NULL)
        return;
    assert(e->n_subs == 0);
    events_lost(e, 0);
    buf_deinit(&e->field);
    free(e);
}

void events_lost(struct events *e, uint64_t index)
{
    while (!TAILQ_EMPTY(&e->chunks))
        drop_oldest(e);
    e->lost_to = index;
}

void events_trim(struct events *e, uint64_t now_ms)
{
    struct chunk *c;
    for (c = TAILQ_LAST(&e->chunks, chunk_list); c != NULL && c->last_ms == UNDATED;
         c = TAILQ_PREV(c, chunk_list, link))
        c->last_ms = now_ms;
    while ((c = TAILQ_FIRST(&e->chunks)) != NULL && now_ms - c->last_ms > EVENTS_AGE_MS)
        drop_oldest(e);
}

/* Evict the oldest chunks until `size` more bytes fit.
 *
 * Return: the last evicted chunk for reuse, or NULL. Page faults on fresh memory would dominate the
 * cost of adding events. */
static struct chunk *make_room(struct events *e, size_t size)
{
    struct chunk *c = NULL;
    while (!TAILQ_EMPTY(&e->chunks) &&
           (e->bytes + size > EVENTS_BYTES_MAX || e->n_records >= EVENTS_RECORDS_MAX)) {
        free(c);
        c = take_oldest(e);
    }
    return c;
}

static struct chunk *chunk_for(struct events *e, size_t size)
{
    struct chunk *c = TAILQ_LAST(&e->chunks, chunk_list);
    if (c != NULL && c->room - c->size >= size)
        return c;
    size_t room = size > CHUNK_BYTES ? size : CHUNK_BYTES;
    c = make_room(e, sizeof *c + room);
    if (c == NULL || c->room != room) {
        free(c);
        c = xmalloc(sizeof *c + room);
    }
    c->room = room;
    c->size = 0;
    c->n = 0;
    memset(c->sessions, 0, sizeof c->sessions);
    TAILQ_INSERT_TAIL(&e->chunks, c, link);
    e->bytes += sizeof *c + room;
    return c;
}

static uint8_t *put_bytes(uint8_t *out, struct bytes b)
{
    if (b.size > 0)
        memcpy(out, b.data, b.size);
    return out + b.size;
}

static void
ring_add(struct events *e, uint64_t index, uint64_t stamp_ns, const struct lock_effect *f)
{
    size_t size =
        sizeof(struct event_record) + f->path.size + f->path2.size + f->owner.size + f->text.size;
    size = (size + 7) & ~(size_t)7;
    struct chunk *c = chunk_for(e, size);
    struct event_record *r = (struct event_record *)(c->data + c->size);
    r->index = index;
    r->stamp_ns = stamp_ns;
    r->size = size;
    r->effect = *f;
    uint8_t *after_paths = put_bytes(put_bytes((uint8_t *)(r + 1), f->path), f->path2);
    (void)put_bytes(put_bytes(after_paths, f->owner), f->text);
    c->size += size;
    c->n++;
    c->last_ms = UNDATED;
    c->last_index = index;
    filter_add(c, f->session_id);
    e->n_records++;
}

/* Return the effect stored in a record, with its strings pointing into the record. */
static struct lock_effect record_effect(const struct event_record *r)
{
    struct lock_effect f = r->effect;
    const uint8_t *p = (const uint8_t *)(r + 1);
    f.path.data = p;
    f.path2.data = p + f.path.size;
    f.owner.data = p + f.path.size + f.path2.size;
    f.text.data = p + f.path.size + f.path2.size + f.owner.size;
    return f;
}

/* Matching. -------------------------------------------------------------------------------- */

static struct sub_list *bucket(struct events *e, uint64_t session_id)
{
    return &e->by_session[session_hash(session_id) >> (64 - BUCKET_BITS)];
}

static bool path_below(struct bytes path, struct bytes prefix)
{
    const uint8_t *p = path.data;
    if (prefix.size == 0)
        return true;
    return path.size >= prefix.size && memcmp(p, prefix.data, prefix.size) == 0 &&
           (path.size == prefix.size || p[prefix.size] == '/');
}

static bool sub_wants_path(const struct events_sub *sub, const struct lock_effect *f)
{
    if (f->type == LOCK_EFFECT_WAIT_READY)
        return false; /* The name of a wait lease is private. */
    for (unsigned i = 0; i < sub->n_prefixes; i++)
        if (path_below(f->path, sub->prefixes[i]) ||
            (f->path2.size > 0 && path_below(f->path2, sub->prefixes[i])))
            return true;
    return false;
}

static bool is_of_file(const struct lock_effect *f)
{
    return f->type == LOCK_EFFECT_FILE || f->type == LOCK_EFFECT_REMOVED;
}

/* Return the session that an effect belongs to, or 0. */
static uint64_t concerned(const struct lock_effect *f)
{
    return is_of_file(f) ? 0 : f->session_id;
}

static bool sub_wants(const struct events_sub *sub, const struct lock_effect *f)
{
    return (sub->session_id != 0 && sub->session_id == concerned(f)) || sub_wants_path(sub, f);
}

/* Encode an effect as one `events` field of the Events message: tag 1, length, Event. */
static struct bytes encode(struct events *e,
                           uint64_t index,
                           uint64_t stamp_ns,
                           const struct lock_effect *f,
                           int64_t wall_offset_ns)
{
    Hf__Event event = HF__EVENT__INIT;
    translate_effect(f, index, stamp_ns, &event);
    event.wall_ms = (uint64_t)((int64_t)stamp_ns + wall_offset_ns) / NS_PER_MS;
    e->field.size = 0;
    (void)buf_reserve(&e->field, FIELD_HEAD_BYTES_MAX);
    e->field.size = FIELD_HEAD_BYTES_MAX;
    pack_add(&e->field, &event.base);
    size_t size = e->field.size - FIELD_HEAD_BYTES_MAX;
    uint8_t *body = e->field.data + FIELD_HEAD_BYTES_MAX, *p = body - 1 - varint_size(size);
    *p = 1 << 3 | 2;
    (void)varint_write(p + 1, size);
    return bytes_of(p, (size_t)(body - p) + size);
}

static void deliver_to(struct events *e,
                       struct events_sub *sub,
                       uint64_t index,
                       uint64_t stamp_ns,
                       const struct lock_effect *f,
                       int64_t wall_offset_ns,
                       struct bytes *field)
{
    struct lock_effect room;
    if (sub->last_serial == e->serial || index <= sub->after_index)
        return;
    if (f->audience == (sub->session_id == f->session_id ? LOCK_FOR_OTHERS : LOCK_FOR_HOLDER))
        return;
    sub->last_serial = e->serial;
    const struct lock_effect *filtered = sub->filter == NULL ? f : sub->filter(sub->arg, f, &room);
    if (filtered == NULL)
        return;
    if (filtered != f) {
        e->counts.delivered++;
        sub->deliver(sub->arg, encode(e, index, stamp_ns, filtered, wall_offset_ns));
        /* encode() has overwritten the unfiltered encoding that the other subscribers share. */
        *field = bytes_of(NULL, 0);
        return;
    }
    if (field->data == NULL)
        *field = encode(e, index, stamp_ns, f, wall_offset_ns);
    e->counts.delivered++;
    sub->deliver(sub->arg, *field);
}

static void publish(struct events *e,
                    uint64_t index,
                    uint64_t stamp_ns,
                    const struct lock_effect *f,
                    int64_t wall_offset_ns)
{
    struct bytes field = {0};
    struct events_sub *sub;
    uint64_t session_id = concerned(f);
    e->serial++;
    if (session_id != 0) {
        LIST_FOREACH(sub, bucket(e, session_id), session_link)
            if (sub->session_id == session_id)
                deliver_to(e, sub, index, stamp_ns, f, wall_offset_ns, &field);
    }
    LIST_FOREACH(sub, &e->with_prefixes, prefix_link)
        if (sub_wants_path(sub, f))
            deliver_to(e, sub, index, stamp_ns, f, wall_offset_ns, &field);
}

static void count(struct events_counts *n, const struct lock_effect *f)
{
    switch (f->type) {
    case LOCK_EFFECT_GRANTED:
    case LOCK_EFFECT_CONVERTED:
        n->grants++;
        break;
    case LOCK_EFFECT_QUEUED:
        n->waits++;
        break;
    case LOCK_EFFECT_REFUSED:
        n->refusals++;
        break;
    case LOCK_EFFECT_RENEWED:
        n->renewals++;
        break;
    case LOCK_EFFECT_ENDED:
        n->releases += f->code == LOCK_RELEASED;
        n->expiries += f->code == LOCK_EXPIRED;
        n->other_ends += f->code != LOCK_RELEASED && f->code != LOCK_EXPIRED;
        break;
    case LOCK_EFFECT_SESSION_ENDED:
        n->sessions_ended++;
        break;
    default:
        break;
    }
}

void events_add(struct events *e,
                uint64_t index,
                uint64_t stamp_ns,
                uint64_t session_id,
                const struct lock_effects *effects,
                int64_t wall_offset_ns)
{
    for (size_t i = 0; i < effects->n; i++) {
        struct lock_effect f = effects->list[i];
        if (is_of_file(&f))
            f.session_id = session_id;
        ring_add(e, index, stamp_ns, &f);
        if (f.audience != LOCK_FOR_HOLDER)
            count(&e->counts, &f);
        if (e->n_subs > 0)
            publish(e, index, stamp_ns, &f, wall_offset_ns);
    }
}

/* Subscribers. ----------------------------------------------------------------------------- */

int events_subscribe(struct events *e, struct events_sub *sub, const Hf__Subscribe *request)
{
    if (request->n_prefixes > EVENTS_PREFIXES_MAX)
        return -EINVAL;
    events_unsubscribe(e, sub);
    sub->session_id = request->session_id;
    sub->n_prefixes = (unsigned)request->n_prefixes;
    sub->prefixes = sub->n_prefixes > 0 ? xcalloc(sub->n_prefixes, sizeof *sub->prefixes) : NULL;
    for (unsigned i = 0; i < sub->n_prefixes; i++) {
        struct bytes b = pack_bytes(request->prefixes[i]);
        sub->prefixes[i] = bytes_of(xmemdup(b.data, b.size), b.size);
    }
    if (sub->session_id != 0)
        LIST_INSERT_HEAD(bucket(e, sub->session_id), sub, session_link);
    if (sub->n_prefixes > 0)
        LIST_INSERT_HEAD(&e->with_prefixes, sub, prefix_link);
    sub->active = true;
    e->n_subs++;
    return 0;
}

void events_unsubscribe(struct events *e, struct events_sub *sub)
{
    if (!sub->active)
        return;
    if (sub->session_id != 0)
        LIST_REMOVE(sub, session_link);
    if (sub->n_prefixes > 0)
        LIST_REMOVE(sub, prefix_link);
    for (unsigned i = 0; i < sub->n_prefixes; i++)
        free((void *)(uintptr_t)sub->prefixes[i].data);
    free(sub->prefixes);
    sub->prefixes = NULL;
    sub->n_prefixes = 0;
    sub->active = false;
    e->n_subs--;
}

struct events_sub *
events_subscriber(struct events *e, uint64_t session_id, const struct events_sub *after)
{
    struct events_sub *sub =
        after != NULL ? LIST_NEXT(after, session_link) : LIST_FIRST(bucket(e, session_id));
    while (sub != NULL && sub->session_id != session_id)
        sub = LIST_NEXT(sub, session_link);
    return sub;
}

void events_send(struct events *e,
                 struct events_sub *sub,
                 uint64_t index,
                 const struct lock_effect *effect)
{
    sub->deliver(sub->arg, encode(e, index, 0, effect, 0));
}

bool events_can_replay(const struct events *e, uint64_t from_index)
{
    return from_index >= e->lost_to;
}

void events_replay(struct events *e, struct events_sub *sub, int64_t wall_offset_ns)
{
    const struct chunk *c;
    TAILQ_FOREACH(c, &e->chunks, link) {
        if (c->last_index <= sub->after_index ||
            (sub->n_prefixes == 0 && !filter_may_have(c, sub->session_id)))
            continue;
        for (size_t at = 0; at < c->size && sub->active;) {
            const struct event_record *r = (const struct event_record *)(c->data + at);
            const struct lock_effect f = record_effect(r);
            struct bytes field = {0};
            e->serial++;
            if (r->index > sub->after_index && sub_wants(sub, &f))
                deliver_to(e, sub, r->index, r->stamp_ns, &f, wall_offset_ns, &field);
            at += r->size;
        }
    }
}

unsigned events_n_subs(const struct events *e)
{
    return e->n_subs;
}

struct events_counts events_counts(const struct events *e)
{
    return e->counts;
}

uint64_t events_bytes(const struct events *e)
{
    return e->bytes;
}
