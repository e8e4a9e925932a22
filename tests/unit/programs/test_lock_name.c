/* Tests that the lock table, the mount, the gateway and the CLI accept and reject the same lock
 * names. */

#include "fs/state/inode/path.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/lock_name.h"
#include "raftstore/lock/lock.h"
#include "tests/unit/support/test.h"
#include "tools/cli/core/cli.h"
#include "tools/gateway/codec/lock_id.h"

#include <stdlib.h>

static const struct {
    const char *name;
    size_t size; /* 0: the name is NUL-terminated. */
    enum lock_name_fault fault;
} cases[] = {
    {"a", 0, LOCK_NAME_FINE},
    {"a/b.c/..d/...", 0, LOCK_NAME_FINE},
    {".holdfast2/.lock", 0, LOCK_NAME_FINE},
    {"a b\n\xff", 0, LOCK_NAME_FINE},
    {"1/2/3/4/5/6/7/8/9/a/b/c/d/e/f/g", 0, LOCK_NAME_FINE},
    {"1/2/3/4/5/6/7/8/9/a/b/c/d/e/f/g/h", 0, LOCK_NAME_TOO_DEEP},
    {"", 0, LOCK_NAME_EMPTY},
    {"/", 0, LOCK_NAME_COMPONENT_EMPTY},
    {"/a", 0, LOCK_NAME_COMPONENT_EMPTY},
    {"a/", 0, LOCK_NAME_COMPONENT_EMPTY},
    {"a//b", 0, LOCK_NAME_COMPONENT_EMPTY},
    {".", 0, LOCK_NAME_COMPONENT_DOTS},
    {"a/..", 0, LOCK_NAME_COMPONENT_DOTS},
    {"./a", 0, LOCK_NAME_COMPONENT_DOTS},
    {".holdfast", 0, LOCK_NAME_COMPONENT_RESERVED},
    {"a/.holdfast/b", 0, LOCK_NAME_COMPONENT_RESERVED},
    {"a/.holdfast", 0, LOCK_NAME_COMPONENT_RESERVED},
    {"1/2/3/4/5/6/7/8/9/a/b/c/d/e/f/.holdfast", 0, LOCK_NAME_COMPONENT_RESERVED},
    {"1/2/3/4/5/6/7/8/9/a/b/c/d/e/f/g/.holdfast", 0, LOCK_NAME_COMPONENT_RESERVED},
    {"a//.holdfast", 0, LOCK_NAME_COMPONENT_EMPTY},
    {"/.holdfast", 0, LOCK_NAME_COMPONENT_EMPTY},
    {".holdfast/.holdfast", 0, LOCK_NAME_COMPONENT_RESERVED},
    {"x.holdfast", 0, LOCK_NAME_FINE},
    {"a\0b", 3, LOCK_NAME_HAS_NUL},
    {"a\0", 2, LOCK_NAME_HAS_NUL},
};

/* ---- Whether each interface accepts a name ----------------------------------------------- */

static struct lock_result step(struct lock_table *t, uint64_t index, struct lock_command c)
{
    struct lock_effects effects;
    c.seq = index;
    c.end = LOCK_RANGE_END;
    lock_step(t, index, &c, &effects);
    return effects.result;
}

static bool table_takes(struct bytes name, uint32_t level)
{
    struct lock_table *t = lock_table_new();
    struct lock_command raise = {.op = LOCK_OP_LEVEL, .level = level};
    struct lock_command open = {.op = LOCK_OP_SESSION_OPEN, .ttl_ms = 1000};
    struct lock_command acquire = {
        .op = LOCK_OP_ACQUIRE,
        .flags = LOCK_F_PARENTS,
        .paths = {name},
        .n_paths = 1,
        .owner = bytes_str("o"),
        .mode = LOCK_EXCLUSIVE,
    };
    (void)step(t, 1, raise);
    acquire.session_id = step(t, 1, open).session_id;
    struct lock_result r = step(t, 2, acquire);
    assert_true(r.code == LOCK_OK || r.code == LOCK_INVALID);
    lock_table_free(t);
    return r.code == LOCK_OK;
}

/* Resolve the name one component at a time, as the kernel does. */
static bool mount_takes(const char *name)
{
    char *path = xstrdup("");
    int r = 0;
    for (const char *p = name; r == 0 && p != NULL;) {
        const char *slash = strchr(p, '/');
        char *component = slash != NULL ? xasprintf("%.*s", (int)(slash - p), p) : xstrdup(p);
        char *longer = NULL;
        r = path_join(path, component, &longer);
        free(component);
        if (r == 0) {
            free(path);
            path = longer;
        }
        p = slash != NULL ? slash + 1 : NULL;
    }
    free(path);
    return r == 0;
}

static bool cli_takes(const char *name)
{
    struct cli cli = {0};
    char *path = NULL;
    bool taken = cli_path(&cli, name, &path) == EXIT_DONE && path[0] != '\0'; /* "" is the root. */
    free(path);
    return taken;
}

static void expect(struct bytes name, enum lock_name_fault fault)
{
    bool fine = fault == LOCK_NAME_FINE;
    char *text = xmalloc(name.size + 1);
    memcpy(text, name.data, name.size);
    text[name.size] = '\0';
    if (lock_name_check(name) != fault)
        fail_msg("'%s': fault %d", text, (int)lock_name_check(name));
    /* The name of a tree lock is not an ordinary name in the file system. */
    bool tree = lock_name_is_tree(name);
    if (tree && (fine || lock_name_check(lock_name_tree(name)) > LOCK_NAME_EMPTY))
        fail_msg("'%s': the lock of a tree, and of no directory", text);
    if (table_takes(name, 0) != fine || table_takes(name, LOCK_LEVEL_TREES) != (fine || tree))
        fail_msg("'%s': the lock table", text);
    bool directory =
        tree && lock_name_tree(name).size > 0; /* The root must not be locked by accident. */
    if ((lock_id_validate(name) == NULL) != (fine || directory))
        fail_msg("'%s': the gateway", text);
    /* In the mount, a NUL terminates the name. */
    if (fault != LOCK_NAME_HAS_NUL && mount_takes(text) != fine)
        fail_msg("'%s': the mount", text);
    if (fault != LOCK_NAME_HAS_NUL && cli_takes(text) != (fine || directory))
        fail_msg("'%s': the CLI", text);
    free(text);
}

/* ---- Tests ------------------------------------------------------------------------------- */

TEST(all_interfaces_accept_the_same_names)
{
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        size_t size = cases[i].size != 0 ? cases[i].size : strlen(cases[i].name);
        expect(bytes_of(cases[i].name, size), cases[i].fault);
    }
}

TEST(all_interfaces_have_the_same_limits)
{
    char name[LOCK_PATH_BYTES_MAX + 1];
    memset(name, 'x', sizeof name);
    expect(bytes_of(name, LOCK_COMPONENT_BYTES_MAX), LOCK_NAME_FINE);
    expect(bytes_of(name, LOCK_COMPONENT_BYTES_MAX + 1), LOCK_NAME_COMPONENT_TOO_LONG);
    for (size_t i = LOCK_COMPONENT_BYTES_MAX; i < sizeof name; i += LOCK_COMPONENT_BYTES_MAX + 1)
        name[i] = '/';
    name[LOCK_PATH_BYTES_MAX] = 'x';
    expect(bytes_of(name, LOCK_PATH_BYTES_MAX), LOCK_NAME_FINE);
    expect(bytes_of(name, LOCK_PATH_BYTES_MAX + 1), LOCK_NAME_TOO_LONG);
}

TEST(two_names_share_directories)
{
    static const struct {
        const char *a, *b;
        size_t size;
    } pairs[] = {{"a", "a", 0},       {"a/x", "a/y", 1},     {"a/x", "ab/x", 0},
                 {"a/b/x", "a/b", 1}, {"a/b/x", "a/b/x", 3}, {"a/b/.holdfast", "a/b/c/x", 3}};
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        struct bytes a = bytes_str(pairs[i].a), b = bytes_str(pairs[i].b);
        assert_int_equal(lock_name_common(a, b), pairs[i].size);
        assert_int_equal(lock_name_common(b, a), pairs[i].size);
    }
}
