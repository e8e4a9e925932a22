#include "fs/locks/flock/byte_ranges.h"

#include "raftstore/base/buf.h"

#include <stdlib.h>

static int compare_ends(const struct byte_range *a, const struct byte_range *b)
{
    return (a->end > b->end) - (a->end < b->end);
}

RB_PROTOTYPE(byte_range_tree, byte_range, link, compare_ends);
RB_GENERATE(byte_range_tree, byte_range, link, compare_ends)

struct byte_range *byte_ranges_from(const struct byte_ranges *h, uint64_t offset)
{
    struct byte_range_tree tree = h->tree; /* RB_NFIND does not accept a const tree. */
    struct byte_range key = {.end = offset};
    return RB_NFIND(byte_range_tree, &tree, &key);
}

struct byte_range *byte_ranges_next(struct byte_range *r)
{
    return RB_NEXT(byte_range_tree, NULL, r);
}

static void range_add(struct byte_ranges *h, uint64_t start, uint64_t end, enum range_mode mode)
{
    struct byte_range *r = xmalloc(sizeof *r);
    *r = (struct byte_range){.start = start, .end = end, .mode = mode};
    RB_INSERT(byte_range_tree, &h->tree, r);
    if (h->n++ == 0 && h->counter != NULL)
        ++*h->counter;
}

static void range_remove(struct byte_ranges *h, struct byte_range *r)
{
    if (h->on_remove != NULL)
        h->on_remove(h->arg, r);
    RB_REMOVE(byte_range_tree, &h->tree, r);
    free(r);
    if (--h->n == 0 && h->counter != NULL)
        --*h->counter;
}

void byte_ranges_uncount(struct byte_ranges *h)
{
    if (h->counter != NULL && h->n > 0)
        --*h->counter;
    h->counter = NULL;
}

void byte_ranges_deinit(struct byte_ranges *h)
{
    byte_ranges_set(h, 0, RANGE_END, RANGE_NONE);
    *h = (struct byte_ranges){0};
}

/* Return the range that contains a byte, if it has this mode; otherwise NULL. */
static const struct byte_range *
range_at(const struct byte_ranges *h, uint64_t offset, enum range_mode mode)
{
    const struct byte_range *r = byte_ranges_from(h, offset);
    return r != NULL && r->start <= offset && r->mode == mode ? r : NULL;
}

void byte_ranges_set(struct byte_ranges *h, uint64_t start, uint64_t end, enum range_mode mode)
{
    if (start > end)
        return;
    /* Extend the new range over neighbors of the same mode, so that it replaces them. */
    const struct byte_range *before = start > 0 ? range_at(h, start - 1, mode) : NULL;
    const struct byte_range *after = end < RANGE_END ? range_at(h, end + 1, mode) : NULL;
    start = before != NULL ? before->start : start;
    end = after != NULL ? after->end : end;

    struct byte_range *r;
    while ((r = byte_ranges_from(h, start)) != NULL && r->start <= end) {
        struct byte_range old = *r;
        range_remove(h, r);
        if (old.start < start)
            range_add(h, old.start, start - 1, old.mode);
        if (old.end > end)
            range_add(h, end + 1, old.end, old.mode);
    }
    if (mode != RANGE_NONE)
        range_add(h, start, end, mode);
}

enum range_mode
byte_ranges_piece(const struct byte_ranges *h, uint64_t start, uint64_t end, uint64_t *ret_end)
{
    const struct byte_range *r = byte_ranges_from(h, start);
    *ret_end = end;
    if (r == NULL || r->start > end)
        return RANGE_NONE;
    if (r->start > start) {
        *ret_end = r->start - 1;
        return RANGE_NONE;
    }
    if (r->end < end)
        *ret_end = r->end;
    return r->mode;
}

bool byte_ranges_all(const struct byte_ranges *h)
{
    const struct byte_range *r = range_at(h, 0, RANGE_EXCLUSIVE);
    return r != NULL && r->end == RANGE_END;
}

bool byte_ranges_any(const struct byte_ranges *h, uint64_t start, uint64_t end)
{
    const struct byte_range *r = byte_ranges_from(h, start);
    return r != NULL && r->start <= end;
}
