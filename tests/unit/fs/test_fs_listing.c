/* A listing keeps each name's offset while its page is dropped and the directory changes. */
#include "fs/locks/file/listing.h"
#include "raftstore/wire/pack.h"
#include "tests/unit/support/test.h"

#include <stdlib.h>
#include <string.h>

constexpr unsigned NAMES_MAX = 400'000;
constexpr unsigned END = UINT32_MAX;

static bool exists[NAMES_MAX]; /* The directory: each name is its index, with leading zeros. */
static unsigned n_names;
static unsigned n_fetches;
static struct user_usages usages;
static struct saved_state saved_state;

struct reader {
    struct saved saved;
    struct user_charge charge;
    struct listing listing;
};

static void make_directory(unsigned n, unsigned step)
{
    n_names = n;
    for (unsigned i = 0; i < n; i++)
        exists[i] = i % step == 0;
}

static void reader_open(struct reader *r, uid_t uid)
{
    *r = (struct reader){};
    user_charge_begin(&r->charge, &usages, uid, USER_OBJECT_OPEN);
    listing_init(&r->listing, &saved_state, &r->saved, &r->charge);
    listing_rewind(&r->listing);
}

static void reader_close(struct reader *r)
{
    listing_deinit(&r->listing);
    user_charge_end(&r->charge);
}

static unsigned number_of(const char *name)
{
    return (unsigned)strtoul(name, nullptr, 10);
}

static void fetch(struct listing *l, uint64_t offset)
{
    struct listing_mark start = listing_page_start(l, offset);
    struct listing_entry *entries = xcalloc(LISTING_PAGE_NAMES, sizeof entries[0]);
    unsigned i = start.after[0] == '\0' ? 0 : number_of(start.after) + 1;
    size_t n = 0;
    for (; i < n_names && n < LISTING_PAGE_NAMES; i++) {
        if (exists[i])
            entries[n++] = (struct listing_entry){.number = 1, .name = xasprintf("%064u", i)};
    }
    listing_take_page(l, start.offset, entries, n, i == n_names);
    n_fetches++;
}

/* Return the name at or after *offset, or END, and move *offset past it. */
static unsigned next(struct reader *r, uint64_t *offset)
{
    struct listing *l = &r->listing;
    size_t i;
    for (unsigned n = 0; !listing_find(l, *offset, &i); n++) {
        assert_uint_in_range(n, 0, NAMES_MAX / LISTING_PAGE_NAMES);
        assert_true(listing_advance(l, *offset));
        fetch(l, *offset);
    }
    if (i == l->page.n)
        return END;
    *offset = l->page.entries[i].offset + 1;
    assert_true(listing_advance(l, *offset));
    return number_of(l->page.entries[i].name);
}

/* Replace the listing with its saved form, as a daemon restart does.  Return: the record's size. */
static size_t restart(struct reader *r)
{
    Saved__Directory m = SAVED__DIRECTORY__INIT;
    struct buf record = BUF_INIT;
    struct arena arena;
    listing_pack_begin(&r->listing, &m);
    pack_add(&record, &m.base);
    listing_pack_end(&m);
    listing_deinit(&r->listing);
    arena_init(&arena);
    listing_restore(&r->listing, (const Saved__Directory *)pack_parse(
                                     &arena, &saved__directory__descriptor, buf_bytes(&record)));
    arena_deinit(&arena);
    size_t size = record.size;
    buf_deinit(&record);
    return size;
}

/* Read with random seeks, restarts and changes.  Every fourth name is permanent. */
static void read_while_changing(uint64_t seed)
{
    static uint64_t after[8000]; /* The offset after each name that has been read. */
    struct reader r;
    uint64_t offset = LISTING_FIRST_NAME;
    unsigned expected = 0, name; /* The next permanent name. */
    int previous = -1;
    make_directory(8000, 2);
    memset(after, 0, sizeof after);
    reader_open(&r, 1);
    while ((name = next(&r, &offset)) != END) {
        assert_true((int)name > previous);
        assert_uint_in_range(name, 0, expected);
        if (name % 4 == 0 && after[name] != 0)
            assert_int_equal(offset, after[name]);
        after[name] = offset;
        seed = bytes_hash(BYTES_HASH_BEGIN, bytes_of(&seed, sizeof seed));
        unsigned choice = (unsigned)(seed >> 32), at = choice / 4000 % 8000;
        if (choice % 200 == 0) {
            for (unsigned i = at; i < at + 1500 && i < 8000; i++)
                exists[i] = i % 4 == 0 || (choice & 1u << 30) != 0;
            (void)restart(&r);
        } else if (choice % 500 == 1 && after[at] != 0 && at + 1200 > name && at % 4 == 0) {
            name = at;
            offset = after[at];
        }
        previous = (int)name;
        expected = name / 4 * 4 + 4;
    }
    assert_int_equal(expected, 8000);
    reader_close(&r);
}

TEST(test_no_name_is_lost_or_repeated)
{
    for (uint64_t seed = 1; seed <= 10; seed++)
        read_while_changing(seed);
    assert_null(usages.by_uid);
}

TEST(test_seek_to_a_removed_name_continues_with_the_next_one)
{
    struct reader r;
    uint64_t offset = LISTING_FIRST_NAME;
    make_directory(3000, 1);
    reader_open(&r, 1);
    while (next(&r, &offset) != END)
        continue;
    memset(exists, 0, 1500 * sizeof exists[0]);
    (void)restart(&r);
    offset = LISTING_FIRST_NAME + 1400;
    assert_int_equal(next(&r, &offset), 1500);
    offset = LISTING_FIRST_NAME + 1600;
    assert_int_equal(next(&r, &offset), 1600);
    reader_close(&r);
}

TEST(test_record_of_a_long_listing_stays_small)
{
    struct reader r;
    uint64_t offset = LISTING_FIRST_NAME;
    make_directory(NAMES_MAX, 1);
    reader_open(&r, 1);
    n_fetches = 0;
    for (unsigned i = 0; i < NAMES_MAX; i += 500, offset += 499)
        assert_int_equal(next(&r, &offset), i);
    assert_int_equal(n_fetches, NAMES_MAX / LISTING_PAGE_NAMES + 1);
    assert_uint_in_range(restart(&r), 0, 100 << 10);
    offset = LISTING_FIRST_NAME + 7777; /* Older than the hashes. */
    assert_int_equal(next(&r, &offset), 7777);
    reader_close(&r);
}

TEST(test_leak_drops_only_the_pages_of_its_own_user)
{
    static struct reader leaked[200], other;
    uint64_t offset = LISTING_FIRST_NAME;
    make_directory(1024, 1);
    reader_open(&other, 2);
    assert_int_equal(next(&other, &offset), 0);
    for (unsigned i = 0; i < 200; i++) {
        reader_open(&leaked[i], 1);
        assert_int_equal(next(&leaked[i], &(uint64_t){LISTING_FIRST_NAME}), 0);
        assert_uint_in_range(leaked[i].charge.user->page_bytes, 1, LISTING_CACHE_BYTES);
    }
    n_fetches = 0;
    assert_int_equal(next(&other, &offset), 1);
    assert_int_equal(n_fetches, 0);
    assert_int_equal(next(&leaked[0], &(uint64_t){LISTING_FIRST_NAME + 1}), 1);
    assert_int_equal(n_fetches, 1);
    for (unsigned i = 0; i < 200; i++)
        reader_close(&leaked[i]);
    reader_close(&other);
}
