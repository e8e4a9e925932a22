/* The registry of identities in the lock table. */
#include "tests/unit/raftstore/lock/lock_script.h"

#include "raftstore/lock/restore.h"
#include "raftstore/lock/view.h"
#include "tests/unit/support/test.h"

#include <stdio.h>

static struct lock_table *table;

static enum lock_code step(struct lock_command c)
{
    struct lock_effects effects;
    lock_step(table, lock_counts(table).index + 1, &c, &effects);
    return effects.result.code;
}

static enum lock_code
apply(enum registry_action action, const char *name, const char *key, uint64_t node_id)
{
    return step((struct lock_command){.op = LOCK_OP_REGISTER,
                                      .limit = action,
                                      .owner = bytes_str(name),
                                      .host = bytes_str(key),
                                      .note = bytes_str(key),
                                      .node_id = node_id});
}

static void
succeed(enum registry_action action, const char *name, const char *key, uint64_t node_id)
{
    assert_int_equal(apply(action, name, key, node_id), LOCK_OK);
}

static enum registry_state state_of(const char *name, const char *key)
{
    return registry_state(table, bytes_str(name), bytes_str(key));
}

static int create_table(void **state)
{
    (void)state;
    table = lock_table_new();
    assert_int_equal(apply(REGISTRY_ISSUE, "mount/a", "k", 0), LOCK_INVALID);
    return (int)step((struct lock_command){.op = LOCK_OP_LEVEL, .level = LOCK_LEVEL_REGISTRY});
}

static int import_row(void *arg, const struct lock_row *row)
{
    return lock_import_row(arg, row);
}

/* Each test's final state must survive a snapshot, whose import verifies the digest. */
static int check_snapshot(void **state)
{
    (void)state;
    struct lock_table *copy = lock_table_new();
    assert_int_equal(lock_export(table, import_row, copy), 0);
    assert_int_equal(lock_import_finish(copy), 0);
    lock_table_free(copy);
    lock_table_free(table);
    return 0;
}

TEST(no_action_revives_a_revoked_key, create_table, check_snapshot)
{
    succeed(REGISTRY_JOIN, "mount/a", "old", 0);
    succeed(REGISTRY_REVOKE, "mount/a", "", 0);
    for (unsigned action = REGISTRY_IMPORT; action <= REGISTRY_REMOVE_NODE; action++) {
        (void)apply(action, "mount/a", "old", 1);
        assert_int_equal(state_of("mount/a", "old"), REGISTRY_REVOKED);
    }
}

TEST(revoked_name_admits_only_a_newly_issued_key, create_table, check_snapshot)
{
    succeed(REGISTRY_REVOKE, "mount/a", "", 0);
    succeed(REGISTRY_IMPORT, "mount/a", "offline", 0);
    succeed(REGISTRY_JOIN, "mount/a", "new", 0);
    assert_int_equal(state_of("mount/a", "offline"), REGISTRY_REVOKED);
    assert_int_equal(state_of("mount/a", "new"), REGISTRY_RECORDED);
    assert_int_equal(state_of("mount/ab", "new"), REGISTRY_UNKNOWN);
}

TEST(join_refuses_a_taken_name_and_issue_supersedes_it, create_table, check_snapshot)
{
    succeed(REGISTRY_JOIN, "mount/a", "first", 0);
    succeed(REGISTRY_JOIN, "mount/a", "first", 0);
    assert_int_equal(apply(REGISTRY_JOIN, "mount/a", "second", 0), LOCK_EXISTS);
    succeed(REGISTRY_ISSUE, "mount/a", "second", 0);
    assert_int_equal(state_of("mount/a", "first"), REGISTRY_EXCLUDED);
    succeed(REGISTRY_FORGET, "mount/a", "first", 0);
    assert_int_equal(state_of("mount/a", "first"), REGISTRY_UNKNOWN);
}

TEST(removal_excludes_the_administrators_of_that_host, create_table, check_snapshot)
{
    succeed(REGISTRY_IMPORT, "client/root@a", "k", 0);
    succeed(REGISTRY_IMPORT, "client/root@a", "k", 1);
    succeed(REGISTRY_ISSUE, "client/ann", "k", 2);
    succeed(REGISTRY_ISSUE, "mount/a", "k", 1);
    succeed(REGISTRY_REMOVE_NODE, "node/1", "", 1);
    assert_int_equal(state_of("client/root@a", "k"), REGISTRY_EXCLUDED);
    assert_int_equal(state_of("client/ann", "k"), REGISTRY_RECORDED);
    assert_int_equal(state_of("mount/a", "k"), REGISTRY_RECORDED);
    assert_int_equal(apply(REGISTRY_JOIN, "node/1", "new", 1), LOCK_EXISTS);
}

TEST(import_binds_only_a_member_that_predates_the_registry, create_table, check_snapshot)
{
    succeed(REGISTRY_IMPORT, "node/1", "first", 1);
    succeed(REGISTRY_IMPORT, "node/1", "second", 1);
    succeed(REGISTRY_ADD_NODE, "node/2", "", 2);
    succeed(REGISTRY_IMPORT, "node/2", "k", 2);
    assert_int_equal(state_of("node/1", "first"), REGISTRY_RECORDED);
    assert_int_equal(state_of("node/1", "second"), REGISTRY_UNKNOWN);
    assert_int_equal(state_of("node/2", "k"), REGISTRY_EXCLUDED);
}

TEST(restore_unbinds_members_and_keeps_the_other_records, create_table, check_snapshot)
{
    succeed(REGISTRY_JOIN, "node/1", "k", 1);
    succeed(REGISTRY_JOIN, "mount/a", "k", 1);
    succeed(REGISTRY_REMOVE_NODE, "node/2", "", 2);
    succeed(REGISTRY_REVOKE, "mount/b", "", 0);
    assert_int_equal(step((struct lock_command){.op = LOCK_OP_EPOCH}), LOCK_OK);
    assert_int_equal(state_of("node/1", "k"), REGISTRY_UNKNOWN);
    assert_int_equal(state_of("mount/a", "k"), REGISTRY_RECORDED);
    assert_int_equal(state_of("node/2", "k"), REGISTRY_REMOVED);
    assert_int_equal(state_of("mount/b", "k"), REGISTRY_REVOKED);
}

TEST(full_registry_still_accepts_a_revocation, create_table, check_snapshot)
{
    char name[32];
    for (unsigned i = 0; i < REGISTRY_RECORDS_MAX; i++) {
        (void)snprintf(name, sizeof name, "mount/%u", i);
        succeed(REGISTRY_JOIN, name, "k", 0);
    }
    assert_int_equal(apply(REGISTRY_JOIN, "mount/late", "k", 0), LOCK_LIMIT);
    succeed(REGISTRY_REVOKE, "mount/1", "", 0);
}
