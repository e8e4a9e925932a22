/* The users of the gateways in the lock table (feature level 10). */
#include "tests/unit/raftstore/lock/lock_script.h"

#include "raftstore/base/random.h"
#include "raftstore/lock/registry_users.h"
#include "raftstore/lock/restore.h"
#include "raftstore/lock/view.h"
#include "tests/unit/support/test.h"

#include <stdio.h>

#define PAY "user/pay"

static struct lock_table *table;

static enum lock_code step(struct lock_command c)
{
    struct lock_effects effects;
    lock_step(table, lock_counts(table).index + 1, &c, &effects);
    return effects.result.code;
}

static enum lock_code apply(enum registry_action action,
                            const char *name,
                            const char *key,
                            const char *paths,
                            uint64_t serial)
{
    return step((struct lock_command){.op = LOCK_OP_REGISTER,
                                      .limit = action,
                                      .owner = bytes_str(name),
                                      .host = bytes_str(key),
                                      .note = bytes_str(paths),
                                      .node_id = serial});
}

static const struct registry_record *user(const char *name)
{
    return registry_users_find(table, bytes_str(name));
}

static uint64_t serial_of(const char *name)
{
    assert_non_null(user(name));
    return user(name)->serial;
}

static void add(const char *name, const char *key, const char *paths)
{
    assert_int_equal(apply(REGISTRY_ADD_USER, name, key, paths, 0), LOCK_OK);
}

/* Apply an action for a caller that has just read the user. */
static void succeed(enum registry_action action, const char *key, const char *paths)
{
    assert_int_equal(apply(action, PAY, key, paths, serial_of(PAY)), LOCK_OK);
}

static bool is_valid(const char *name, const char *key)
{
    const struct registry_record *r = registry_find(table, bytes_str(name), bytes_str(key));
    return r != NULL && r->state < REGISTRY_REMOVED;
}

static void assert_paths(const char *name, const char *paths)
{
    assert_non_null(user(name));
    assert_true(bytes_equal(user(name)->value, bytes_str(paths)));
}

static int create_table(void **state)
{
    (void)state;
    table = lock_table_new();
    (void)step((struct lock_command){.op = LOCK_OP_LEVEL, .level = LOCK_LEVEL_USERS - 1});
    assert_int_equal(apply(REGISTRY_ADD_USER, PAY, "k", "a", 0), LOCK_INVALID);
    return (int)step((struct lock_command){.op = LOCK_OP_LEVEL, .level = LOCK_LEVEL_USERS});
}

static int import_row(void *arg, const struct lock_row *row)
{
    return lock_import_row(arg, row);
}

/* Each test's final state must survive a snapshot, and look unchanged to a gateway afterwards. */
static int check_snapshot(void **state)
{
    (void)state;
    struct lock_table *copy = lock_table_new();
    assert_int_equal(lock_export(table, import_row, copy), 0);
    assert_int_equal(lock_import_finish(copy), 0);
    assert_int_equal(registry_users_version(copy), registry_users_version(table));
    lock_table_free(copy);
    lock_table_free(table);
    return 0;
}

TEST(add_refuses_a_taken_name_but_not_its_own_retry, create_table, check_snapshot)
{
    add(PAY, "first", "a");
    succeed(REGISTRY_SET_PATHS, "", "b");
    add(PAY, "first", "a");
    assert_int_equal(apply(REGISTRY_ADD_USER, PAY, "second", "a", 0), LOCK_NOT_OWNER);
    assert_paths(PAY, "b");
    add("user/payroll", "second", "a");
}

TEST(delayed_commands_do_not_affect_the_next_user_of_the_name, create_table, check_snapshot)
{
    add(PAY, "old", "a");
    uint64_t serial = serial_of(PAY);
    succeed(REGISTRY_REMOVE_USER, "", "");
    assert_int_equal(apply(REGISTRY_ADD_PASSWORD, PAY, "late", "", serial), LOCK_NOT_FOUND);
    assert_int_equal(apply(REGISTRY_ADD_USER, PAY, "old", "a", 0), LOCK_CONFLICT);
    assert_null(user(PAY));
    add(PAY, "new", "b");
    uint64_t version = registry_users_version(table);
    assert_int_equal(apply(REGISTRY_ADD_PASSWORD, PAY, "late", "", serial), LOCK_NOT_FOUND);
    assert_int_equal(apply(REGISTRY_SET_PATHS, PAY, "", "a", serial), LOCK_NOT_FOUND);
    assert_int_equal(apply(REGISTRY_FINISH_ROTATION, PAY, "old", "", serial), LOCK_NOT_FOUND);
    assert_int_equal(apply(REGISTRY_REMOVE_USER, PAY, "", "", serial), LOCK_OK);
    assert_int_equal(registry_users_version(table), version);
}

TEST(revoking_the_only_password_removes_the_user, create_table, check_snapshot)
{
    add(PAY, "lost", "a");
    uint64_t serial = serial_of(PAY);
    succeed(REGISTRY_REVOKE, "lost", "");
    add(PAY, "new", "b");
    assert_int_equal(apply(REGISTRY_ADD_PASSWORD, PAY, "late", "", serial), LOCK_NOT_FOUND);
}

TEST(finish_is_refused_after_the_newest_password_was_revoked, create_table, check_snapshot)
{
    add(PAY, "first", "a");
    succeed(REGISTRY_ADD_PASSWORD, "lost", "");
    succeed(REGISTRY_REVOKE, "lost", "");
    assert_int_equal(apply(REGISTRY_FINISH_ROTATION, PAY, "lost", "", serial_of(PAY)),
                     LOCK_CONFLICT);
    assert_true(is_valid(PAY, "first"));
    assert_paths(PAY, "a");
}

TEST(actions_for_certificates_and_for_users_do_not_mix, create_table, check_snapshot)
{
    add(PAY, "k", "a");
    for (unsigned action = REGISTRY_IMPORT; action <= REGISTRY_REMOVE_NODE; action++)
        if (action != REGISTRY_REVOKE)
            assert_int_equal(apply(action, PAY, "k", "b", 0), LOCK_INVALID);
    for (unsigned action = REGISTRY_ADD_USER; action <= REGISTRY_REMOVE_USER; action++)
        assert_int_equal(apply(action, "mount/a", "k", "b", 0), LOCK_INVALID);
}

TEST(limit_counts_only_valid_passwords_and_never_blocks_a_retry, create_table, check_snapshot)
{
    char name[32];
    add(PAY, "first", "a");
    succeed(REGISTRY_ADD_PASSWORD, "second", "");
    for (unsigned i = 2; i < REGISTRY_PASSWORDS_MAX; i++) {
        (void)snprintf(name, sizeof name, "user/%u", i);
        add(name, "k", "a");
    }
    assert_int_equal(apply(REGISTRY_ADD_USER, "user/late", "k", "a", 0), LOCK_TOO_BIG);
    assert_int_equal(apply(REGISTRY_ADD_PASSWORD, PAY, "third", "", serial_of(PAY)), LOCK_TOO_BIG);
    succeed(REGISTRY_ADD_PASSWORD, "second", "");
    succeed(REGISTRY_SET_PATHS, "", "b");
    succeed(REGISTRY_FINISH_ROTATION, "second", "");
    add("user/late", "k", "a");
}

TEST(only_the_oldest_revoked_passwords_are_forgotten, create_table, check_snapshot)
{
    char key[32];
    for (unsigned i = 1; i <= REGISTRY_REVOKED_PASSWORDS_MAX; i++) {
        (void)snprintf(key, sizeof key, "%u", i);
        struct registry_record r = {
            .name = bytes_str(PAY), .key = bytes_str(key), .serial = i, .state = REGISTRY_REVOKED};
        assert_int_equal(registry_merge(table, r), LOCK_OK);
    }
    add(PAY, "first", "a");
    succeed(REGISTRY_ADD_PASSWORD, "second", "");
    succeed(REGISTRY_FINISH_ROTATION, "second", "");
    assert_int_equal(registry_state(table, bytes_str(PAY), bytes_str("1")), REGISTRY_UNKNOWN);
    assert_int_equal(registry_state(table, bytes_str(PAY), bytes_str("2")), REGISTRY_REVOKED);
    assert_int_equal(registry_state(table, bytes_str(PAY), bytes_str("first")), REGISTRY_REVOKED);
    assert_true(is_valid(PAY, "second"));
}

/* ---- Generated interleavings ---- */

#define REQUESTS 200u

/* A request of the CLI.  Its number in `requests` is also its new password and its new paths. */
struct user_request {
    enum registry_action action;
    uint64_t serial;
    unsigned lifetime, paths, newest; /* What the caller has read. */
};

/* The expected state of one user name.  `lifetime` counts the adds, and paths 0 means no user. */
static struct {
    unsigned lifetime, paths, newest;
    bool was_issued[REQUESTS], is_valid[REQUESTS];
} model;
static struct user_request requests[REQUESTS];

static enum lock_code model_add_password(unsigned id, bool is_current)
{
    bool is_first = requests[id].action == REGISTRY_ADD_USER;
    if (model.was_issued[id])
        return model.is_valid[id] ? LOCK_OK : LOCK_CONFLICT;
    if (is_first ? model.paths != 0 : !is_current)
        return is_first ? LOCK_NOT_OWNER : LOCK_NOT_FOUND;
    model.lifetime += is_first;
    model.paths = is_first ? id : model.paths;
    model.newest = id;
    model.was_issued[id] = model.is_valid[id] = true;
    return LOCK_OK;
}

static enum lock_code model_apply(unsigned id)
{
    const struct user_request *r = &requests[id];
    bool is_current = model.paths != 0 && r->lifetime == model.lifetime;
    if (r->action == REGISTRY_ADD_USER || r->action == REGISTRY_ADD_PASSWORD)
        return model_add_password(id, is_current);
    if (!is_current)
        return r->action == REGISTRY_REMOVE_USER ? LOCK_OK : LOCK_NOT_FOUND;
    if (r->action == REGISTRY_SET_PATHS) {
        model.paths = model.paths == r->paths ? id : model.paths;
        return model.paths == id ? LOCK_OK : LOCK_CONFLICT;
    }
    if (r->action == REGISTRY_FINISH_ROTATION && r->newest != model.newest)
        return LOCK_CONFLICT;
    memset(model.is_valid, 0, sizeof model.is_valid);
    model.is_valid[model.newest] = r->action == REGISTRY_FINISH_ROTATION;
    model.paths = r->action == REGISTRY_FINISH_ROTATION ? model.paths : 0;
    return LOCK_OK;
}

static void deliver(unsigned id)
{
    const struct user_request *r = &requests[id];
    char key[16] = "", paths[16];
    if (r->action != REGISTRY_SET_PATHS && r->action != REGISTRY_REMOVE_USER)
        (void)snprintf(key, sizeof key, "%u",
                       r->action == REGISTRY_FINISH_ROTATION ? r->newest : id);
    (void)snprintf(paths, sizeof paths, "%u", id);
    uint64_t version = registry_users_version(table);
    typeof(model) before = model;
    assert_int_equal(apply(r->action, PAY, key, paths, r->serial), model_apply(id));
    assert_int_equal(version == registry_users_version(table),
                     memcmp(&before, &model, sizeof model) == 0);
    (void)snprintf(paths, sizeof paths, "%u", model.paths);
    assert_int_equal(user(PAY) != NULL, model.paths != 0);
    for (unsigned i = 1; i < REQUESTS; i++) {
        (void)snprintf(key, sizeof key, "%u", i);
        assert_int_equal(is_valid(PAY, key), model.is_valid[i]);
    }
    for (const struct registry_record *p = NULL; (p = registry_users_next(table, p)) != NULL;)
        assert_true(bytes_equal(p->value, bytes_str(paths)));
}

/* Each request reads the user, and is then applied any number of times, at any later point. */
TEST(delayed_and_retried_requests_match_a_model, create_table, check_snapshot)
{
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct random dice = {seed};
        memset(&model, 0, sizeof model);
        assert_int_equal(check_snapshot(state) | create_table(state), 0);
        for (unsigned id = 1; id < REQUESTS; id++) {
            enum registry_action action = REGISTRY_ADD_USER;
            if (model.paths != 0)
                action += (unsigned)random_below(&dice, 5);
            requests[id] = (struct user_request){action, model.paths != 0 ? serial_of(PAY) : 0,
                                                 model.lifetime, model.paths, model.newest};
            for (uint64_t n = random_below(&dice, 4); n > 0; n--)
                deliver(id - (unsigned)random_below(&dice, n == 3 || id < 4 ? id : 4));
        }
        assert_true(model.lifetime > 3);
    }
}
