/* The position of an open directory in its listing, and the page of names that it has fetched.
 *
 * The cluster lists names in byte order, in pages that start after a given name.  The kernel instead
 * identifies a position by an offset: the number of entries before it, including "." and "..".  It
 * may return to any offset that it has received, after seekdir(3) or if a reply did not fit into the
 * caller's buffer.  A listing therefore remembers which name had which offset:
 *
 * - A *mark* is an offset and the name before it.  There is one for about every page, and the last
 *   one follows the latest name that the kernel has received.
 * - A 32-bit hash identifies each of the latest LISTING_HASHES_KEPT or more names.
 *
 * The page is only a cache.  It is not saved, and a user's least recently read pages are dropped
 * beyond LISTING_CACHE_BYTES.  When it is fetched again, each name gets its former offset from the
 * hashes.  A removed name leaves a gap, and a name that was added before the last mark is omitted,
 * as POSIX allows.  Names that are older than the hashes are numbered from their mark, so they can
 * shift as far as the next mark if the directory has changed. */
#ifndef HOLDFAST_FS_LOCKS_FILE_LISTING_H
#define HOLDFAST_FS_LOCKS_FILE_LISTING_H

#include "fs/host/saved/saved.h"
#include "fs/host/sys/user_usage.h"

#include "saved.pb-c.h"

constexpr uint64_t LISTING_FIRST_NAME = 2; /* The offset after "." and "..". */
constexpr size_t LISTING_PAGE_NAMES = 1024;
constexpr size_t LISTING_HASHES_KEPT = 8192;
constexpr size_t LISTING_MARKS_MAX = 256;
constexpr size_t LISTING_CACHE_BYTES = 8 << 20; /* For each user. */

struct listing_mark {
    uint64_t offset;
    char *after; /* The name before that offset, or "". */
};

struct listing_entry {
    ino_t number; /* Inode number; 0: the entry is hidden but still occupies an offset. */
    mode_t type;
    char *name;      /* Owned. */
    uint64_t offset; /* Set by listing_take_page(). */
};

struct listing_page {
    struct listing_entry *entries; /* In the order of their offsets; NULL if no page is cached. */
    size_t n;
    uint64_t first;           /* The offset for which the page was fetched. */
    struct listing_mark next; /* Where the following page starts.  Owns its name. */
    bool is_last;
    size_t bytes;
};

struct listing {
    struct saved_state *state;
    struct saved *saved;        /* The record of the open directory, which includes the listing. */
    struct user_charge *charge; /* Of the open directory; counts the marks and hashes. */
    struct listing_mark *marks; /* Own their names.  Empty before the first read. */
    size_t n_marks;
    uint32_t *hashes;
    size_t n_hashes;
    uint64_t hashes_offset; /* The offset of hashes[0]. */
    struct listing_page page;
    TAILQ_ENTRY(listing) in_user; /* In user_usage.listings while a page is cached. */
};

/* `charge` must have begun, and must not end or move before listing_deinit(). */
void listing_init(struct listing *l,
                  struct saved_state *state,
                  struct saved *saved,
                  struct user_charge *charge);
void listing_deinit(struct listing *l);

/* Start the listing again, and forget all offsets.  Call this before the first read. */
void listing_rewind(struct listing *l);

/* Find the first cached entry whose offset is at least `offset`.
 *
 * @ret_index: its index in l->page.entries, or l->page.n if the listing has ended.
 * Return: false if a page must be fetched first. */
bool listing_find(struct listing *l, uint64_t offset, size_t *ret_index);

/* Return where to fetch the page for `offset`.  The name is valid until the listing changes. */
struct listing_mark listing_page_start(const struct listing *l, uint64_t offset);

/* Cache a page, and drop the same user's oldest pages if there are too many.
 *
 * @first: the offset from listing_page_start().
 * @entries: the listing takes ownership.  Not NULL, even if `n` is 0. */
void listing_take_page(
    struct listing *l, uint64_t first, struct listing_entry *entries, size_t n, bool is_last);

/* Record that the kernel receives or skips the cached entries before `offset`.
 * Return: false, without any change, if the user's memory is exhausted (fs/host/sys/user_usage.h). */
[[nodiscard]] bool listing_advance(struct listing *l, uint64_t offset);

/* Describe the listing in `m`, which borrows from it until listing_pack_end(). */
void listing_pack_begin(const struct listing *l, Saved__Directory *m);
void listing_pack_end(Saved__Directory *m);

/* Restore a new listing from a record of this version or of version 1.0.0. */
void listing_restore(struct listing *l, const Saved__Directory *m);

#endif
