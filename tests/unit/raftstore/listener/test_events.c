/* Tests the listener's ring of events and its latency histogram. */
#include "raftstore/listener/events.h"
#include "raftstore/listener/histogram.h"

#include "raftstore/wire/pack.h"
#include "tests/unit/support/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* A subscriber that records its events. */
struct sink {
    struct events_sub sub;
    unsigned n;
    uint64_t first_index, last_index;
    char last_path[64];
    bool is_overrun;
};

static void sink_deliver(void *arg, struct bytes field)
{
    struct sink *s = arg;
    struct arena arena;
    arena_init(&arena);
    const Hf__Events *events =
        (const Hf__Events *)pack_parse(&arena, &hf__events__descriptor, field);
    assert_non_null(events);
    assert_int_equal(events->n_events, 1);
    const Hf__Event *e = events->events[0];
    if (s->n++ == 0)
        s->first_index = e->index;
    assert_true(e->index >= s->last_index); /* In order. */
    s->last_index = e->index;
    if (e->code == LOCK_BROKEN)
        assert_true(bytes_equal(pack_bytes(e->broken_by), bytes_str("ann on a")));
    assert_true(e->path.len < sizeof s->last_path);
    if (e->path.len > 0)
        memcpy(s->last_path, e->path.data, e->path.len);
    s->last_path[e->path.len] = '\0';
    arena_deinit(&arena);
}

static void sink_overrun(void *arg)
{
    ((struct sink *)arg)->is_overrun = true;
}

static void
subscribe(struct events *e, struct sink *s, uint64_t session_id, const char *prefix, uint64_t after)
{
    Hf__Subscribe request = HF__SUBSCRIBE__INIT;
    ProtobufCBinaryData prefixes[1];
    request.session_id = session_id;
    if (prefix != NULL) {
        prefixes[0] = pack_binary(bytes_str(prefix));
        request.prefixes = prefixes;
        request.n_prefixes = 1;
    }
    s->sub.deliver = sink_deliver;
    s->sub.overrun = sink_overrun;
    s->sub.arg = s;
    assert_int_equal(events_subscribe(e, &s->sub, &request), 0);
    s->sub.after_index = after;
}

static void add(struct events *e, uint64_t index, uint64_t session_id, const char *path)
{
    struct lock_effect effect = {.type = LOCK_EFFECT_ENDED,
                                 .code = LOCK_BROKEN,
                                 .session_id = session_id,
                                 .path = bytes_str(path),
                                 .owner = bytes_str("owner"),
                                 .text = bytes_str("ann on a")};
    struct lock_effects effects = {.list = &effect, .n = 1};
    events_add(e, index, index, 0, &effects, 0);
}

/* Run turns until no event is pending. Return: the most events that one of them delivered. */
static uint64_t drain(struct events *e)
{
    uint64_t n_max = 0;
    do {
        struct events_counts before = events_counts(e);
        events_flush(e);
        assert_true(events_counts(e).steps - before.steps < 2 * EVENTS_TURN_STEPS);
        n_max = MAX(n_max, events_counts(e).delivered - before.delivered);
    } while (events_are_pending(e));
    return n_max;
}

TEST(test_subscribers_receive_events_by_prefix)
{
    static const struct {
        const char *prefix, *path;
        bool matches;
    } cases[] = {
        {"", "a", true},     {"", "", true},           {"a", "a", true},
        {"a", "a/b", true},  {"a", "ab", false},       {"a", "", false},
        {"a/b", "a", false}, {"a/b", "a/b/c/d", true}, {"a/b", "a/bc", false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct events *e = events_new();
        struct sink s = {0};
        subscribe(e, &s, 0, cases[i].prefix, 0);
        add(e, 1, 9, cases[i].path);
        assert_int_equal(s.n, cases[i].matches);
        events_unsubscribe(e, &s.sub);
        add(e, 2, 9, cases[i].path);
        assert_int_equal(s.n, cases[i].matches);
        subscribe(e, &s, 0, cases[i].prefix, 1);
        events_replay(e, &s.sub, 0);
        assert_int_equal(s.n, 2 * cases[i].matches);
        events_unsubscribe(e, &s.sub);
        events_free(e);
    }
}

TEST(test_rename_matches_both_names)
{
    struct events *e = events_new();
    struct sink s = {0};
    struct lock_effect effect = {
        .type = LOCK_EFFECT_RENAMED, .path = bytes_str("old"), .path2 = bytes_str("new")};
    struct lock_effects effects = {.list = &effect, .n = 1};
    subscribe(e, &s, 0, "new", 0);
    events_add(e, 1, 1, 0, &effects, 0);
    assert_int_equal(s.n, 1);
    events_unsubscribe(e, &s.sub);
    events_free(e);
}

TEST(test_new_subscription_replaces_the_old_one)
{
    struct events *e = events_new();
    struct sink s = {0};
    subscribe(e, &s, 7, "x", 0);
    subscribe(e, &s, 8, NULL, 0);
    assert_int_equal(events_n_subs(e), 1);
    add(e, 1, 7, "x");
    assert_int_equal(s.n, 0);
    add(e, 2, 8, "y");
    assert_int_equal(s.n, 1);
    events_unsubscribe(e, &s.sub);
    assert_int_equal(events_n_subs(e), 0);
    events_free(e);
}

TEST(test_each_of_many_sessions_receives_only_its_event)
{
    struct events *e = events_new();
    struct sink *sinks = calloc(3000, sizeof *sinks);
    for (uint64_t i = 0; i < 3000; i++)
        subscribe(e, &sinks[i], i + 1, NULL, 0);
    for (uint64_t i = 0; i < 3000; i++)
        add(e, i + 1, i + 1, "p");
    for (uint64_t i = 0; i < 3000; i++) {
        assert_int_equal(sinks[i].n, 1);
        assert_int_equal(sinks[i].last_index, i + 1);
        events_unsubscribe(e, &sinks[i].sub);
    }
    events_free(e);
    free(sinks);
}

/* A replay skips chunks by a filter of their sessions, which must never hide an event. */
TEST(test_replay_finds_every_session)
{
    enum { SESSIONS = 5000 };
    struct events *e = events_new();
    for (uint64_t i = 0; i < UINT64_C(2) * SESSIONS; i++)
        add(e, i + 1, i % SESSIONS + 1, "a");
    for (uint64_t id = 1; id <= SESSIONS + 1; id++) {
        struct sink s = {0};
        subscribe(e, &s, id, NULL, 0);
        events_replay(e, &s.sub, 0);
        (void)drain(e);
        assert_int_equal(s.n, id <= SESSIONS ? 2 : 0);
        events_unsubscribe(e, &s.sub);
    }
    events_free(e);
}

/* The ring reports the gap and replays the remaining events in order. */
TEST(test_full_ring_drops_the_oldest_events)
{
    struct events *e = events_new();
    uint64_t n = EVENTS_RECORDS_MAX + 5000;
    assert_int_equal(events_bytes(e), 0);
    for (uint64_t i = 1; i <= n; i++)
        add(e, i, 5, i % 2 == 0 ? "even" : "odd");
    assert_true(events_bytes(e) <= EVENTS_BYTES_MAX);
    assert_false(events_can_replay(e, 1));
    assert_true(events_can_replay(e, n - 30000));
    struct sink s = {0};
    subscribe(e, &s, 0, "even", n - 30000);
    events_replay(e, &s.sub, 0);
    (void)drain(e);
    assert_int_equal(s.n, 15000);
    assert_true(s.first_index > n - 30000);
    assert_int_equal(s.last_index, n - n % 2);
    assert_string_equal(s.last_path, "even");
    events_unsubscribe(e, &s.sub);
    events_free(e);
}

TEST(test_ring_frees_the_memory_of_old_events)
{
    struct events *e = events_new();
    const uint64_t uptime_ms = 10 * EVENTS_AGE_MS;
    for (uint64_t i = 1; i <= 5000; i++)
        add(e, i, 5, "p");
    events_trim(e, uptime_ms); /* Events from before the first call are not old. */
    assert_true(events_bytes(e) > 0);
    assert_true(events_can_replay(e, 0));
    events_trim(e, uptime_ms + EVENTS_AGE_MS);
    assert_true(events_bytes(e) > 0);
    events_trim(e, uptime_ms + EVENTS_AGE_MS + 1);
    assert_int_equal(events_bytes(e), 0);
    assert_false(events_can_replay(e, 4999));
    assert_true(events_can_replay(e, 5000));
    events_lost(e, 6000);
    assert_false(events_can_replay(e, 5999));
    events_free(e);
}

TEST(test_too_many_prefixes_are_rejected)
{
    struct events *e = events_new();
    struct sink s = {0};
    Hf__Subscribe request = HF__SUBSCRIBE__INIT;
    ProtobufCBinaryData prefixes[EVENTS_PREFIXES_MAX + 1];
    for (size_t i = 0; i <= EVENTS_PREFIXES_MAX; i++)
        prefixes[i] = pack_binary(bytes_str("p"));
    request.prefixes = prefixes;
    request.n_prefixes = EVENTS_PREFIXES_MAX + 1;
    assert_int_equal(events_subscribe(e, &s.sub, &request), -EINVAL);
    assert_int_equal(events_n_subs(e), 0);
    events_free(e);
}

enum { WATCHERS = 5000 };

static void free_watchers(struct events *e, struct sink *sinks)
{
    for (unsigned i = 0; i < WATCHERS; i++)
        events_unsubscribe(e, &sinks[i].sub);
    events_free(e);
    free(sinks);
}

TEST(test_watchers_of_other_prefixes_add_few_steps)
{
    struct events *e = events_new();
    struct sink *sinks = calloc(WATCHERS, sizeof *sinks);
    for (unsigned i = 0; i < WATCHERS; i++) {
        char prefix[32];
        (void)snprintf(prefix, sizeof prefix, "services/web%u", i);
        subscribe(e, &sinks[i], 0, prefix, 0);
    }
    add(e, 1, 9, "services/web/a/b/c/d/e/f");
    assert_int_equal(events_counts(e).delivered, 0);
    assert_uint_in_range(events_counts(e).steps, 1, 100);
    add(e, 2, 9, "services/web17/a");
    assert_int_equal(events_counts(e).delivered, 1);
    assert_int_equal(sinks[17].n, 1);
    free_watchers(e, sinks);
}

TEST(test_overlapping_prefixes_deliver_an_event_once)
{
    static const char *const paths[] = {"a/b", "z", "a-b", "a", "a/b", "a/b/c"};
    struct events *e = events_new();
    struct sink s = {.sub = {.deliver = sink_deliver, .arg = &s}};
    Hf__Subscribe request = HF__SUBSCRIBE__INIT;
    ProtobufCBinaryData prefixes[6];
    for (request.prefixes = prefixes; request.n_prefixes < 6; request.n_prefixes++)
        prefixes[request.n_prefixes] = pack_binary(bytes_str(paths[request.n_prefixes]));
    add(e, 1, 9, "a/b/c");
    add(e, 2, 9, "a-c");
    assert_int_equal(events_subscribe(e, &s.sub, &request), 0);
    events_replay(e, &s.sub, 0);
    add(e, 3, 9, "a/b/c");
    add(e, 4, 9, "a-c");
    assert_int_equal(s.n, 2);
    events_unsubscribe(e, &s.sub);
    events_free(e);
}

TEST(test_watchers_of_one_prefix_are_served_over_several_turns)
{
    struct events *e = events_new();
    struct sink *sinks = calloc(WATCHERS, sizeof *sinks), owner = {0};
    uint64_t index = 0;
    for (unsigned i = 0; i < WATCHERS; i++)
        subscribe(e, &sinks[i], 0, "jobs", 0);
    subscribe(e, &owner, 9, NULL, 0);
    for (unsigned turn = 0; turn < 5; turn++) {
        struct events_counts before = events_counts(e);
        for (unsigned i = 0; i < 20; i++)
            add(e, ++index, 9, "jobs/a");
        assert_uint_in_range(events_counts(e).delivered - before.delivered, 1, 2 * WATCHERS);
        assert_int_equal(owner.n, index);
        events_flush(e);
    }
    assert_uint_in_range(drain(e), 1, 2 * WATCHERS);
    add(e, ++index, 9, "jobs/a"); /* The watchers are in the index again. */
    (void)drain(e);
    for (unsigned i = 0; i < WATCHERS; i++)
        assert_int_equal(sinks[i].n, index);
    events_unsubscribe(e, &owner.sub);
    free_watchers(e, sinks);
}

TEST(test_resuming_watchers_are_served_over_several_turns)
{
    struct events *e = events_new();
    struct sink *sinks = calloc(WATCHERS, sizeof *sinks);
    for (uint64_t i = 1; i <= 2000; i++)
        add(e, i, 9, i % 100 == 0 ? "jobs/a" : "other");
    for (unsigned i = 0; i < WATCHERS; i++) {
        subscribe(e, &sinks[i], 0, "jobs", 100);
        events_replay(e, &sinks[i].sub, 0);
    }
    add(e, 2001, 9, "jobs/a");
    assert_true(events_counts(e).steps < 2 * EVENTS_TURN_STEPS);
    (void)drain(e);
    for (unsigned i = 0; i < WATCHERS; i++)
        assert_int_equal(sinks[i].n, 20);
    free_watchers(e, sinks);
}

TEST(test_only_watchers_that_are_behind_the_ring_are_overrun)
{
    struct events *e = events_new();
    struct sink *sinks = calloc(WATCHERS, sizeof *sinks);
    const unsigned n = EVENTS_RECORDS_MAX + 5000;
    for (unsigned i = 0; i < WATCHERS; i++)
        subscribe(e, &sinks[i], 0, "", 0);
    for (unsigned i = 0; i < n; i++)
        add(e, 1, 9, "a");
    (void)drain(e);
    assert_int_equal(sinks[0].n, n);
    for (unsigned i = 0; i < WATCHERS; i++)
        assert_int_equal(sinks[i].is_overrun, sinks[i].n < n);
    free_watchers(e, sinks);
}

TEST(test_catching_up_out_of_turn_is_limited)
{
    struct events *e = events_new();
    struct sink *sinks = calloc(WATCHERS, sizeof *sinks);
    for (uint64_t i = 1; i <= 1000; i++)
        add(e, i, 9, "a");
    for (unsigned i = 0; i < WATCHERS; i++) {
        subscribe(e, &sinks[i], 0, "a", 0);
        events_replay(e, &sinks[i].sub, 0);
        events_catch_up(e, &sinks[i].sub);
        assert_int_equal(sinks[i].is_overrun, sinks[i].n < 1000);
    }
    assert_false(sinks[0].is_overrun);
    assert_true(events_counts(e).steps < 4 * EVENTS_TURN_STEPS);
    free_watchers(e, sinks);
}

TEST(test_histogram_reports_recent_quantiles)
{
    struct histogram h = {0};
    assert_int_equal(histogram_permille(&h, 500), 0);
    for (uint64_t v = 1; v <= 1000; v++)
        histogram_add(&h, 1, v);
    assert_uint_in_range(histogram_permille(&h, 500), 500, 570);
    assert_uint_in_range(histogram_permille(&h, 990), 990, 1120);
    histogram_add(&h, 1, UINT64_MAX);
    assert_true(histogram_permille(&h, 1000) > 1000);
    histogram_add(&h, 3 * HISTOGRAM_WINDOW_NS, 3);
    histogram_add(&h, 5 * HISTOGRAM_WINDOW_NS, 3); /* The old samples have left both windows. */
    assert_int_equal(histogram_permille(&h, 1000), 3);
}
