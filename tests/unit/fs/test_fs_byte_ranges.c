/* Unit test of fs/locks/flock/byte_ranges.c: against a naive array of bytes. */

#include <stdlib.h>

#include "fs/locks/flock/byte_ranges.h"
#include "tests/unit/support/test.h"

#define BYTES 24u

static void compare(const struct byte_ranges *h, const enum range_mode *bytes)
{
    size_t n = 0;
    for (struct byte_range *r = byte_ranges_from(h, 0), *next; r != NULL; r = next, n++) {
        next = byte_ranges_next(r);
        assert_true(r->start <= r->end);
        if (next == NULL)
            continue;
        assert_true(r->end < next->start);
        assert_true(r->mode != next->mode || r->end + 1 < next->start); /* Neighbors are merged. */
    }
    assert_int_equal(n, h->n);
    for (uint64_t at = 0; at < BYTES; at++) {
        uint64_t end, naive = at;
        while (naive + 1 < BYTES && bytes[naive + 1] == bytes[at])
            naive++;
        assert_int_equal(byte_ranges_piece(h, at, BYTES - 1, &end), bytes[at]);
        assert_int_equal(end, naive);
        assert_int_equal(byte_ranges_any(h, at, at), bytes[at] != RANGE_NONE);
    }
}

/* Check that the new ranges touch start..end, and mark them as saved.  Return their number. */
static uint64_t mark_new(const struct byte_ranges *h, uint64_t start, uint64_t end)
{
    uint64_t n = 0;
    for (struct byte_range *r = byte_ranges_from(h, 0); r != NULL; r = byte_ranges_next(r)) {
        if (r->place != 0)
            continue;
        assert_true(r->end + 1 >= start && r->start <= end + 1);
        r->place = 1;
        n++;
    }
    return n;
}

static void count_removal(void *n_saved, struct byte_range *r)
{
    *(uint64_t *)n_saved -= r->place;
}

TEST(test_random_operations_match_a_byte_array)
{
    uint64_t x = 12345;
    for (int round = 0; round < 200; round++) {
        uint64_t n_holders = 1, n_saved = 0;
        struct byte_ranges h = {.counter = &n_holders, .on_remove = count_removal, .arg = &n_saved};
        enum range_mode bytes[BYTES] = {0};
        for (int i = 0; i < 40; i++) {
            x = x * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
            uint64_t start = (x >> 33) % BYTES;
            uint64_t end = start + (x >> 45) % (BYTES - start);
            enum range_mode mode = (enum range_mode)((x >> 57) % 3);
            byte_ranges_set(&h, start, end, mode);
            for (uint64_t at = start; at <= end; at++)
                bytes[at] = mode;
            compare(&h, bytes);
            n_saved += mark_new(&h, start, end);
            assert_int_equal(n_saved, h.n);
            assert_int_equal(n_holders, 1 + (h.n > 0)); /* The counter starts at 1. */
        }
        if (round % 2 == 0)
            byte_ranges_uncount(&h);
        byte_ranges_deinit(&h);
        assert_int_equal(n_holders, 1);
        assert_int_equal(n_saved, 0);
    }
}

TEST(test_range_can_end_at_the_maximum_offset)
{
    struct byte_ranges h = {0};
    uint64_t end;
    byte_ranges_set(&h, 0, RANGE_END, RANGE_EXCLUSIVE);
    assert_int_equal(h.n, 1);
    byte_ranges_set(&h, 10, RANGE_END, RANGE_SHARED);
    assert_int_equal(h.n, 2);
    assert_int_equal(byte_ranges_piece(&h, 0, RANGE_END, &end), RANGE_EXCLUSIVE);
    assert_int_equal(end, 9);
    assert_int_equal(byte_ranges_piece(&h, 10, RANGE_END, &end), RANGE_SHARED);
    assert_true(end == RANGE_END);
    byte_ranges_set(&h, 0, RANGE_END, RANGE_NONE);
    assert_int_equal(h.n, 0);
    assert_int_equal(byte_ranges_piece(&h, 5, RANGE_END, &end), RANGE_NONE);
    assert_true(end == RANGE_END);
    byte_ranges_set(&h, RANGE_END, RANGE_END, RANGE_SHARED);
    assert_true(byte_ranges_any(&h, 0, RANGE_END));
    assert_false(byte_ranges_any(&h, 0, RANGE_END - 1));
    byte_ranges_deinit(&h);
}
