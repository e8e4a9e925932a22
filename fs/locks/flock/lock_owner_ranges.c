#include "fs/locks/flock/lock_owner_ranges.h"

#include "fs/host/saved/saved_fields.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

/* ---- Saving ---- */

static bool is_inline(const struct lock_owner *l)
{
    return l->ranges.n <= LOCK_OWNER_RANGES_INLINE_MAX;
}

static void put_record(const struct lock_owner *l, struct byte_range *r)
{
    struct saved_state *saved = &l->file->fs->saved;
    Saved__LockOwnerRange m = SAVED__LOCK_OWNER_RANGE__INIT;
    Saved__Range range = saved_range(r->start, r->end, r->mode);
    m.lock_owner = l->number;
    m.range = &range;
    saved->packed.size = 0;
    pack_add(&saved->packed, &m.base);
    records_put(saved->records, &r->place, SAVED_RANGE, buf_bytes(&saved->packed));
}

static void remove_record(void *records, struct byte_range *r)
{
    if (r->place != 0)
        records_remove(records, &r->place);
}

void lock_owner_ranges_init(struct lock_owner *l)
{
    l->ranges = (struct byte_ranges){.on_remove = remove_record, .arg = l->file->fs->saved.records};
}

void lock_owner_ranges_set(struct lock_owner *l, uint64_t start, uint64_t end, enum range_mode mode)
{
    struct records *records = l->file->fs->saved.records;
    bool was_inline = is_inline(l);
    byte_ranges_set(&l->ranges, start, end, mode);
    if (records == NULL || (was_inline && is_inline(l)))
        return;

    /* Only ranges that touch start..end can be new and need a saved record. If the number of ranges
     * has crossed LOCK_OWNER_RANGES_INLINE_MAX, however, every range gains or loses its own
     * record. */
    bool crossed = was_inline != is_inline(l);
    uint64_t first = crossed || start == 0 ? 0 : start - 1;
    uint64_t last = crossed || end == RANGE_END ? RANGE_END : end + 1;
    for (struct byte_range *r = byte_ranges_from(&l->ranges, first); r != NULL && r->start <= last;
         r = byte_ranges_next(r)) {
        if (is_inline(l))
            remove_record(records, r);
        else if (r->place == 0)
            put_record(l, r);
    }
}

void lock_owner_ranges_fill(const struct lock_owner *l,
                            struct inline_ranges *memory,
                            Saved__LockOwner *out)
{
    if (!is_inline(l)) {
        out->range_records = l->ranges.n;
        return;
    }
    size_t n = 0;
    for (struct byte_range *r = byte_ranges_from(&l->ranges, 0); r != NULL;
         r = byte_ranges_next(r)) {
        memory->ranges[n] = saved_range(r->start, r->end, r->mode);
        memory->list[n] = &memory->ranges[n];
        n++;
    }
    out->ranges = memory->list;
    out->n_ranges = n;
}

/* ---- Restoring ---- */

struct range_record {
    uint64_t lock_owner;
    uint64_t start;
    uint64_t end_inverted;
    uint64_t place;
    uint32_t mode;
};

static int compare_records(const void *a, const void *b)
{
    const struct range_record *x = a, *y = b;
    if (x->lock_owner != y->lock_owner)
        return x->lock_owner < y->lock_owner ? -1 : 1;
    return (x->start > y->start) - (x->start < y->start);
}

int range_records_load(struct fs *fs, struct range_records *ret)
{
    struct arena arena;
    struct record r = {0};
    size_t n_alloc = 0;
    int error = 0;
    *ret = (struct range_records){0};
    arena_init(&arena);
    while (records_next(fs->saved.records, r.place, &r)) {
        if (r.kind != SAVED_RANGE)
            continue;
        const Saved__LockOwnerRange *m = (const Saved__LockOwnerRange *)pack_parse(
            &arena, &saved__lock_owner_range__descriptor, r.content);
        if (m == NULL || m->range == NULL) {
            error = -EBADMSG;
            break;
        }
        ARRAY_RESERVE(ret->list, ret->n, n_alloc);
        ret->list[ret->n++] = (struct range_record){
            m->lock_owner, m->range->start, m->range->end_inverted, r.place, m->range->mode};
        arena_reset(&arena);
    }
    arena_deinit(&arena);
    if (ret->n > 0)
        qsort(ret->list, ret->n, sizeof ret->list[0], compare_records);
    return error;
}

/* Return the index of the first record whose lock owner number is at least `lock_owner`. */
static size_t lower_bound(const struct range_records *all, uint64_t lock_owner)
{
    size_t low = 0, high = all->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (all->list[middle].lock_owner < lock_owner)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Add one saved range to the lock owner.
 * Return: false if the range is invalid or overlaps one that is already restored. */
static bool
restore_range(struct lock_owner *l, uint64_t start, uint64_t end_inverted, uint32_t mode)
{
    uint64_t end = UINT64_MAX - end_inverted;
    if (mode == RANGE_NONE || mode > RANGE_EXCLUSIVE || start > end ||
        byte_ranges_any(&l->ranges, start, end))
        return false;
    lock_owner_ranges_set(l, start, end, (enum range_mode)mode);
    return true;
}

int lock_owner_ranges_restore(struct lock_owner *l,
                              const Saved__LockOwner *m,
                              struct range_records *all)
{
    size_t first = lower_bound(all, l->number), end = lower_bound(all, l->number + 1);
    if (end - first != m->range_records)
        return -EBADMSG;
    for (size_t i = 0; i < m->n_ranges; i++) {
        const Saved__Range *r = m->ranges[i];
        if (!restore_range(l, r->start, r->end_inverted, r->mode))
            return -EBADMSG;
    }
    /* The new records replace the old ones in one batch, so a crash here loses nothing. */
    for (size_t i = first; i < end; i++) {
        struct range_record *r = &all->list[i];
        records_remove(l->file->fs->saved.records, &r->place);
        if (!restore_range(l, r->start, r->end_inverted, r->mode))
            return -EBADMSG;
    }
    return 0;
}
