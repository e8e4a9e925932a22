/* Unit tests of fs/report/control/event_log.c, fs/state/core/subscriptions.c, raftstore/wire/event_line.c and
 * raftstore/base/fields.c. */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/report/control/event_log.h"
#include "fs/state/core/subscriptions.h"
#include "raftstore/base/credentials.h"
#include "raftstore/base/fields.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/event_line.h"
#include "raftstore/wire/pack.h"
#include "tests/unit/support/test.h"

static void assert_text(const struct buf *b, const char *expected)
{
    size_t size = strlen(expected);
    assert_int_equal(b->size, size);
    assert_memory_equal(b->data, expected, size);
}

/* ---- Fields ----------------------------------------------------------------------------- */

TEST(test_fields_are_escaped)
{
    static const struct {
        struct bytes value;
        const char *text;
    } table[] = {
        {{"plain-word_1./:@+,", 18}, "k=plain-word_1./:@+,\n"},
        {{"", 0}, "k=\"\"\n"},
        {{"two words", 9}, "k=\"two words\"\n"},
        {{"a=b", 3}, "k=\"a=b\"\n"},
        {{"x\ntime=1 event=granted", 22}, "k=\"x\\x0atime=1 event=granted\"\n"},
        {{"q\"b\\", 4}, "k=\"q\\\"b\\\\\"\n"},
        {{"\xc3\xa4", 2}, "k=\"\xc3\xa4\"\n"},
        {{"\xc2\x9b", 2}, "k=\"\\xc2\\x9b\"\n"},          /* A C1 control. */
        {{"\xff\xc3", 2}, "k=\"\\xff\\xc3\"\n"},          /* Invalid and truncated UTF-8. */
        {{"\xed\xa0\x80", 3}, "k=\"\\xed\\xa0\\x80\"\n"}, /* A surrogate. */
        {{"a\0b", 3}, "k=\"a\\x00b\"\n"},
    };
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        struct buf out = BUF_INIT;
        field_bytes(&out, "k", table[i].value);
        field_end(&out);
        assert_text(&out, table[i].text);
        buf_deinit(&out);
    }
    struct buf out = BUF_INIT;
    field_u64(&out, "a", UINT64_MAX);
    field_bool(&out, "b", true);
    field_end(&out);
    field_time(&out, "c", 1);
    field_end(&out);
    assert_text(&out, "a=18446744073709551615 b=yes\nc=1970-01-01T00:00:00.001Z\n");
    buf_deinit(&out);
}

/* ---- Lines ------------------------------------------------------------------------------ */

static void assert_line(const Hf__Event *e, const char *expected)
{
    struct buf out = BUF_INIT;
    event_line(e, &out);
    assert_text(&out, expected);
    buf_deinit(&out);
}

TEST(test_newest_token_is_shown)
{
    Hf__Event e = HF__EVENT__INIT;
    struct buf out = BUF_INIT;
    e.type = LOCK_EFFECT_RENAMED;
    e.token = 17;
    e.fencing_token = 23;
    event_line(&e, &out);
    buf_add(&out, "", 1);
    assert_non_null(strstr((const char *)out.data, " token=23 "));
    buf_deinit(&out);
}

TEST(test_events_are_formatted_as_lines)
{
    Hf__Event e = HF__EVENT__INIT;
    e.wall_ms = 1000;
    e.index = 12;
    e.type = LOCK_EFFECT_GRANTED;
    e.path = pack_binary(bytes_str("job"));
    e.owner = pack_binary(bytes_str("db1/x/1.2/3"));
    e.token = 17;
    e.mode = LOCK_EXCLUSIVE;
    e.kind = LOCK_KIND_EXCL;
    e.ttl_ms = 30000;
    e.session_id = 7;
    e.pid = 42;
    assert_line(&e,
                "time=1970-01-01T00:00:01.000Z event=granted path=job owner=db1/x/1.2/3 token=17 "
                "mode=exclusive kind=excl ttl_ms=30000 session=7 pid=42 uid=0 index=12 "
                "from=cluster\n");
    e.type = LOCK_EFFECT_ENDED;
    e.code = LOCK_EXPIRED;
    e.kind = LOCK_KIND_POSIX;
    e.start = 5;
    e.end_inverted = UINT64_MAX - 9;
    e.ttl_ms = 0;
    e.path = pack_binary(bytes_str("a\nb"));
    assert_line(&e, "time=1970-01-01T00:00:01.000Z event=expired path=\"a\\x0ab\" "
                    "owner=db1/x/1.2/3 token=17 mode=exclusive kind=posix range=5-9 code=expired "
                    "session=7 pid=42 uid=0 index=12 from=cluster\n");
    e.code = LOCK_BROKEN;
    e.start = 0;
    e.end_inverted = 0;
    assert_line(&e, "time=1970-01-01T00:00:01.000Z event=ended path=\"a\\x0ab\" "
                    "owner=db1/x/1.2/3 token=17 mode=exclusive kind=posix code=broken "
                    "session=7 pid=42 uid=0 index=12 from=cluster\n");
    e = (Hf__Event)HF__EVENT__INIT;
    e.type = LOCK_EFFECT_SESSION_LAPSED;
    e.session_id = 9;
    assert_line(&e, "time=1970-01-01T00:00:00.000Z event=session-lapsed session=9 index=0 "
                    "from=cluster\n");
    e.type = LOCK_EFFECT_FILE;
    e.path = pack_binary(bytes_str("notes"));
    e.token = 17; /* The file number is internal and is not printed. */
    assert_line(&e, "time=1970-01-01T00:00:00.000Z event=written path=notes session=9 index=0 "
                    "from=cluster\n");
    e.type = LOCK_EFFECT_REMOVED;
    assert_line(&e, "time=1970-01-01T00:00:00.000Z event=removed path=notes session=9 index=0 "
                    "from=cluster\n");
    e.path = pack_binary(bytes_of(NULL, 0));
    e.type = 4711; /* An event type of a later version. */
    assert_line(&e, "time=1970-01-01T00:00:00.000Z event=other session=9 index=0 from=cluster\n");
}

/* ---- The log ---------------------------------------------------------------------------- */

#define GAP "time=1970-01-01T00:00:00.007Z event=gap bytes="

/* Append line `i`.  Each line has 100 bytes, so 655 lines fit into a chunk. */
static void add(struct event_log *l, unsigned i)
{
    char line[101];
    (void)snprintf(line, sizeof line, "%-98u|\n", i);
    event_log_add(l, bytes_of(line, 100));
}

static void fill(struct event_log *l, unsigned from, unsigned to)
{
    for (unsigned i = from; i < to; i++)
        add(l, i);
}

static struct buf take(const struct event_log *l, struct event_reader *r, uint64_t at, size_t size)
{
    struct buf out = BUF_INIT;
    event_log_read(l, r, at, size, 7, &out);
    assert_true(out.size <= size);
    return out;
}

/* Read the rest of the log, `size` bytes at a time. */
static struct buf take_all(const struct event_log *l, struct event_reader *r, size_t size)
{
    struct buf all = BUF_INIT;
    for (;;) {
        bool more = event_log_has_more(l, r);
        struct buf part = take(l, r, r->next, size);
        size_t n = part.size;
        buf_add(&all, part.data, n);
        buf_deinit(&part);
        if (n == 0)
            return all;
        assert_true(more);
    }
}

/* The number on the line that begins at `at`. */
static unsigned number_at(const struct buf *b, size_t at)
{
    assert_true(at + 100 <= b->size);
    assert_int_equal(b->data[at + 99], '\n');
    return (unsigned)strtoul((const char *)b->data + at, NULL, 10);
}

TEST(test_log_grows)
{
    struct event_log l;
    struct event_reader r = {0}, other = {0};
    event_log_init(&l);
    assert_false(event_log_has_more(&l, &r));
    struct buf none = take(&l, &r, 0, 100);
    assert_int_equal(none.size, 0);
    fill(&l, 0, 1000);
    assert_int_equal(l.end, 100000);
    assert_true(event_log_has_more(&l, &r));
    struct buf all = take_all(&l, &r, 4096);
    assert_int_equal(all.size, 100000);
    assert_int_equal(number_at(&all, 99900), 999);
    assert_false(event_log_has_more(&l, &r));
    /* A reader gets only the new lines, even if it started at the end like tail -n 0. */
    struct buf end = take(&l, &other, 100000, 100);
    assert_int_equal(end.size, 0);
    add(&l, 1000);
    struct buf more = take_all(&l, &r, 7), same = take_all(&l, &other, 1000);
    assert_int_equal(more.size, 100);
    assert_int_equal(number_at(&more, 0), 1000);
    assert_int_equal(number_at(&same, 0), 1000);
    /* A read beyond the end returns nothing. */
    struct buf beyond = take(&l, &r, 1000000, 100);
    assert_int_equal(beyond.size, 0);
    buf_deinit(&all);
    buf_deinit(&more);
    buf_deinit(&same);
    event_log_clear(&l);
    assert_int_equal(l.end, 0);
}

/* After the gap notice, the reader continues at the start of a line. */
TEST(test_slow_reader_receives_a_gap_notice)
{
    static const size_t sizes[] = {1, 37, 100, 4096, 200000};
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        struct event_log l;
        struct event_reader r = {0};
        event_log_init(&l);
        fill(&l, 0, 10);
        struct buf first = take(&l, &r, 0, 250); /* Stops in the middle of a line. */
        assert_int_equal(first.size, 250);
        fill(&l, 10, 15000);
        assert_true(l.begin > 250);
        struct buf rest = take_all(&l, &r, sizes[i]);
        assert_memory_equal(rest.data, "\n" GAP, strlen("\n" GAP));
        const char *end = memchr(rest.data + 1, '\n', rest.size - 1);
        assert_non_null(end);
        size_t behind = (size_t)(end - (const char *)rest.data) + 1;
        uint64_t lost = strtoull((const char *)rest.data + strlen("\n" GAP), NULL, 10);
        /* The notice reports the number of skipped bytes. */
        unsigned next = number_at(&rest, behind);
        assert_int_equal(next * 100, 250 + lost);
        assert_true(next * 100 >= l.begin);
        assert_int_equal((rest.size - behind) % 100, 0);
        for (size_t at = behind; at < rest.size; at += 100)
            assert_int_equal(number_at(&rest, at), next++);
        assert_int_equal(next, 15000);
        assert_true(r.next <= l.end); /* tail reads no further than st_size. */
        buf_deinit(&first);
        buf_deinit(&rest);
        event_reader_deinit(&r);
        event_log_clear(&l);
    }
}

/* Like tail -n, read blocks backwards from the end, then forwards from the first wanted line. */
TEST(test_log_can_be_read_backwards)
{
    struct event_log l;
    struct event_reader r = {0};
    event_log_init(&l);
    fill(&l, 0, 20000);
    assert_true(l.begin > 0);
    struct buf block = take(&l, &r, l.end - l.end % 8192, 8192);
    assert_int_equal(block.size, l.end % 8192);
    struct buf before = take(&l, &r, l.end - l.end % 8192 - 8192, 8192);
    assert_int_equal(before.size, 8192);
    /* Read from offset 0, which has been discarded. */
    struct buf head = take(&l, &r, 0, 300);
    assert_memory_equal(head.data, GAP, strlen(GAP));
    struct buf rest = take_all(&l, &r, 65536);
    assert_int_equal(number_at(&rest, rest.size - 100), 19999);
    buf_deinit(&block);
    buf_deinit(&before);
    buf_deinit(&head);
    buf_deinit(&rest);
    event_reader_deinit(&r);
    event_log_clear(&l);
}

/* The reader falls behind again while it reads the gap notice. */
TEST(test_consecutive_gaps_are_both_reported)
{
    struct event_log l;
    struct event_reader r = {0};
    event_log_init(&l);
    fill(&l, 0, 15000);
    struct buf part = take(&l, &r, 0, 20);
    fill(&l, 15000, 40000);
    struct buf rest = take_all(&l, &r, 50);
    struct buf all = BUF_INIT;
    buf_add(&all, part.data, part.size);
    buf_add(&all, rest.data, rest.size);
    const char *end = memchr(all.data, '\n', all.size);
    assert_memory_equal(end + 1, GAP, strlen(GAP));
    assert_int_equal(number_at(&all, all.size - 100), 39999);
    buf_deinit(&part);
    buf_deinit(&rest);
    buf_deinit(&all);
    event_reader_deinit(&r);
    event_log_clear(&l);
}

/* The next daemon has only the last lines.  A reader near the end misses nothing, and one far
 * behind receives a gap notice. */
TEST(test_log_survives_a_daemon_restart)
{
    struct event_log old, l;
    struct event_reader near = {0}, far = {0};
    struct buf last = BUF_INIT, text;
    event_log_init(&old);
    event_log_init(&l);
    event_log_last(&old, 1000, &last);
    assert_int_equal(last.size, 0);
    fill(&old, 0, 700); /* More lines than fit into one chunk. */
    text = take(&old, &near, 69000, 150);
    buf_deinit(&text);
    event_log_last(&old, 1050, &last);
    assert_int_equal(last.size, 1000); /* Whole lines. */
    event_log_resume(&l, old.end - last.size);
    event_log_add(&l, buf_bytes(&last));
    fill(&l, 700, 701);
    text = take_all(&l, &near, 37);
    assert_int_equal(text.size, 950);
    assert_int_equal(number_at(&text, 50), 692);
    assert_int_equal(number_at(&text, 850), 700);
    buf_deinit(&text);
    text = take_all(&l, &far, 4096);
    assert_memory_equal(text.data, GAP, strlen(GAP));
    assert_int_equal(number_at(&text, text.size - 100), 700);
    buf_deinit(&text);
    buf_deinit(&last);
    event_reader_deinit(&near);
    event_reader_deinit(&far);
    event_log_clear(&old);
    event_log_clear(&l);
}

/* ---- Lines that not every user may see --------------------------------------------------- */

#define OWNER  "\1\0\0\0\1\0\0\0"
#define MEMBER "\2\0\0\0\2\0\0\0\7\0\0\0"
#define OTHER  "\3\0\0\0\3\0\0\0"

#define READER(ids) reader_of(bytes_of(ids, sizeof(ids) - 1))

static struct event_reader reader_of(struct bytes credentials)
{
    struct event_reader r = {};
    buf_add(&r.credentials, credentials.data, credentials.size);
    return r;
}

/* Append a line about a directory of the user 1 and the group 7. */
static void add_guarded(struct event_log *l, unsigned i, uint32_t perm)
{
    uint8_t modes[MODES_ENTRY_BYTES];
    (void)modes_add(modes, 1, 7, MODES_DIRECTORY | perm);
    add(l, i);
    event_log_guard(l, 100, bytes_of(modes, sizeof modes));
}

/* Every fourth line is public, every second one is also for the group, and all are for the owner. */
static void fill_guarded(struct event_log *l, unsigned n)
{
    for (unsigned i = 0; i < n; i++)
        add_guarded(l, i, i % 4 == 0 ? 0755 : i % 2 == 0 ? 0750 : 0711);
}

/* Check that the reader gets exactly every `step`th line from `first` to `end`, and free it. */
static void assert_reads(const struct event_log *l,
                         struct event_reader r,
                         size_t size,
                         unsigned first,
                         unsigned step,
                         unsigned end)
{
    struct buf all = take_all(l, &r, size);
    assert_int_equal(all.size, (end - first + step - 1) / step * 100);
    for (size_t at = 0; at < all.size; at += 100)
        assert_int_equal(number_at(&all, at), first + at / 100 * step);
    assert_false(event_log_has_more(l, &r));
    buf_deinit(&all);
    event_reader_deinit(&r);
}

TEST(test_each_reader_gets_the_lines_that_it_may_list)
{
    static const size_t sizes[] = {33, 100, 4096, 1 << 20};
    struct event_log l;
    event_log_init(&l);
    fill_guarded(&l, 1500); /* Three chunks. */
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        assert_reads(&l, READER(""), sizes[i], 0, 1, 1500);
        assert_reads(&l, READER(OWNER), sizes[i], 0, 1, 1500);
        assert_reads(&l, READER(MEMBER), sizes[i], 0, 2, 1500);
        assert_reads(&l, READER(OTHER), sizes[i], 0, 4, 1500);
    }
    event_log_clear(&l);
}

TEST(test_seek_reveals_no_byte_of_a_hidden_line)
{
    struct event_log l;
    struct event_reader r = READER(OTHER);
    event_log_init(&l);
    fill_guarded(&l, 8);
    for (uint64_t at = 799; at >= 100; at--) {
        struct buf all = take(&l, &r, at, 4096);
        assert_int_equal(all.size, at <= 400 ? 100 : at < 500 ? 500 - at : 0);
        if (at <= 400)
            assert_int_equal(number_at(&all, 0), 4);
        buf_deinit(&all);
        r.next = UINT64_MAX; /* The next read is a seek, whatever its offset. */
    }
    event_reader_deinit(&r);
    event_log_clear(&l);
}

TEST(test_hidden_lines_are_not_unread_data)
{
    struct event_log l;
    struct event_reader r = READER(OTHER);
    event_log_init(&l);
    for (unsigned i = 0; i < 1000; i++)
        add_guarded(&l, i, 0700);
    assert_false(event_log_has_more(&l, &r));
    add(&l, 1000);
    assert_reads(&l, r, 4096, 1000, 1, 1001);
    event_log_clear(&l);
}

TEST(test_restored_lines_stay_hidden)
{
    struct event_log l, restored;
    struct buf lines = BUF_INIT, guards = BUF_INIT;
    event_log_init(&l);
    event_log_init(&restored);
    fill_guarded(&l, 700);
    event_log_last(&l, 10000, &lines); /* These span two chunks. */
    uint64_t begin = l.end - lines.size;
    event_log_save_guards(&l, begin, &guards);
    event_log_resume(&restored, begin);
    event_log_add(&restored, buf_bytes(&lines));
    event_log_restore_guards(&restored, buf_bytes(&guards));
    struct event_reader member = READER(MEMBER), other = READER(OTHER);
    member.next = other.next = begin;
    assert_reads(&restored, member, 4096, 600, 2, 700);
    assert_reads(&restored, other, 4096, 600, 4, 700);
    buf_deinit(&guards);
    buf_deinit(&lines);
    event_log_clear(&restored);
    event_log_clear(&l);
}

/* ---- Subscriptions ---- */

static unsigned n_events, n_gaps;

uint64_t client_watch(struct client *c, const char *const *prefixes, size_t n)
{
    (void)c, (void)prefixes, (void)n;
    return 1;
}

static void count_event(struct subscriber *f, const Hf__Event *event)
{
    (void)f, (void)event;
    n_events++;
}

static void count_gap(struct subscriber *f, enum subscriptions_status news, uint64_t index)
{
    (void)f, (void)index;
    n_gaps += news == SUBSCRIPTIONS_GAP;
}

/* Deliver 1,000 events of one path in one turn, and then one in a later turn. */
static void deliver_burst(unsigned n_subscribers)
{
    struct subscriber *subscribers = xcalloc(n_subscribers, sizeof *subscribers);
    struct subscriptions t;
    Hf__Event event = HF__EVENT__INIT;
    uv_loop_t loop;
    assert_int_equal(uv_loop_init(&loop), 0);
    subscriptions_init(&t, &loop);
    for (unsigned i = 0; i < n_subscribers; i++) {
        subscribers[i] = (struct subscriber){.on_event = count_event, .on_news = count_gap};
        subscriptions_start(&t, &subscribers[i], "job");
    }
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    subscriptions_on_watch(&t, 1, 1);
    n_events = n_gaps = 0;
    event.path = pack_binary(bytes_str("job"));
    for (unsigned i = 0; i < 1000; i++)
        subscriptions_on_event(&t, &event);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    subscriptions_on_event(&t, &event);
    subscriptions_close(&t);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    subscriptions_deinit(&t);
    assert_int_equal(uv_loop_close(&loop), 0);
    free(subscribers);
}

TEST(test_burst_becomes_a_gap_only_for_a_path_with_many_subscribers)
{
    deliver_burst(10);
    assert_int_equal(n_events, 10 * 1001);
    assert_int_equal(n_gaps, 0);
    deliver_burst(4096);
    assert_int_equal(n_events, SUBSCRIPTIONS_CALLS_MAX + 4096);
    assert_int_equal(n_gaps, 4096);
}
