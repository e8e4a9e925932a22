/* Tests which requests an ordinary user may send through a mount's proxy socket. */

#include "fs/calls/proxy/permissions.h"
#include "raftstore/wire/pack.h"
#include "tests/unit/support/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

static gid_t groups[] = {50, 60};
static const struct access_user user = {.uid = 1000, .gid = 100, .groups = groups, .n_groups = 2};

TEST(mode_bits_are_checked_as_in_the_kernel)
{
    const struct access_user root = {0};
    assert_true(user_access_allowed(&user, 1000, 1, 0700, 7));
    assert_false(
        user_access_allowed(&user, 1000, 100, 0077, 1)); /* The first matching class decides. */
    assert_true(user_access_allowed(&user, 1, 100, 0050, 5));
    assert_true(user_access_allowed(&user, 1, 60, 0050, 5));
    assert_false(user_access_allowed(&user, 1, 60, 0057, 2));
    assert_true(user_access_allowed(&user, 1, 1, 0003, 3));
    assert_false(user_access_allowed(&user, 1, 1, 0770, 1));
    assert_true(user_access_allowed(&root, 1, 1, 0, 7));
}

/* ---- ACQUIRE ------------------------------------------------------------------------------ */

#define DIRECTORY(at, owner, mode)                                                                 \
    {.path = (at), .type = LOCK_NODE_DIRECTORY, .uid = (owner), .perm = (mode)}

static struct proxy_fact root_fact = DIRECTORY("", 0, 01777);

static Hf__Command acquire(ProtobufCBinaryData *path, const char *name, const char *owner)
{
    Hf__Command c = HF__COMMAND__INIT;
    *path = pack_binary(bytes_str(name));
    c.op = LOCK_OP_ACQUIRE;
    c.paths = path;
    c.n_paths = 1;
    c.owner = pack_binary(bytes_str(owner));
    return c;
}

static enum proxy_verdict
verdict_for(const char *name, uint64_t ttl_ms, struct proxy_fact directory, struct proxy_fact file)
{
    struct proxy_fact list[] = {root_fact, directory, file};
    const struct proxy_facts facts = {list, 3};
    const char *why;
    ProtobufCBinaryData path;
    Hf__Command c = acquire(&path, name, "web1:7:1000:0123456789abcdef");
    c.ttl_ms = ttl_ms;
    return proxy_authorize_command(&user, &facts, &c, &why);
}

TEST(locking_requires_permission_to_create_or_open_the_file)
{
    const struct proxy_fact nothing = {.path = "d/x"};
    const struct proxy_fact readable = {.path = "d/x", .exists = true, .perm = 0644};
    const struct proxy_fact secret = {.path = "d/x", .exists = true, .perm = 0600};
    struct proxy_fact unknown = DIRECTORY("d", 1000, 0755);
    assert_int_equal(verdict_for("d/x", 0, (struct proxy_fact)DIRECTORY("d", 1000, 0755), nothing),
                     PROXY_ALLOW);
    assert_int_equal(verdict_for("d/x", 0, (struct proxy_fact)DIRECTORY("d", 0, 0755), nothing),
                     PROXY_DENY);
    assert_int_equal(verdict_for("d/x", 0, (struct proxy_fact)DIRECTORY("d", 0, 0766), nothing),
                     PROXY_DENY);
    /* Locking an existing file requires opening it, but a lease always creates a new file. */
    assert_int_equal(verdict_for("d/x", 0, (struct proxy_fact)DIRECTORY("d", 0, 0755), readable),
                     PROXY_ALLOW);
    assert_int_equal(verdict_for("d/x", 5000, (struct proxy_fact)DIRECTORY("d", 0, 0755), readable),
                     PROXY_DENY);
    assert_int_equal(verdict_for("d/x", 0, (struct proxy_fact)DIRECTORY("d", 0, 0755), secret),
                     PROXY_DENY);
    assert_int_equal(verdict_for("d/x", 0, (struct proxy_fact)DIRECTORY("d", 0, 0700), readable),
                     PROXY_DENY);
    /* A writable directory gives no access to an existing file. */
    assert_int_equal(verdict_for("d/x", 0, (struct proxy_fact)DIRECTORY("d", 0, 0777), secret),
                     PROXY_DENY);
    /* Creating missing directories requires write access to the deepest existing one. */
    assert_int_equal(verdict_for("d/e/x", 0, (struct proxy_fact)DIRECTORY("d", 0, 0755),
                                 (struct proxy_fact){.path = "d/e"}),
                     PROXY_DENY);
    assert_int_equal(verdict_for("d/e/x", 0, (struct proxy_fact)DIRECTORY("d", 0, 0777),
                                 (struct proxy_fact){.path = "d/e"}),
                     PROXY_ALLOW);
    unknown.status = -ETIMEDOUT;
    assert_int_equal(verdict_for("d/x", 0, unknown, nothing), PROXY_UNKNOWN);
    unknown.status = -EACCES;
    assert_int_equal(verdict_for("d/x", 0, unknown, nothing), PROXY_DENY);
}

TEST(waiting_for_a_private_lock_requires_permission_to_create_it)
{
    const struct proxy_fact held = {
        .path = "d/x", .exists = true, .ends_with_holds = true, .perm = 0600};
    assert_int_equal(verdict_for("d/x", 0, (struct proxy_fact)DIRECTORY("d", 0, 0777), held),
                     PROXY_ALLOW);
    assert_int_equal(verdict_for("d/x", 0, (struct proxy_fact)DIRECTORY("d", 0, 0755), held),
                     PROXY_DENY);
}

TEST(only_a_plain_break_of_one_path_is_allowed)
{
    const uint32_t flags[] = {LOCK_F_NOW, LOCK_F_ANYWHERE, LOCK_F_TEAM};
    const char *why;
    ProtobufCBinaryData path;
    Hf__Command c = acquire(&path, "x", "");
    c.op = LOCK_OP_BREAK;
    assert_true(proxy_allows_command(&c, &why));
    c.target_session = 5;
    assert_false(proxy_allows_command(&c, &why));
    c.target_session = 0;
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        c.flags = flags[i];
        assert_false(proxy_allows_command(&c, &why));
    }
}

/* A tree lock blocks other users' files. If users cannot remove each other's files in a
 * directory, only its owner may lock the tree. */
TEST(tree_lock_requires_control_of_the_directory)
{
    const struct proxy_fact nothing = {.path = "d/.holdfast"};
    const struct proxy_fact held = {.path = "d/.holdfast", .exists = true, .perm = 0666};
    assert_int_equal(
        verdict_for("d/.holdfast", 0, (struct proxy_fact)DIRECTORY("d", 1000, 01777), nothing),
        PROXY_ALLOW);
    assert_int_equal(
        verdict_for("d/.holdfast", 0, (struct proxy_fact)DIRECTORY("d", 0, 0777), nothing),
        PROXY_ALLOW);
    assert_int_equal(
        verdict_for("d/.holdfast", 0, (struct proxy_fact)DIRECTORY("d", 0, 01777), nothing),
        PROXY_DENY);
    assert_int_equal(
        verdict_for("d/.holdfast", 0, (struct proxy_fact)DIRECTORY("d", 0, 0755), held),
        PROXY_DENY);
    assert_int_equal(
        verdict_for(".holdfast", 0, (struct proxy_fact)DIRECTORY("d", 1000, 0755), nothing),
        PROXY_DENY);
}

TEST(user_cannot_act_as_another_users_lock_owner)
{
    static const struct {
        const char *owner;
        bool asked;
    } cases[] = {
        {"web1:7:1000:0123456789abcdef", false}, {"web1:7:1001:0123456789abcdef", true},
        {"web1:7:1000:0123456789abcdeX", true},  {":1000:0123456789abcdef", false},
        {"1000:0123456789abcdef", true},         {"deploy", true},
    };
    struct proxy_lookups questions;
    ProtobufCBinaryData path;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        Hf__Command c = acquire(&path, "x", cases[i].owner);
        bool asked = false;
        proxy_lookups_for_command(&user, &c, &questions);
        for (size_t k = 0; k < questions.n; k++)
            asked |= questions.list[k].question == PROXY_LOOKUP_OWNER;
        if (asked != cases[i].asked)
            fail_msg("'%s': %d", cases[i].owner, asked);
    }
    struct proxy_fact list[] = {
        root_fact, {.path = "x"}, {.path = "x", .question = PROXY_LOOKUP_OWNER, .has_match = true}};
    const struct proxy_facts facts = {list, 3};
    const char *why;
    Hf__Command c = acquire(&path, "x", "deploy");
    assert_int_equal(proxy_authorize_command(&user, &facts, &c, &why), PROXY_DENY);
    list[2].is_own = true;
    assert_int_equal(proxy_authorize_command(&user, &facts, &c, &why), PROXY_ALLOW);
}

/* ---- Held locks --------------------------------------------------------------------------- */

TEST(user_can_release_only_own_locks)
{
    struct proxy_fact list[] = {{.path = "x", .question = PROXY_LOOKUP_HOLD, .has_match = true}};
    const struct proxy_facts facts = {list, 1};
    const char *why;
    ProtobufCBinaryData path;
    Hf__Command c = acquire(&path, "x", "");
    c.op = LOCK_OP_RELEASE;
    c.token = 7;
    assert_int_equal(proxy_authorize_command(&user, &facts, &c, &why), PROXY_DENY);
    list[0].is_own = true;
    assert_int_equal(proxy_authorize_command(&user, &facts, &c, &why), PROXY_ALLOW);
    assert_int_equal(c.flags, 0);
    /* An unassigned token may belong to another user by the time the command is applied, so the
     * command must carry an owner check. */
    list[0].has_match = list[0].is_own = false;
    assert_int_equal(proxy_authorize_command(&user, &facts, &c, &why), PROXY_ALLOW);
    assert_int_equal(c.flags, LOCK_F_OWNER);
    assert_true(c.owner.len > 0);
}

TEST(other_operations_are_denied)
{
    const char *why;
    ProtobufCBinaryData path;
    for (uint32_t op = 0; op < 40; op++) {
        Hf__Command c = acquire(&path, "x", "me");
        bool offered =
            (op >= LOCK_OP_SESSION_OPEN && op <= LOCK_OP_BREAK) || op == LOCK_OP_CONFIRM_STOP;
        c.op = op;
        if (proxy_allows_command(&c, &why) != offered)
            fail_msg("%s", lock_op_name(op));
        c.flags = LOCK_F_LEAVE;
        assert_false(proxy_allows_command(&c, &why));
    }
    Hf__Command c = acquire(&path, "x", "me");
    c.token = 7; /* A lock above it. */
    assert_true(proxy_allows_command(&c, &why));
    c.kind = LOCK_KIND_EXCL;
    assert_false(proxy_allows_command(&c, &why));
}

TEST(commands_with_file_ids_are_refused)
{
    const uint32_t flags[] = {LOCK_F_OR_NAME, LOCK_F_REMOVED, LOCK_F_CREATE, LOCK_F_SAME_TIME};
    const char *why;
    ProtobufCBinaryData path;
    Hf__Command c = acquire(&path, "x", "me");
    uint64_t *ids[] = {&c.parent_id, &c.parent2_id, &c.file_id, &c.replaced_token};
    for (size_t i = 0; i < 4; i++) {
        *ids[i] = 1;
        assert_false(proxy_allows_command(&c, &why));
        *ids[i] = 0;
        c.flags = flags[i];
        assert_false(proxy_allows_command(&c, &why));
        c.flags = 0;
        assert_true(proxy_allows_command(&c, &why));
    }
    c = acquire(&path, "/removed/5", "me");
    assert_false(proxy_allows_command(&c, &why));

    Hf__Query plain = HF__QUERY__INIT;
    Hf__Query refused[] = {plain, plain, plain, plain};
    refused[0].parent_id = 2;
    refused[1].file_id = 5;
    refused[2].or_name = true;
    refused[3].path = path;
    assert_true(proxy_allows_query(&plain));
    for (size_t i = 0; i < 4; i++)
        assert_false(proxy_allows_query(&refused[i]));
}

TEST(ancestor_walk_stops_at_a_leading_slash)
{
    static struct proxy_lookups questions;
    Hf__Query q = HF__QUERY__INIT;
    q.what = HF__QUERY__WHAT__SHOW;
    q.path = pack_binary(bytes_str("/removed/5"));
    proxy_lookups_for_query(&q, &questions);
    assert_int_equal(questions.n, 1); /* The root. */
}

TEST(paths_and_owners_beyond_the_limits_do_not_fit)
{
    char text[LOCK_PATH_BYTES_MAX + 1];
    ProtobufCBinaryData path;
    memset(text, 'a', sizeof text);
    assert_true(proxy_path_fits(bytes_of(text, LOCK_PATH_BYTES_MAX)));
    assert_false(proxy_path_fits(bytes_of(text, LOCK_PATH_BYTES_MAX + 1)));
    assert_false(proxy_path_fits(bytes_of("a\0b", 3)));
    Hf__Command c = acquire(&path, "1/2/3/4/5/6/7/8/9/10/11/12/13/14/15/16/17", "owner");
    assert_false(proxy_command_fits(&c));
    path.len -= 3;
    c.owner = pack_binary(bytes_of(text, LOCK_OWNER_BYTES_MAX));
    assert_true(proxy_command_fits(&c));
    c.owner.len++;
    assert_false(proxy_command_fits(&c));
}

TEST(each_directory_of_a_pool_is_looked_up_once_and_checked)
{
    static struct proxy_lookups lookups;
    static struct proxy_fact list[PROXY_FACTS_MAX];
    char names[LOCK_POOL_MAX][16];
    ProtobufCBinaryData paths[LOCK_POOL_MAX];
    const char *why;
    Hf__Command c = acquire(paths, "", "owner");
    for (c.n_paths = 0; c.n_paths < LOCK_POOL_MAX; c.n_paths++) {
        (void)snprintf(names[c.n_paths], sizeof names[0], "d/%zu/x", 100 - c.n_paths);
        paths[c.n_paths] = pack_binary(bytes_str(names[c.n_paths]));
    }
    proxy_lookups_for_command(&user, &c, &lookups);
    assert_int_equal(lookups.n, 2 + 3 * LOCK_POOL_MAX);
    const struct proxy_facts facts = {list, lookups.n};
    for (size_t i = 0; i < facts.n; i++) {
        list[i] =
            (struct proxy_fact)DIRECTORY(pack_text(pack_binary(lookups.list[i].path)), 0, 0777);
        list[i].question = lookups.list[i].question;
    }
    assert_int_equal(proxy_authorize_command(&user, &facts, &c, &why), PROXY_ALLOW);
    for (size_t i = 0; i < facts.n; i++) {
        list[i].perm = 0666;
        if (strchr(list[i].path, 'x') == NULL)
            assert_int_equal(proxy_authorize_command(&user, &facts, &c, &why), PROXY_DENY);
        list[i].perm = 0777;
    }
    for (size_t i = 0; i < facts.n; i++)
        free(list[i].path);
}

TEST(frame_with_too_many_fields_does_not_fit)
{
    struct buf frame = BUF_INIT;
    buf_add(&frame, "\x08\x81\x01", 3); /* The ID. */
    for (unsigned n = 1; n < PROXY_FRAME_FIELDS_MAX; n++)
        buf_add(&frame, "\x22\x02\x08\x01", 4); /* A query. */
    assert_true(proxy_frame_fits(buf_bytes(&frame)));
    assert_false(proxy_frame_fits(bytes_of(frame.data, frame.size - 1)));
    buf_add(&frame, "\x22\x00", 2);
    assert_false(proxy_frame_fits(buf_bytes(&frame)));
    buf_deinit(&frame);
}
