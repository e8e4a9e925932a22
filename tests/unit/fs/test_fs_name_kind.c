/* Tests the function that decides whether a name is a file, a lock file or a lease. */
#include "fs/state/inode/lease_kind.h"

#include "tests/unit/support/test.h"

static const struct options plain = {0}, autorenew = {.keep = true},
                            files = {.files = true, .keep = true},
                            persist = {.files = true, .keep = true, .persist = true};

static enum name_kind created(const struct options *o, enum name_call call, const char *path)
{
    return name_kind_after(o, NAME_FREE, call, path);
}

TEST(suffix_decides_what_a_default_mount_creates)
{
    static const struct {
        const char *path;
        enum name_kind excl, symlink, mkdir;
    } cases[] = {
        {"job", NAME_LEASE, NAME_FILE, NAME_FILE},
        {"job.lock", NAME_LOCK_FILE, NAME_LOCK_FILE, NAME_LOCK_FILE},
        {"a/job.1.lck", NAME_LOCK_FILE, NAME_LOCK_FILE, NAME_LOCK_FILE},
        {"job.pid", NAME_LOCK_FILE, NAME_LOCK_FILE, NAME_FILE},
        {".lock", NAME_LOCK_FILE, NAME_LOCK_FILE, NAME_FILE},
        {"a/.lock", NAME_LOCK_FILE, NAME_LOCK_FILE, NAME_FILE},
        {"a.lock/job", NAME_LEASE, NAME_FILE, NAME_FILE},
        {"job.lock.tmp", NAME_LEASE, NAME_FILE, NAME_FILE},
        {"job.LOCK", NAME_LEASE, NAME_FILE, NAME_FILE},
        {"deadlock", NAME_LEASE, NAME_FILE, NAME_FILE},
    };
    for (size_t i = 0; i < 2 * (sizeof cases / sizeof cases[0]); i++) {
        const struct options *o = i % 2 == 0 ? &plain : &autorenew;
        const char *path = cases[i / 2].path;
        if (created(o, CALL_EXCL, path) != cases[i / 2].excl ||
            created(o, CALL_SYMLINK, path) != cases[i / 2].symlink ||
            created(o, CALL_MKDIR, path) != cases[i / 2].mkdir)
            fail_msg("wrong kind for %s", path);
    }
}

TEST(files_and_persist_ignore_the_suffix)
{
    static const enum name_call calls[] = {CALL_EXCL, CALL_MKDIR, CALL_SYMLINK};
    for (size_t i = 0; i < sizeof calls / sizeof calls[0]; i++) {
        assert_int_equal(created(&files, calls[i], "job"), NAME_LOCK_FILE);
        assert_int_equal(created(&persist, calls[i], "job"), NAME_FILE);
        assert_int_equal(created(&persist, calls[i], "job.lock"), NAME_FILE);
    }
}

TEST(tree_lock_is_never_a_file)
{
    assert_int_equal(created(&plain, CALL_EXCL, "a/.holdfast"), NAME_LEASE);
    assert_int_equal(created(&plain, CALL_SYMLINK, "a/.holdfast"), NAME_LOCK_FILE);
    assert_int_equal(created(&persist, CALL_EXCL, "a/.holdfast"), NAME_LOCK_FILE);
    assert_int_equal(created(&persist, CALL_SYMLINK, ".holdfast"), NAME_LOCK_FILE);
}

TEST(later_calls_change_an_unpinned_lease)
{
    static const struct {
        enum name_kind before;
        enum name_call call;
        const char *path;
        enum name_kind after;
    } cases[] = {
        {NAME_LEASE, CALL_RENAME, "state", NAME_FILE},
        {NAME_LOCK_FILE, CALL_RENAME, "state", NAME_FILE},
        {NAME_LEASE, CALL_RENAME, "job.lock", NAME_LOCK_FILE},
        {NAME_LEASE, CALL_LINK, "job", NAME_LOCK_FILE},
        {NAME_LEASE, CALL_LONG_WRITE, "copy", NAME_FILE},
        {NAME_LOCK_FILE, CALL_LONG_WRITE, "linked", NAME_LOCK_FILE},
        /* Version 1.0.0 grants a plain lease under this name, which must keep excluding flock. */
        {NAME_LEASE, CALL_LONG_WRITE, "job.lock", NAME_LOCK_FILE},
        {NAME_LEASE, CALL_LOCK, "job", NAME_FILE},
        {NAME_LOCK_FILE, CALL_LOCK, "job.pid", NAME_FILE},
        {NAME_LOCK_FILE, CALL_CHMOD, "job.pid", NAME_FILE},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        if (name_kind_after(&plain, cases[i].before, cases[i].call, cases[i].path) !=
            cases[i].after)
            fail_msg("case %zu", i);
    }
}

TEST(no_call_changes_a_pinned_lease_or_a_file)
{
    const struct options *mounts[] = {&plain, &autorenew, &files, &persist};
    for (size_t i = 0; i < sizeof mounts / sizeof mounts[0]; i++) {
        for (enum name_call call = CALL_RENAME; call <= CALL_CHMOD; call++) {
            assert_int_equal(name_kind_after(mounts[i], NAME_PINNED, call, "job"), NAME_PINNED);
            assert_int_equal(name_kind_after(mounts[i], NAME_PINNED, call, "a.lock"), NAME_PINNED);
            assert_int_equal(name_kind_after(mounts[i], NAME_FILE, call, "a.lock"), NAME_FILE);
        }
    }
}

TEST(pin_outranks_a_lock_file)
{
    assert_int_equal(lease_kind(&(struct lease){0}), NAME_LEASE);
    assert_int_equal(lease_kind(&(struct lease){.stores_text = true}), NAME_LOCK_FILE);
    assert_int_equal(lease_kind(&(struct lease){.stores_text = true, .use = LEASE_PINNED}),
                     NAME_PINNED);
    assert_int_equal(lease_kind(&(struct lease){.use = LEASE_SHARED}), NAME_PINNED);
}
