/* Tests that both implementations of open_beneath() stay below their root and on its mount. */

#include "fs/host/sys/open_beneath.h"
#include "tests/unit/support/support.h"
#include "tests/unit/support/test.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static char directory[] = "/tmp/open_beneath.XXXXXX";
static int root;

static int create_tree(void **state)
{
    (void)state;
    assert_non_null(mkdtemp(directory));
    root = open(directory, O_PATH | O_DIRECTORY);
    return mkdirat(root, "a", 0700) | mkdirat(root, "a/b", 0700) | symlinkat("a", root, "link") |
           symlinkat("/", root, "a/out") | mknodat(root, "file", S_IFREG | 0600, 0);
}

static int remove_tree(void **state)
{
    (void)state;
    int r = unlinkat(root, "file", 0) | unlinkat(root, "link", 0) | unlinkat(root, "a/out", 0);
    r |= unlinkat(root, "a/b", AT_REMOVEDIR);
    r |= unlinkat(root, "a", AT_REMOVEDIR);
    return r | close(root) | rmdir(directory);
}

static void assert_is(int fd, const char *path)
{
    struct stat got, expected;
    assert_int_equal(fstat(fd, &got), 0);
    assert_int_equal(fstatat(root, path, &expected, 0), 0);
    assert_int_equal(got.st_ino, expected.st_ino);
    assert_int_equal(close(fd), 0);
}

static void check(int (*open_directory)(int root, const char *path))
{
    int system_root = open("/", O_PATH | O_DIRECTORY), lowest_free = dup(root);
    assert_int_equal(close(lowest_free), 0);
    assert_is(open_directory(root, ""), ".");
    assert_is(open_directory(root, "a"), "a");
    assert_is(open_directory(root, "a/b"), "a/b");
    assert_int_equal(open_directory(root, "a/missing/b"), -ENOENT);
    assert_int_equal(open_directory(root, "file"), -ENOTDIR);
    assert_int_equal(open_directory(root, "link"), -ELOOP);
    assert_int_equal(open_directory(root, "link/b"), -ELOOP);
    assert_int_equal(open_directory(root, "a/out/tmp"), -ELOOP);
    assert_int_equal(open_directory(root, ".."), -EXDEV);
    assert_int_equal(open_directory(root, "a/../.."), -EXDEV);
    assert_int_equal(open_directory(root, "/a"), -EXDEV);
    assert_int_equal(open_directory(system_root, "proc"), -EXDEV);
    assert_int_equal(open_directory(system_root, "proc/sys"), -EXDEV);
    /* The walk uses two descriptors at a time, and must leak neither. */
    assert_int_equal(fcntl(lowest_free, F_GETFD), -1);
    assert_int_equal(fcntl(lowest_free + 1, F_GETFD), -1);
    assert_int_equal(close(system_root), 0);
}

TEST(default_method_cannot_escape_the_root)
{
    check(open_beneath);
}

TEST(fallback_walk_cannot_escape_the_root)
{
    struct statx st;
    assert_int_equal(statx(root, "", AT_EMPTY_PATH, STATX_MNT_ID, &st), 0);
    if (st.stx_mnt_id == 0) {
        assert_int_equal(open_beneath_by_walk(root, "a"), -ENOSYS);
        SKIP("statx() reports no mount IDs, as under qemu-user");
    }
    check(open_beneath_by_walk);
}

TEST_GROUP_FIXTURES(create_tree, remove_tree);
