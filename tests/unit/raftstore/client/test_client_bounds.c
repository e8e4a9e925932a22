/* Tests the client's circuit breaker, retry budget and bulkhead, with tables and with random
 * sequences. */

#include "raftstore/base/clock.h"
#include "raftstore/base/random.h"
#include "raftstore/client/breaker.h"
#include "raftstore/client/bulkhead.h"
#include "raftstore/client/retry_budget.h"
#include "tests/unit/support/test.h"

#include <string.h>

#define MS NS_PER_MS

/* ---- Breaker ---------------------------------------------------------------------------- */

static const struct breaker_rule rule = {
    .failures_max = 3, .retry_ns = 20 * MS, .open_ns = 500 * MS, .open_max_ns = 4000 * MS};

enum step { FAIL, TRIP, SUCCEED, BEGIN, ABANDON };

/* The steps use the longest backoff: ns / 2 + random % (ns / 2 + 1) peaks at random = ns / 2. */
TEST(breaker_follows_its_state_transitions)
{
    static const struct {
        uint64_t at_ms;
        enum step step;
        uint64_t random;
        enum breaker_state then;
        uint64_t pause_ms; /* Time until the next attempt; UINT64_MAX = never. */
        bool opened;
    } table[] = {
        {100, FAIL, 10 * MS, BREAKER_CLOSED, 20, false},
        {130, FAIL, 20 * MS, BREAKER_CLOSED, 40, false},
        {140, SUCCEED, 0, BREAKER_CLOSED, 0, false}, /* Not consecutive. */
        {150, FAIL, 0, BREAKER_CLOSED, 10, false},   /* Half of the backoff is random. */
        {170, FAIL, 0, BREAKER_CLOSED, 20, false},
        {200, FAIL, 250 * MS, BREAKER_OPEN, 500, true},
        {210, FAIL, 0, BREAKER_OPEN, 490, false}, /* Started before the breaker opened. */
        {220, TRIP, 0, BREAKER_OPEN, 480, false},
        {700, BEGIN, 0, BREAKER_HALF_OPEN, UINT64_MAX, false},
        {700, ABANDON, 0, BREAKER_OPEN, 0, false},
        {701, BEGIN, 0, BREAKER_HALF_OPEN, UINT64_MAX, false},
        {800, FAIL, 500 * MS, BREAKER_OPEN, 1000, true},
        {1800, BEGIN, 0, BREAKER_HALF_OPEN, UINT64_MAX, false},
        {1900, FAIL, 1000 * MS, BREAKER_OPEN, 2000, true},
        {3900, BEGIN, 0, BREAKER_HALF_OPEN, UINT64_MAX, false},
        {3900, FAIL, 2000 * MS, BREAKER_OPEN, 4000, true},
        {7900, BEGIN, 0, BREAKER_HALF_OPEN, UINT64_MAX, false},
        {7900, FAIL, 2000 * MS, BREAKER_OPEN, 4000, true}, /* The maximum backoff. */
        {11900, BEGIN, 0, BREAKER_HALF_OPEN, UINT64_MAX, false},
        {11950, SUCCEED, 0, BREAKER_CLOSED, 0, false},
        {12000, TRIP, 250 * MS, BREAKER_OPEN, 500, true}, /* The initial backoff. */
        {12001, SUCCEED, 0, BREAKER_CLOSED, 0, false},    /* A late response. */
        {12002, ABANDON, 0, BREAKER_CLOSED, 0, false},
        {12003, BEGIN, 0, BREAKER_CLOSED, 0, false},
    };
    struct breaker b = {0};
    assert_true(breaker_allows(&b, 0, 0));
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        uint64_t now = table[i].at_ms * MS;
        bool opened = false;
        switch (table[i].step) {
        case FAIL:
            opened = breaker_fail(&b, &rule, now, table[i].random);
            break;
        case TRIP:
            opened = breaker_trip(&b, &rule, now, table[i].random);
            break;
        case SUCCEED:
            breaker_succeed(&b);
            break;
        case BEGIN:
            breaker_begin(&b);
            break;
        case ABANDON:
            breaker_abandon(&b);
            break;
        }
        if (b.state != table[i].then || opened != table[i].opened)
            fail_msg("step %zu: %s", i, breaker_state_names[b.state]);
        uint64_t due = breaker_due_ns(&b, UINT64_MAX);
        if (table[i].pause_ms == UINT64_MAX)
            assert_int_equal(due, UINT64_MAX);
        else if ((due > now ? due - now : 0) != table[i].pause_ms * MS)
            fail_msg("step %zu: due in %.1f ms", i, ((double)due - (double)now) / MS);
    }
    assert_int_equal(b.n_opened, 6);
}

/* A caller that has no other node to try accepts only a shorter backoff. */
TEST(caller_can_cap_the_breaker_backoff)
{
    struct breaker b = {0};
    (void)breaker_trip(&b, &rule, 1000 * MS, 250 * MS);
    assert_false(breaker_allows(&b, 1499 * MS, UINT64_MAX));
    assert_true(breaker_allows(&b, 1500 * MS, UINT64_MAX));
    assert_false(breaker_allows(&b, 1099 * MS, 100 * MS));
    assert_true(breaker_allows(&b, 1100 * MS, 100 * MS));
    assert_true(breaker_allows(&b, 1000 * MS, 0));
    breaker_begin(&b);
    assert_false(breaker_allows(&b, 9000 * MS, 0)); /* One attempt at a time. */
}

TEST(best_breaker_is_selected)
{
    struct breaker a = {0}, b = {0}, c = {0};
    const struct breaker *list[] = {&a, NULL, &b, &c};
    (void)breaker_trip(&a, &rule, 10, 0);
    (void)breaker_trip(&b, &rule, 5, 0);
    breaker_begin(&c);
    (void)breaker_trip(&c, &rule, 1, 0);
    breaker_begin(&c);
    (void)breaker_fail(&c, &rule, 2, 0);
    assert_int_equal(breaker_best(list, 4), 2); /* Idle longest among those that opened once. */
    breaker_begin(&b);
    assert_int_equal(breaker_best(list, 4), 0);
    breaker_begin(&a);
    assert_int_equal(breaker_best(list, 4), 3);
    breaker_begin(&c);
    assert_int_equal(breaker_best(list, 4), 4); /* Each breaker has an attempt in flight. */
    breaker_succeed(&c);
    assert_int_equal(breaker_best(list, 4), 3);
}

/* Only failures open the breaker, it never blocks for longer than the maximum backoff, and a
 * response always closes it. */
TEST(breaker_invariants_hold_for_random_input)
{
    struct random r = {.state = 42};
    struct breaker b = {0};
    uint64_t now = 0;
    unsigned in_row = 0;
    for (unsigned i = 0; i < 200000; i++) {
        enum breaker_state before = b.state;
        uint64_t opened = b.n_opened;
        now += random_below(&r, 600 * MS);
        unsigned what = (unsigned)random_below(&r, 10);
        if (b.state != BREAKER_HALF_OPEN && breaker_allows(&b, now, UINT64_MAX))
            breaker_begin(&b);
        if (what < 6) {
            in_row++;
            (void)breaker_fail(&b, &rule, now, random_next(&r));
        } else if (what < 7) {
            (void)breaker_trip(&b, &rule, now, random_next(&r));
        } else if (what < 8) {
            breaker_abandon(&b);
        } else {
            in_row = 0;
            breaker_succeed(&b);
            assert_int_equal(b.state, BREAKER_CLOSED);
            assert_true(breaker_allows(&b, now, UINT64_MAX));
        }
        if (before == BREAKER_CLOSED && b.state == BREAKER_OPEN && what < 6)
            assert_true(in_row >= rule.failures_max);
        assert_true(b.n_opened - opened <= 1);
        if (b.state != BREAKER_HALF_OPEN)
            assert_true(breaker_allows(&b, now + rule.open_max_ns, UINT64_MAX));
    }
    assert_true(b.n_opened > 1000);
}

/* ---- Retry budget ----------------------------------------------------------------------- */

static unsigned take_all(struct retry_budget *b, uint64_t now)
{
    unsigned n = 0;
    while (retry_budget_take(b, now))
        n++;
    return n;
}

TEST(retry_budget_grows_with_requests_and_expires)
{
    struct retry_budget b;
    uint64_t now = 1000 * NS_PER_S;
    retry_budget_init(&b, 20, 10);
    assert_int_equal(take_all(&b, now), 10); /* The minimum budget. */
    for (unsigned i = 0; i < 100; i++)
        retry_budget_request(&b, now);
    assert_int_equal(take_all(&b, now), 20);
    now += 5 * NS_PER_S;
    for (unsigned i = 0; i < 50; i++)
        retry_budget_request(&b, now);
    assert_int_equal(take_all(&b, now), 10);
    assert_int_equal(retry_budget_left(&b, now), 0);
    now += 5 * NS_PER_S; /* The first 100 requests and their 30 retries have left the window. */
    assert_int_equal(take_all(&b, now), 10);
    now += 3600 * NS_PER_S;
    assert_int_equal(retry_budget_left(&b, now), 10);
    for (unsigned i = 0; i < 15; i++)
        retry_budget_charge(&b, now);
    assert_false(retry_budget_take(&b, now));
    for (unsigned i = 0; i < 25; i++)
        retry_budget_request(&b, now);
    assert_false(retry_budget_take(&b, now)); /* 10 + 5 retries are used up. */
    for (unsigned i = 0; i < 5; i++)
        retry_budget_request(&b, now);
    assert_true(retry_budget_take(&b, now));
    assert_true(b.n_refused > 4);
    now -= 1800 * NS_PER_S; /* A clock that goes backwards is treated as stopped. */
    assert_false(retry_budget_take(&b, now));
}

/* The retries in any window stay within the minimum budget plus the share earned by requests. */
TEST(retry_budget_is_never_exceeded)
{
    enum { N = 60000 };
    static uint64_t requests_ns[N], takes_ns[N];
    struct random r = {.state = 7};
    struct retry_budget b;
    unsigned n_requests = 0, n_takes = 0, first_request = 0, first_take = 0;
    uint64_t now = 50 * NS_PER_S;
    retry_budget_init(&b, 20, 10);
    for (unsigned i = 0; i < N; i++) {
        now += random_below(&r, 1000) == 0 ? random_below(&r, 20 * NS_PER_S)
                                           : random_below(&r, 20 * MS);
        if (random_below(&r, 3) == 0) {
            requests_ns[n_requests++] = now;
            retry_budget_request(&b, now);
            continue;
        }
        /* The window consists of slices, so it starts at most one slice earlier. */
        uint64_t begin = now / NS_PER_S * NS_PER_S - 9 * NS_PER_S;
        while (first_request < n_requests && requests_ns[first_request] < begin)
            first_request++;
        while (first_take < n_takes && takes_ns[first_take] < begin)
            first_take++;
        uint64_t allowed = (n_requests - first_request) * 20 / 100 + 10;
        bool took = retry_budget_take(&b, now);
        assert_int_equal(took, n_takes - first_take < allowed);
        if (took)
            takes_ns[n_takes++] = now;
    }
    assert_true(n_takes > 1000);
    assert_true(b.n_refused > 1000);
}

/* ---- Bulkhead --------------------------------------------------------------------------- */

TEST(full_class_does_not_block_other_classes)
{
    struct bulkhead b;
    bulkhead_init(&b, 2048);
    for (unsigned c = 0; c < CLIENT_CLASSES; c++) {
        unsigned n = 0;
        while (bulkhead_enter(&b, c))
            n++;
        assert_int_equal(n, b.limits[c].all_max);
        assert_int_equal(b.n_refused[c], 1);
        bulkhead_force(&b, c); /* The client's internal requests are always admitted. */
        for (unsigned other = c + 1; other < CLIENT_CLASSES; other++) {
            assert_true(bulkhead_enter(&b, other));
            bulkhead_leave(&b, other, BULKHEAD_UNSENT);
        }
    }
    bulkhead_init(&b, 1);
    for (unsigned c = 0; c < CLIENT_CLASSES; c++)
        assert_true(bulkhead_has_room(&b, c));
}

TEST(bulkhead_matches_a_reference_model)
{
    struct random r = {.state = 3};
    struct bulkhead b;
    unsigned n[CLIENT_CLASSES][BULKHEAD_PLACES] = {{0}};
    bulkhead_init(&b, 5);
    b.limits[CLIENT_READ] = (struct bulkhead_limit){3, 9};
    b.limits[CLIENT_WRITE].all_max = 12;
    for (unsigned i = 0; i < 100000; i++) {
        unsigned c = (unsigned)random_below(&r, CLIENT_CLASSES);
        unsigned from = (unsigned)random_below(&r, BULKHEAD_PLACES);
        unsigned to = (unsigned)random_below(&r, BULKHEAD_PLACES);
        unsigned all = n[c][0] + n[c][1] + n[c][2];
        switch (random_below(&r, 3)) {
        case 0:
            if (bulkhead_enter(&b, c))
                n[c][BULKHEAD_UNSENT]++;
            else
                assert_int_equal(all, b.limits[c].all_max);
            break;
        case 1:
            if (n[c][from] == 0 ||
                (to == BULKHEAD_FLIGHT && from != to && !bulkhead_has_room(&b, c)))
                break;
            bulkhead_move(&b, c, from, to);
            n[c][from]--;
            n[c][to]++;
            break;
        default:
            if (n[c][from] == 0)
                break;
            bulkhead_leave(&b, c, from);
            n[c][from]--;
            break;
        }
        assert_memory_equal(n, b.n, sizeof n);
        assert_int_equal(bulkhead_n(&b, c), n[c][0] + n[c][1] + n[c][2]);
        assert_true(bulkhead_n(&b, c) <= b.limits[c].all_max);
        assert_true(n[c][BULKHEAD_FLIGHT] <= b.limits[c].flight_max);
    }
}
