/* Tests directory renames in the inode table, and its restoration after a daemon restart. */
#include "fs/state/core/fs.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"
#include "tests/unit/support/test.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

static struct fs *begin(struct records *records)
{
    struct fs *fs = xcalloc(1, sizeof *fs);
    saved_init(&fs->saved, records);
    inode_table_init(&fs->inodes, &fs->saved);
    return fs;
}

static void end(struct fs *fs)
{
    struct records *records = fs->saved.records;
    inode_table_deinit(&fs->inodes);
    saved_deinit(&fs->saved);
    records_close(records);
    free(fs);
}

static struct fs *make(void)
{
    struct records *r;
    assert_int_equal(records_new(&r), 0);
    return begin(r);
}

/* Simulate a kill after the last commit, and start a new daemon. */
static struct fs *go_on(struct fs *fs, int wanted)
{
    struct records *r;
    int fd = dup(records_fd(fs->saved.records));
    end(fs);
    assert_int_equal(records_open(fd, &r), 0);
    struct fs *next = begin(r);
    assert_int_equal(inodes_restore(next), wanted);
    return next;
}

/* Simulate a LOOKUP request. */
static struct inode *look_up(struct fs *fs, struct inode *i)
{
    inode_looked_up(i);
    inode_unref(&fs->inodes, i);
    return i;
}

TEST(inodes_known_to_the_kernel_are_restored)
{
    struct fs *fs = make();
    struct inode_table *t = &fs->inodes;
    uint64_t directory = look_up(fs, inode_directory(t, 7, "d"))->number;
    struct inode *lease = look_up(fs, inode_hold(t, 99, "d/lease"));
    lease->uid = 5;
    lease->unlinked = true;
    inode_changed(lease);
    uint64_t free_lock = look_up(fs, inode_free_lock(t, "d/free"))->number;
    (void)look_up(fs, inode_free_lock(t, "d/free"));
    uint64_t moved = look_up(fs, inode_free_lock(t, "other"))->number;
    inode_moved(t, inode_get(t, moved), "d/free"); /* The path now refers to this inode. */
    inode_get(t, INODE_ROOT)->perm = 01777;
    inode_changed(inode_get(t, INODE_ROOT));
    inode_forget(t, directory, 1); /* Its children keep the directory alive. */
    saved_write(&fs->saved);
    inode_forget(t, free_lock, 1); /* Not saved, so the next daemon does not see it. */

    fs = go_on(fs, 0);
    t = &fs->inodes;
    inodes_restored(fs);
    assert_int_equal(HASH_COUNT(t->by_number), 5);
    assert_int_equal(inode_get(t, INODE_ROOT)->perm, 01777);
    lease = inode_get(t, inode_hold_number(99));
    assert_string_equal(lease->path, "d/lease");
    assert_int_equal(lease->uid, 5);
    assert_true(lease->unlinked && !lease->ended);
    assert_ptr_equal(lease->parent, inode_get(t, directory));
    assert_ptr_equal(inode_directory_at(t, "d"), lease->parent);
    assert_int_equal(inode_get(t, free_lock)->n_lookups, 2);
    assert_ptr_equal(inode_free_lock_at(t, "d/free"), inode_get(t, moved));
    inode_forget(t, lease->number, 1);
    inode_forget(t, free_lock, 2);
    inode_forget(t, moved, 1);
    /* The directory was freed with its last child. */
    assert_int_equal(HASH_COUNT(t->by_number), 1);
    saved_write(&fs->saved);
    fs = go_on(fs, 0);
    assert_int_equal(HASH_COUNT(fs->inodes.by_number), 1);
    end(fs);
}

TEST(inodes_used_only_by_the_old_daemon_are_dropped)
{
    struct fs *fs = make();
    (void)inode_free_lock(&fs->inodes, "d/asked"); /* Referenced by a request in flight. */
    saved_write(&fs->saved);
    fs = go_on(fs, 0);
    assert_non_null(inode_free_lock_at(&fs->inodes, "d/asked"));
    inodes_restored(fs);
    assert_null(inode_free_lock_at(&fs->inodes, "d/asked"));
    end(fs);
}

static void put(struct fs *fs, uint64_t number, uint32_t kind, const char *path)
{
    struct buf packed = BUF_INIT;
    Saved__Inode m = SAVED__INODE__INIT;
    uint64_t place = 0;
    m.number = number;
    m.kind = kind;
    m.path = pack_binary(bytes_of(path, strlen(path) + (kind == INODE_HOLD)));
    m.n_lookups = 1;
    pack_add(&packed, &m.base);
    records_put(fs->saved.records, &place, SAVED_INODE, buf_bytes(&packed));
    buf_deinit(&packed);
}

TEST(invalid_records_are_skipped)
{
    struct fs *fs = make();
    saved_write(&fs->saved);
    put(fs, 10, INODE_FREE, "good");
    put(fs, 10, INODE_FREE, "twice");
    put(fs, 11, INODE_FREE + 1, "of another kind");
    put(fs, 12, INODE_HOLD, "with a NUL");
    records_commit(fs->saved.records);
    fs = go_on(fs, 0);
    assert_int_equal(HASH_COUNT(fs->inodes.by_number), 2);
    end(fs);

    struct records *empty;
    assert_int_equal(records_new(&empty), 0);
    fs = begin(empty);
    assert_int_equal(inodes_restore(fs), -EBADMSG); /* There is always a root. */
    end(fs);
}

TEST(rename_visits_only_descendants)
{
    struct fs *fs = make();
    struct inode_table *t = &fs->inodes;
    struct inode *top = inode_directory(t, 2, "d"), *sub = inode_directory(t, 3, "d/sub");
    struct inode *entered = inode_free_lock(t, "outside"), *left = inode_free_lock(t, "d/inside");
    struct inode *older = inode_new_free(t, sub, "d/sub/f");
    struct inode *newer = inode_new_free(t, sub, "d/sub/f");
    inode_unref(t, inode_free_lock(t, "d/forgotten"));
    inode_found(t, entered, top, "d/entered");
    inode_found(t, left, inode_get(t, INODE_ROOT), "left");
    char *path = left->path;
    left->path = NULL; /* A visit to this inode crashes. */
    inode_moved(t, top, "e");
    left->path = path;
    assert_string_equal(entered->path, "e/entered");
    assert_string_equal(older->path, "e/sub/f");
    assert_ptr_equal(inode_free_lock_at(t, "e/sub/f"), newer);
    end(fs);
}
