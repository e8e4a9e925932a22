#include "fs/locks/file/listing.h"

#include "raftstore/wire/pack.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

constexpr size_t MALLOC_OVERHEAD_BYTES = 16;

/* ---- Marks and hashes ---- */

static uint32_t hash_of(struct bytes name)
{
    uint64_t hash = bytes_hash(BYTES_HASH_BEGIN, name);
    return (uint32_t)(hash ^ hash >> 32);
}

static const struct listing_mark *last_mark(const struct listing *l)
{
    return &l->marks[l->n_marks - 1];
}

/* Drop every other mark but the first and the last, which bounds the size of the record. */
static void thin_marks(struct listing *l)
{
    size_t n = 0;
    for (size_t i = 0; i < l->n_marks; i++) {
        if (i % 2 == 0 || i + 1 == l->n_marks)
            l->marks[n++] = l->marks[i];
        else
            free(l->marks[i].after);
    }
    l->n_marks = n;
}

static void add_mark(struct listing *l, uint64_t offset, struct bytes after)
{
    if (l->n_marks == LISTING_MARKS_MAX)
        thin_marks(l);
    l->marks = xrealloc(l->marks, (l->n_marks + 1) * sizeof l->marks[0]);
    l->marks[l->n_marks++] = (struct listing_mark){offset, pack_text(pack_binary(after))};
}

/* Return room for the hashes of `n` names that start at `offset`. */
static uint32_t *add_hashes(struct listing *l, uint64_t offset, size_t n)
{
    if (offset != l->hashes_offset + l->n_hashes) {
        l->hashes_offset = offset;
        l->n_hashes = 0;
    } else if (l->n_hashes >= 2 * LISTING_HASHES_KEPT) {
        size_t n_old = l->n_hashes - LISTING_HASHES_KEPT;
        memmove(l->hashes, l->hashes + n_old, LISTING_HASHES_KEPT * sizeof l->hashes[0]);
        l->hashes_offset += n_old;
        l->n_hashes = LISTING_HASHES_KEPT;
    }
    l->n_hashes += n;
    l->hashes = xrealloc(l->hashes, l->n_hashes * sizeof l->hashes[0]);
    return l->hashes + l->n_hashes - n;
}

static size_t position_bytes(const struct listing *l)
{
    size_t bytes = l->n_hashes * sizeof l->hashes[0];
    for (size_t i = 0; i < l->n_marks; i++)
        bytes += sizeof l->marks[i] + strlen(l->marks[i].after);
    return bytes;
}

static void position_changed(struct listing *l)
{
    user_charge_set(l->charge, position_bytes(l));
    saved_changed(l->state, l->saved);
}

/* ---- The cached page ---- */

static void drop_page(struct listing *l)
{
    struct listing_page *p = &l->page;
    if (p->entries == nullptr)
        return;
    TAILQ_REMOVE(&l->charge->user->listings, l, in_user);
    l->charge->user->page_bytes -= p->bytes;
    for (size_t i = 0; i < p->n; i++)
        free(p->entries[i].name);
    free(p->entries);
    free(p->next.after);
    *p = (struct listing_page){};
}

/* Find the offset that a name had when the kernel received it.
 *
 * @from, @end: the offsets that are still possible.  Names keep their order, so `from` follows the
 * previous name that was found, and `end` is the next mark.
 * Return: the offset, or `end` if the name has been added since. */
static uint64_t
former_offset(const struct listing *l, const char *name, uint64_t from, uint64_t end)
{
    uint32_t hash = hash_of(bytes_str(name));
    uint64_t hashes_end = l->hashes_offset + l->n_hashes;
    for (uint64_t at = MAX(from, l->hashes_offset); at < MIN(end, hashes_end); at++) {
        if (l->hashes[at - l->hashes_offset] == hash)
            return at;
    }
    return from < l->hashes_offset || from >= hashes_end ? from : end;
}

/* Give each of `n` fetched entries its offset, and free those that get none. */
static void number_entries(struct listing *l, size_t n)
{
    struct listing_page *p = &l->page;
    const struct listing_mark *mark = l->marks, *last = last_mark(l);
    uint64_t offset = p->first;
    for (size_t i = 0; i < n; i++) {
        struct listing_entry e = p->entries[i];
        while (mark != last && strcmp(e.name, mark[1].after) > 0)
            mark++;
        offset = MAX(offset, mark->offset);
        e.offset = mark == last ? offset : former_offset(l, e.name, offset, mark[1].offset);
        if (mark != last && e.offset >= mark[1].offset) {
            free(e.name);
            continue;
        }
        offset = e.offset + 1;
        p->entries[p->n++] = e;
        p->bytes += strlen(e.name) + MALLOC_OVERHEAD_BYTES;
    }
    p->next.offset = offset;
}

void listing_take_page(
    struct listing *l, uint64_t first, struct listing_entry *entries, size_t n, bool is_last)
{
    struct user_usage *user = l->charge->user;
    drop_page(l);
    l->page = (struct listing_page){.entries = entries,
                                    .first = first,
                                    .next.after = xstrdup(n > 0 ? entries[n - 1].name : ""),
                                    .is_last = is_last || n == 0,
                                    .bytes = (n + 1) * sizeof entries[0]};
    number_entries(l, n);
    while (!TAILQ_EMPTY(&user->listings) && user->page_bytes + l->page.bytes > LISTING_CACHE_BYTES)
        drop_page(TAILQ_FIRST(&user->listings));
    user->page_bytes += l->page.bytes;
    TAILQ_INSERT_TAIL(&user->listings, l, in_user);
}

/* Return the index of the first entry whose offset is at least `offset`. */
static size_t index_of(const struct listing_page *p, uint64_t offset)
{
    size_t low = 0, high = p->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (p->entries[middle].offset < offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

bool listing_find(struct listing *l, uint64_t offset, size_t *ret_index)
{
    const struct listing_page *p = &l->page;
    if (p->entries == nullptr || offset < p->first)
        return false;
    TAILQ_REMOVE(&l->charge->user->listings, l, in_user);
    TAILQ_INSERT_TAIL(&l->charge->user->listings, l, in_user);
    *ret_index = index_of(p, offset);
    return *ret_index < p->n || p->is_last;
}

struct listing_mark listing_page_start(const struct listing *l, uint64_t offset)
{
    const struct listing_page *p = &l->page;
    const struct listing_mark *mark = last_mark(l);
    while (mark != l->marks && mark->offset > offset)
        mark--;
    bool follows_page =
        p->entries != nullptr && offset >= p->first && strcmp(p->next.after, mark->after) > 0;
    return follows_page ? p->next : *mark;
}

bool listing_advance(struct listing *l, uint64_t offset)
{
    const struct listing_page *p = &l->page;
    size_t from = index_of(p, last_mark(l)->offset), end = index_of(p, offset);
    if (from >= end)
        return true;
    const struct listing_entry *latest = &p->entries[end - 1];
    size_t growth = (end - from) * sizeof l->hashes[0] + sizeof l->marks[0] + strlen(latest->name);
    if (!user_charge_fits(l->charge, position_bytes(l) + growth))
        return false;
    uint32_t *hashes = add_hashes(l, p->entries[from].offset, end - from);
    for (size_t i = from; i < end; i++)
        *hashes++ = hash_of(bytes_str(p->entries[i].name));
    if (l->n_marks > 1 && last_mark(l)->offset - last_mark(l)[-1].offset < LISTING_PAGE_NAMES)
        free(l->marks[--l->n_marks].after);
    add_mark(l, latest->offset + 1, bytes_str(latest->name));
    position_changed(l);
    return true;
}

/* ---- Lifetime ---- */

void listing_init(struct listing *l,
                  struct saved_state *state,
                  struct saved *saved,
                  struct user_charge *charge)
{
    *l = (struct listing){.state = state, .saved = saved, .charge = charge};
}

void listing_deinit(struct listing *l)
{
    drop_page(l);
    for (size_t i = 0; i < l->n_marks; i++)
        free(l->marks[i].after);
    free(l->marks);
    free(l->hashes);
    listing_init(l, l->state, l->saved, l->charge);
}

void listing_rewind(struct listing *l)
{
    listing_deinit(l);
    add_mark(l, LISTING_FIRST_NAME, bytes_str(""));
    position_changed(l);
}

/* ---- Saved record ---- */

void listing_pack_begin(const struct listing *l, Saved__Directory *m)
{
    /* One allocation holds the pointers, and then the messages that they point to. */
    m->pages = xcalloc(l->n_marks + 1, sizeof(void *) + sizeof(Saved__DirectoryPage));
    Saved__DirectoryPage *p = (void *)(m->pages + l->n_marks);
    for (m->n_pages = 0; m->n_pages < l->n_marks; m->n_pages++, p++) {
        saved__directory_page__init(p);
        p->first = l->marks[m->n_pages].offset;
        p->after = pack_binary(bytes_str(l->marks[m->n_pages].after));
        m->pages[m->n_pages] = p;
    }
    m->hashes = l->hashes;
    m->n_hashes = l->n_hashes;
    m->hashes_offset = l->hashes_offset;
}

void listing_pack_end(Saved__Directory *m)
{
    free(m->pages);
}

/* Version 1.0.0 saves its page instead of hashes, and the kernel may have received all of it. */
static void restore_saved_page(struct listing *l, const Saved__Directory *m)
{
    uint64_t first = m->pages[m->at]->first;
    uint32_t *hashes = add_hashes(l, first, m->n_entries);
    for (size_t i = 0; i < m->n_entries; i++)
        hashes[i] = hash_of(pack_bytes(m->entries[i]->name));
    if (m->at + 1 == m->n_pages)
        add_mark(l, first + m->n_entries, pack_bytes(m->entries[m->n_entries - 1]->name));
}

void listing_restore(struct listing *l, const Saved__Directory *m)
{
    for (size_t i = 0; i < m->n_pages; i++)
        add_mark(l, m->pages[i]->first, pack_bytes(m->pages[i]->after));
    if (m->n_hashes > 0)
        memcpy(add_hashes(l, m->hashes_offset, m->n_hashes), m->hashes,
               m->n_hashes * sizeof m->hashes[0]);
    else if (m->loaded && m->n_entries > 0 && m->at < m->n_pages)
        restore_saved_page(l, m);
    position_changed(l);
}
