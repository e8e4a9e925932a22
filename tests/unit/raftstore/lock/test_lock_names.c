/* The user and program names of holds and waiters in the lock table. */
#include "tests/unit/raftstore/lock/lock_script.h"

#include "raftstore/lock/restore.h"
#include "raftstore/lock/view.h"
#include "tests/unit/support/test.h"

#include <stdio.h>

#define NAMES(user, program) ((struct lock_names){bytes_str(user), bytes_str(program)})

/* Apply a command of session 1 as a log entry of its own. */
static enum lock_code step(struct lock_table *t, struct lock_command c)
{
    struct lock_effects effects;
    c.session_id = 1;
    c.ack_seq = lock_counts(t).index;
    c.seq = c.ack_seq + 1;
    lock_step(t, c.seq, &c, &effects);
    assert_null(lock_check(t));
    return effects.result.code;
}

static struct lock_table *table_at(uint32_t level)
{
    struct lock_table *t = lock_table_new();
    (void)step(t, (struct lock_command){.op = LOCK_OP_LEVEL, .level = level});
    (void)step(t, (struct lock_command){
                      .op = LOCK_OP_SESSION_OPEN, .ttl_ms = 9000, .host = bytes_str("web1")});
    return t;
}

/* Return a command that acts on an exclusive lease of the path "a". */
static struct lock_command command(enum lock_op op, const char *owner, struct lock_names names)
{
    return (struct lock_command){.op = op,
                                 .paths = {bytes_str("a"), bytes_str("b")},
                                 .n_paths = op == LOCK_OP_LINK || op == LOCK_OP_RENAME ? 2 : 1,
                                 .owner = bytes_str(owner),
                                 .mode = LOCK_EXCLUSIVE,
                                 .end = LOCK_RANGE_END,
                                 .ttl_ms = 9000,
                                 .names = names};
}

#define TEXT_BYTES 256

static int add_row(void *arg, const struct lock_row *row)
{
    char *text = arg;
    size_t n = strlen(text);
    if (row->type != LOCK_ROW_HOLD && row->type != LOCK_ROW_WAITER)
        return 0;
    struct lock_names names =
        row->type == LOCK_ROW_HOLD ? row->hold.holder.names : row->waiter.holder.names;
    (void)snprintf(
        text + n, TEXT_BYTES - n, "%s %.*s/%.*s;", row->type == LOCK_ROW_HOLD ? "hold" : "waiter",
        (int)names.user.size, names.user.size > 0 ? (const char *)names.user.data : "",
        (int)names.program.size, names.program.size > 0 ? (const char *)names.program.data : "");
    return 0;
}

/* Replace the table with an exported and imported copy, and compare the names in that copy. */
static void assert_names(struct lock_table **t, const char *expected)
{
    char text[TEXT_BYTES] = "";
    *t = script_reimport(*t);
    assert_int_equal(lock_export(*t, add_row, text), 0);
    assert_string_equal(text, expected);
}

TEST(test_waiter_passes_names_to_its_hold)
{
    struct lock_table *t = table_at(LOCK_LEVEL_NAMES);
    struct lock_command waiting = command(LOCK_OP_ACQUIRE, "o2", NAMES("", "deploy"));
    waiting.wait_ms = LOCK_WAIT_FOREVER;
    waiting.note = bytes_str("a note");
    assert_int_equal(step(t, command(LOCK_OP_ACQUIRE, "o1", NAMES("alice", "backup"))), LOCK_OK);
    assert_int_equal(step(t, waiting), LOCK_QUEUED);
    assert_names(&t, "hold alice/backup;waiter /deploy;");
    assert_int_equal(step(t, command(LOCK_OP_RELEASE, "o1", NAMES("", ""))), LOCK_OK);
    assert_names(&t, "hold /deploy;");
    lock_table_free(t);
}

/* Each of these commands reallocates or copies the hold. */
TEST(test_names_survive_changes)
{
    struct lock_table *t = table_at(LOCK_LEVEL_NAMES);
    struct lock_command note = command(LOCK_OP_NOTE, "o1", NAMES("", ""));
    struct lock_command rename = command(LOCK_OP_RENAME, "o1", NAMES("", ""));
    note.note = bytes_str("half done");
    rename.paths[1] = bytes_str("c");
    assert_int_equal(step(t, command(LOCK_OP_ACQUIRE, "o1", NAMES("alice", "backup"))), LOCK_OK);
    assert_int_equal(step(t, note), LOCK_OK);
    assert_names(&t, "hold alice/backup;");
    assert_int_equal(step(t, command(LOCK_OP_LINK, "o1", NAMES("", ""))), LOCK_OK);
    assert_int_equal(step(t, rename), LOCK_OK);
    assert_names(&t, "hold alice/backup;hold alice/backup;");
    lock_table_free(t);
}

TEST(test_names_need_their_feature_level_and_a_valid_length)
{
    static const char longest[] = "0123456789abcdef0123456789abcdef";
    static const char too_long[] = "0123456789abcdef0123456789abcdef0";
    struct lock_table *t = table_at(LOCK_LEVEL_NAMES - 1);
    assert_int_equal(step(t, command(LOCK_OP_ACQUIRE, "o1", NAMES("alice", ""))), LOCK_INVALID);
    (void)step(t, (struct lock_command){.op = LOCK_OP_LEVEL, .level = LOCK_LEVEL_NAMES});
    assert_int_equal(step(t, command(LOCK_OP_ACQUIRE, "o1", NAMES(too_long, ""))), LOCK_INVALID);
    assert_int_equal(step(t, command(LOCK_OP_ACQUIRE, "o1", NAMES("", too_long))), LOCK_INVALID);
    assert_int_equal(step(t, command(LOCK_OP_ACQUIRE, "o1", NAMES(longest, longest))), LOCK_OK);
    lock_table_free(t);
}

static uint64_t digest_with(struct lock_names holder, struct lock_names waiter)
{
    struct lock_table *t = table_at(LOCK_LEVEL_NAMES);
    struct lock_command waiting = command(LOCK_OP_ACQUIRE, "o2", waiter);
    waiting.wait_ms = LOCK_WAIT_FOREVER;
    assert_int_equal(step(t, command(LOCK_OP_ACQUIRE, "o1", holder)), LOCK_OK);
    assert_int_equal(step(t, waiting), LOCK_QUEUED);
    uint64_t digest = lock_digest(t).lo;
    lock_table_free(t);
    return digest;
}

TEST(test_digest_covers_names)
{
    uint64_t digest = digest_with(NAMES("a", "b"), NAMES("c", "d"));
    assert_int_not_equal(digest, digest_with(NAMES("ab", ""), NAMES("c", "d")));
    assert_int_not_equal(digest, digest_with(NAMES("a", "b"), NAMES("c", "e")));
}
