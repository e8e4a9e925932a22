#include "fs/report/control/event_log.h"

#include "raftstore/base/credentials.h"
#include "raftstore/base/fields.h"

#include <assert.h>
#include <stdlib.h>

/* An entry of event_chunk.guards, followed by its modes.  The mount's saved state contains these. */
struct guard {
    uint64_t begin;
    uint32_t size, modes_size;
};

/* Remove the first entry from `rest`.  Return: false if there is none. */
static bool guard_take(struct bytes *rest, struct guard *ret, struct bytes *ret_modes)
{
    if (rest->size < sizeof *ret)
        return false;
    memcpy(ret, rest->data, sizeof *ret);
    if (ret->modes_size > rest->size - sizeof *ret)
        return false;
    *ret_modes = bytes_of((const char *)rest->data + sizeof *ret, ret->modes_size);
    *rest = bytes_of((const char *)ret_modes->data + ret->modes_size,
                     rest->size - sizeof *ret - ret->modes_size);
    return true;
}

static void guard_add(struct buf *guards, struct guard g, struct bytes modes)
{
    buf_add(guards, &g, sizeof g);
    buf_add(guards, modes.data, modes.size);
}

void event_log_init(struct event_log *l)
{
    *l = (struct event_log){0};
    TAILQ_INIT(&l->chunks);
}

static void drop_oldest(struct event_log *l)
{
    struct event_chunk *c = TAILQ_FIRST(&l->chunks);
    TAILQ_REMOVE(&l->chunks, c, link);
    l->n_chunks--;
    l->begin = c->begin + c->size;
    buf_deinit(&c->guards);
    free(c);
}

void event_log_clear(struct event_log *l)
{
    while (!TAILQ_EMPTY(&l->chunks))
        drop_oldest(l);
    l->begin = l->end = 0;
    l->has_private_line = false;
}

void event_log_add(struct event_log *l, struct bytes lines)
{
    struct event_chunk *c = TAILQ_LAST(&l->chunks, event_chunk_list);
    assert(lines.size <= sizeof c->data);
    if (c == NULL || sizeof c->data - c->size < lines.size) {
        if (l->n_chunks == EVENT_LOG_CHUNKS_MAX)
            drop_oldest(l);
        c = xmalloc(sizeof *c);
        c->begin = l->end;
        c->size = 0;
        c->guards = BUF_INIT;
        TAILQ_INSERT_TAIL(&l->chunks, c, link);
        l->n_chunks++;
    }
    memcpy(c->data + c->size, lines.data, lines.size);
    c->size += lines.size;
    l->end += lines.size;
}

static struct buf *last_guards(struct event_log *l)
{
    return &TAILQ_LAST(&l->chunks, event_chunk_list)->guards;
}

static bool are_public(struct bytes modes)
{
    for (size_t i = 0; i < modes.size / MODES_ENTRY_BYTES; i++) {
        uint32_t mode = credentials_id(modes, 3 * i + 2);
        if ((mode & MODES_DIRECTORY) != 0 ? !modes_is_public(mode) : (mode & 044u) != 044u)
            return false;
    }
    return true;
}

void event_log_guard(struct event_log *l, size_t size, struct bytes modes)
{
    l->has_private_line |= !are_public(modes);
    if (modes.size > 0)
        guard_add(last_guards(l),
                  (struct guard){l->end - size, (uint32_t)size, (uint32_t)modes.size}, modes);
}

void event_log_save_guards(const struct event_log *l, uint64_t position, struct buf *out)
{
    const struct event_chunk *c;
    struct guard g;
    TAILQ_FOREACH(c, &l->chunks, link) {
        struct bytes rest = buf_bytes(&c->guards), modes;
        while (c->begin + c->size > position && guard_take(&rest, &g, &modes))
            if (g.begin >= position)
                guard_add(out, g, modes);
    }
}

void event_log_restore_guards(struct event_log *l, struct bytes guards)
{
    buf_add(last_guards(l), guards.data, guards.size);
    struct bytes modes;
    for (struct guard g; guard_take(&guards, &g, &modes);)
        l->has_private_line |= !are_public(modes);
}

static const struct event_chunk *chunk_at(const struct event_log *l, uint64_t position)
{
    const struct event_chunk *c;
    TAILQ_FOREACH(c, &l->chunks, link) {
        if (position >= c->begin && position - c->begin < c->size)
            break;
    }
    return c;
}

/* Return the retained bytes from `position` to the end of its chunk. */
static struct bytes piece(const struct event_log *l, uint64_t position)
{
    const struct event_chunk *c = chunk_at(l, position);
    if (c == nullptr)
        return (struct bytes){};
    return bytes_of(c->data + (position - c->begin), c->size - (size_t)(position - c->begin));
}

/* Return the bytes that a reader gets at `offset`, up to the next line that it may not see.  If the
 * offset is in such a line, advance the reader's shift past it. */
static struct bytes
visible_piece(const struct event_log *l, struct event_reader *r, uint64_t offset)
{
    for (const struct event_chunk *c; (c = chunk_at(l, offset + r->shift)) != nullptr;) {
        uint64_t at = offset + r->shift, end = c->begin + c->size;
        struct bytes rest = buf_bytes(&c->guards), modes;
        for (struct guard g; r->credentials.size > 0 && guard_take(&rest, &g, &modes);) {
            if (g.begin + g.size <= at ||
                modes_allow(modes, buf_bytes(&r->credentials), bytes_str("")))
                continue;
            if (g.begin > at) {
                end = g.begin < end ? g.begin : end;
                break;
            }
            at = g.begin + g.size;
        }
        r->shift = at - offset;
        if (at < end)
            return bytes_of(c->data + (at - c->begin), (size_t)(end - at));
    }
    return (struct bytes){};
}

/* Return the start of the first line at or after `position`. */
static uint64_t line_from(const struct event_log *l, uint64_t position)
{
    if (position <= l->begin)
        return l->begin;
    for (uint64_t at = position - 1; at < l->end;) {
        struct bytes kept = piece(l, at);
        assert(kept.size > 0); /* The chunks cover begin..end without holes. */
        const char *end = memchr(kept.data, '\n', kept.size);
        if (end != NULL)
            return at + (uint64_t)(end - (const char *)kept.data) + 1;
        at += kept.size;
    }
    return l->end;
}

/* Create the "event=gap" line for a reader whose `position` has been discarded from the log. The
 * reader skips at least as many bytes as that line has, so its file offset never exceeds the end of
 * the stream. */
static void make_gap(const struct event_log *l,
                     struct event_reader *r,
                     uint64_t offset,
                     uint64_t position,
                     uint64_t wall_ms)
{
    uint64_t least = position + EVENT_LOG_GAP_BYTES;
    uint64_t start = line_from(l, least > l->begin ? least : l->begin);
    r->gap.size = 0;
    field_time(&r->gap, "time", wall_ms);
    field_text(&r->gap, "event", "gap");
    field_u64(&r->gap, "bytes", start - position);
    field_text(&r->gap, "from", "mount");
    field_end(&r->gap);
    if (r->mid_line) {
        buf_add(&r->gap, "\n", 1);
        memmove(r->gap.data + 1, r->gap.data, r->gap.size - 1);
        r->gap.data[0] = '\n';
    }
    assert(r->gap.size < EVENT_LOG_GAP_BYTES);
    r->gap_at = offset;
    r->shift = start - (offset + r->gap.size);
}

/* Append up to *left bytes of `from`, starting at `at`, and reduce *left. */
static void add_from(struct bytes from, size_t at, size_t *left, struct buf *out)
{
    size_t n = from.size - at < *left ? from.size - at : *left;
    buf_add(out, (const char *)from.data + at, n);
    *left -= n;
}

void event_log_read(const struct event_log *l,
                    struct event_reader *r,
                    uint64_t offset,
                    size_t size,
                    uint64_t wall_ms,
                    struct buf *out)
{
    size_t before = out->size, left = size;
    if (offset != r->next) {
        r->shift = 0;
        r->gap.size = 0;
        r->mid_line = false;
    }
    bool in_gap = r->gap.size > 0 && offset >= r->gap_at && offset - r->gap_at < r->gap.size;
    if (!in_gap && offset + r->shift < l->begin) {
        make_gap(l, r, offset, offset + r->shift, wall_ms);
        in_gap = true;
    }
    if (in_gap)
        add_from(buf_bytes(&r->gap), (size_t)(offset - r->gap_at), &left, out);
    while (left > 0) {
        struct bytes kept = visible_piece(l, r, offset + (size - left));
        if (kept.size == 0)
            break;
        add_from(kept, 0, &left, out);
    }
    r->next = offset + (size - left);
    if (out->size > before)
        r->mid_line = out->data[out->size - 1] != '\n';
}

void event_log_resume(struct event_log *l, uint64_t position)
{
    l->begin = l->end = position;
}

void event_log_last(const struct event_log *l, size_t size, struct buf *out)
{
    uint64_t at = l->end - l->begin > size ? line_from(l, l->end - size) : l->begin;
    while (at < l->end) {
        struct bytes kept = piece(l, at);
        buf_add(out, kept.data, kept.size);
        at += kept.size;
    }
}

bool event_log_has_more(const struct event_log *l, struct event_reader *r)
{
    (void)visible_piece(l, r, r->next);
    bool in_gap = r->gap.size > 0 && r->next >= r->gap_at && r->next - r->gap_at < r->gap.size;
    return in_gap || r->next + r->shift < l->end;
}

void event_reader_deinit(struct event_reader *r)
{
    buf_deinit(&r->gap);
    buf_deinit(&r->credentials);
}
