/* Unit tests of fs/report/attr/lock_report.c and fs/locks/cluster/errno_table.c. */

#include <errno.h>
#include <string.h>

#include "fs/locks/cluster/errno_table.h"
#include "fs/report/attr/lock_report.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"
#include "tests/unit/support/test.h"

static void assert_report(const Hf__Node *node, const char *expected)
{
    struct buf text = BUF_INIT;
    lock_report_add(node, &text);
    buf_add(&text, "", 1);
    assert_string_equal((const char *)text.data, expected);
    buf_deinit(&text);
}

static Hf__Hold example_hold(void)
{
    Hf__Hold h = HF__HOLD__INIT;
    h.owner = pack_binary(bytes_str("db1/5f0c21aa/4242.81733/1"));
    h.pid = 4242;
    h.host = pack_binary(bytes_str("db1"));
    h.mode = LOCK_EXCLUSIVE;
    h.token = 17;
    h.since_wall_ms = UINT64_C(1793001600120);
    h.expires_wall_ms = UINT64_C(1793001630005);
    h.remaining_ms = 29411;
    h.ttl_ms = 30000;
    h.note = pack_binary(bytes_str("4242"));
    return h;
}

TEST(test_report_of_a_free_lock_is_empty)
{
    Hf__Node node = HF__NODE__INIT;
    assert_report(&node, "");
    node.waiters_total = 3;
    assert_report(&node, "");
}

#define EXAMPLE                                                                                    \
    "owner=db1/5f0c21aa/4242.81733/1\npid=4242\nhost=db1\nmode=exclusive\ntoken=17\n"              \
    "since=2026-10-26T08:00:00.120Z\nexpires=2026-10-26T08:00:30.005Z\nremaining_ms=29411\n"       \
    "ttl_ms=30000\nwaiters=2\n"

TEST(test_report_shows_the_smallest_and_largest_numbers)
{
    Hf__Node node = HF__NODE__INIT;
    Hf__Hold hold = example_hold();
    node.holds = (Hf__Hold *[]){&hold};
    node.n_holds = 1;
    hold.pid = 0;
    hold.token = UINT64_MAX;
    hold.since_wall_ms = 0;
    hold.expires_wall_ms = UINT64_C(253402300799999);
    assert_report(&node, "owner=db1/5f0c21aa/4242.81733/1\npid=0\nhost=db1\nmode=exclusive\n"
                         "token=18446744073709551615\nsince=1970-01-01T00:00:00.000Z\n"
                         "expires=9999-12-31T23:59:59.999Z\nremaining_ms=29411\nttl_ms=30000\n"
                         "waiters=0\nnote=4242\n");
}

/* The session that made a lease may be gone. */
TEST(test_host_falls_back_to_the_owner_id)
{
    Hf__Node node = HF__NODE__INIT;
    Hf__Hold hold = example_hold();
    Hf__Hold *holds[] = {&hold};
    node.type = LOCK_NODE_LOCK;
    node.holds = holds;
    node.n_holds = 1;
    node.waiters_total = 2;
    hold.host = pack_binary(bytes_of(NULL, 0));
    hold.kind = LOCK_KIND_EXCL;
    assert_report(&node, EXAMPLE "note=4242\n");
}

TEST(test_report_describes_the_holder_and_escapes_its_note)
{
    Hf__Node node = HF__NODE__INIT;
    Hf__Hold hold = example_hold();
    Hf__Hold *holds[] = {&hold};
    node.type = LOCK_NODE_LOCK;
    node.holds = holds;
    node.n_holds = 1;
    node.waiters_total = 2;
    assert_report(&node, EXAMPLE "note=4242\n");
    /* The note stays on one line, whatever it contains. */
    hold.note = pack_binary(bytes_of("a\nb=\x7f\\\0c\xc3\xa4", 10));
    assert_report(&node, EXAMPLE "note=a\\x0ab=\\x7f\\x5c\\x00c\xc3\xa4\n");
}

/* Append a holder's block, including the lines that appear only with several holders. */
static void add_block(struct buf *out, const char *mode, const char *lines)
{
    buf_printf(out,
               "%sowner=db1/5f0c21aa/4242.81733/1\npid=4242\nhost=db1\nmode=%s\ntoken=17\n"
               "since=2026-10-26T08:00:00.120Z\nexpires=2026-10-26T08:00:30.005Z\n"
               "remaining_ms=29411\nttl_ms=30000\n%swaiters=2\nnote=4242\n",
               out->size > 0 ? "\n" : "", mode, lines);
}

TEST(test_report_of_several_holders)
{
    Hf__Node node = HF__NODE__INIT;
    Hf__Hold hold = example_hold();
    Hf__Hold *holds[] = {&hold, &hold};
    node.type = LOCK_NODE_LOCK;
    node.holds = holds;
    node.n_holds = 2;
    node.waiters_total = 2;
    struct buf expected = BUF_INIT;
    add_block(&expected, "exclusive", "holders=2\n");
    add_block(&expected, "exclusive", "holders=2\n");
    buf_add(&expected, "", 1);
    assert_report(&node, (const char *)expected.data);
    buf_deinit(&expected);
}

TEST(test_semaphore_report_shows_limit_and_holder_count)
{
    Hf__Node node = HF__NODE__INIT;
    Hf__Hold hold = example_hold();
    Hf__Hold *holds[] = {&hold, &hold};
    struct buf expected = BUF_INIT;
    hold.limit = 5;
    node.type = LOCK_NODE_LOCK;
    node.holds = holds;
    node.n_holds = 1;
    node.waiters_total = 2;
    add_block(&expected, "semaphore", "limit=5\nholders=1\n");
    buf_add(&expected, "", 1);
    assert_report(&node, (const char *)expected.data);
    expected.size = 0;
    node.n_holds = 2;
    node.holds_total = 1500; /* There are more holders than the response lists. */
    add_block(&expected, "semaphore", "limit=5\nholders=1500\n");
    add_block(&expected, "semaphore", "limit=5\nholders=1500\n");
    buf_add(&expected, "", 1);
    assert_report(&node, (const char *)expected.data);
    buf_deinit(&expected);
}

TEST(test_errors_map_to_errno)
{
    static const struct {
        enum errno_context context;
        uint32_t code;
        int error;
    } rows[] = {
        {ERRNO_ACQUIRE, LOCK_OK, 0},
        {ERRNO_ACQUIRE, LOCK_CONFLICT, EEXIST},
        {ERRNO_ACQUIRE, LOCK_DELAYED, EEXIST},
        {ERRNO_ACQUIRE, LOCK_IS_DIR, EEXIST},
        {ERRNO_ACQUIRE, LOCK_LIMIT, ENOSPC},
        {ERRNO_ACQUIRE, LOCK_NO_PARENT, ENOENT},
        {ERRNO_ACQUIRE, LOCK_NOT_DIR, ENOTDIR},
        {ERRNO_CHANGE, LOCK_NOT_HELD, ESTALE},
        {ERRNO_CHANGE, LOCK_NOT_OWNER, EPERM},
        {ERRNO_RELEASE, LOCK_NOT_HELD, ENOENT},
        {ERRNO_RELEASE, LOCK_NOT_OWNER, EPERM},
        {ERRNO_BY_HANDLE, LOCK_NOT_HELD, ESTALE},
        {ERRNO_BY_HANDLE, LOCK_NOT_OWNER, ESTALE},
        {ERRNO_BY_TOKEN, LOCK_NOT_OWNER, EPERM},
        {ERRNO_MKDIR, LOCK_EXISTS, EEXIST},
        {ERRNO_RMDIR, LOCK_NOT_EMPTY, ENOTEMPTY},
        {ERRNO_RMDIR, 4711, EIO},
        {ERRNO_RMDIR, UINT32_MAX, EIO},
        {ERRNO_ACQUIRE, LOCK_QUEUED, EIO},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        assert_int_equal(errno_of_code(rows[i].context, rows[i].code), rows[i].error);
    assert_int_equal(errno_of_status(0), 0);
    assert_int_equal(errno_of_status(-ETIMEDOUT), ETIMEDOUT);
    assert_int_equal(errno_of_status(-ECANCELED), EIO);
    assert_int_equal(errno_of_status(-EPERM), EACCES);
}
