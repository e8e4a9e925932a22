/* Tests the restoration of open files after a daemon restart.  A file whose record refers to a
 * missing object returns ESTALE. */
#include "fs/locks/file/handle.h"

#include "fs/locks/flock/lock_owner.h"
#include "fs/report/watch/poller.h"
#include "fs/state/fuse/reply.h"
#include "raftstore/wire/pack.h"
#include "tests/unit/support/test.h"

#include "saved.pb-c.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

/* ---- Stubs for the rest of the mount ---- */

static struct lease lease = {.token = 77}; /* The only lease. */
static bool has_lease;
static int replied;

struct lease *leases_find(const struct lease_table *t, uint64_t token)
{
    (void)t;
    return has_lease && token == lease.token ? &lease : NULL;
}

void lease_ref(struct lease *h)
{
    h->n_refs++;
}

void lease_unref(struct lease *h)
{
    h->n_refs--;
}

void lease_file_opened(struct lease *h)
{
    h->is_open = true;
}

void lease_file_closed(struct lease *h)
{
    h->is_open = false;
}

void lease_report(struct lease *h, struct loss_cause cause)
{
    h->is_reported = cause.reason == LOSS_UNCONFIRMED;
}

bool lease_check(struct lease *h)
{
    return h->state == LEASE_LIVE;
}

void fs_notify_attr_changed(const struct fs *fs, fuse_ino_t ino)
{
    (void)fs;
    (void)ino;
}

int fs_reply_err(fuse_req_t req, int error)
{
    (void)req;
    replied = error;
    return 0;
}

void *fuse_req_userdata(fuse_req_t req)
{
    return req; /* A fake request is only a pointer to its daemon. */
}

/* ---- The tests ---- */

static struct fs *begin(struct records *records)
{
    struct fs *fs = xcalloc(1, sizeof *fs);
    saved_init(&fs->saved, records);
    inode_table_init(&fs->inodes, &fs->saved);
    fs->files = xcalloc(1, sizeof *fs->files);
    return fs;
}

static void end(struct fs *fs)
{
    struct records *records = fs->saved.records;
    while (!LIST_EMPTY(&fs->files->handles))
        handle_unref(fs, LIST_FIRST(&fs->files->handles));
    inode_table_deinit(&fs->inodes);
    saved_deinit(&fs->saved);
    records_close(records);
    free(fs->files);
    free(fs);
}

static struct fs *make(void)
{
    struct records *r;
    assert_int_equal(records_new(&r), 0);
    return begin(r);
}

static struct fs *go_on(struct fs *fs, bool with_lease)
{
    struct records *r;
    int fd = dup(records_fd(fs->saved.records));
    end(fs);
    assert_int_equal(records_open(fd, &r), 0);
    fs = begin(r);
    has_lease = with_lease;
    assert_int_equal(inodes_restore(fs), 0);
    assert_int_equal(handles_restore(fs), 0);
    return fs;
}

static struct handle *ask(struct fs *fs, uint64_t number)
{
    const struct fuse_file_info fi = {.fh = number};
    replied = 0;
    return handle_of((fuse_req_t)fs, &fi);
}

TEST(open_files_are_found_by_number)
{
    struct fs *fs = make();
    struct inode *i = inode_free_lock(&fs->inodes, "f");
    struct handle *h = handle_new(fs, 10, i, NULL);
    h->was_locked = true;
    buf_add(&h->report, "text", 4);
    h->has_report = true;
    handle_changed(h);
    h = handle_new(fs, 12, i, NULL);
    handle_closed(h); /* A request still refers to the inode. */
    inode_unref(&fs->inodes, i);
    saved_write(&fs->saved);
    fs = go_on(fs, false);
    h = ask(fs, 10);
    assert_non_null(h);
    assert_true(h->was_locked && !h->lost && referent_is(h, REFERENT_NAME));
    assert_string_equal(h->inode->path, "f");
    assert_int_equal(h->inode->n_open, 1);
    assert_memory_equal(h->report.data, "text", 4);
    assert_ptr_equal(handle_new(fs, 10, h->inode, NULL), h); /* The OPEN is served again. */
    assert_int_equal(h->inode->n_open, 1);
    assert_null(ask(fs, 12));
    assert_int_equal(replied, ESTALE);
    end(fs);
}

TEST(handle_of_a_missing_object_is_stale)
{
    struct fs *fs = make();
    struct inode *i = inode_free_lock(&fs->inodes, "f"),
                 *gone = inode_free_lock(&fs->inodes, "gone");
    (void)handle_new(fs, 10, i, &lease);
    (void)handle_new(fs, 12, gone, NULL);
    saved_write(&fs->saved);
    records_remove(fs->saved.records, &gone->saved.place);
    records_commit(fs->saved.records);
    fs = go_on(fs, false);
    assert_true(ask(fs, 10)->lost); /* The record of its lease is missing. */
    assert_null(ask(fs, 12));
    assert_int_equal(replied, ESTALE);
    end(fs);
}

TEST(handle_keeps_its_restored_lease)
{
    struct fs *fs = make();
    (void)handle_new(fs, 10, inode_hold(&fs->inodes, lease.token, "f"), &lease);
    saved_write(&fs->saved);
    fs = go_on(fs, true);
    assert_ptr_equal(ask(fs, 10)->lease, &lease);
    assert_true(lease.is_open);
    assert_false(ask(fs, 10)->lost);
    end(fs);
    assert_int_equal(lease.n_refs, 0);
}

TEST(each_state_survives_a_restart)
{
    static const struct {
        bool is_lease, is_own, is_bound;
        enum referent_event events[3];
        enum referent_kind before, after;
    } cases[] = {
        {.before = REFERENT_NAME},
        {.events = {ON_BIND, ON_BIND, ON_CREATE}, .before = REFERENT_NEW_NAME},
        {.events = {ON_CREATE, ON_USE, ON_CLOSE}, .before = REFERENT_NAME},
        /* The restarted daemon replays the FLUSH. */
        {.events = {ON_BIND, ON_CREATE, ON_CLOSE},
         .before = REFERENT_STORING,
         .after = REFERENT_NEW_NAME},
        {.is_lease = true, .is_own = true, .before = REFERENT_OWN_LEASE},
        {.is_lease = true, .before = REFERENT_OTHER_LEASE},
        {true, true, true, {ON_CONVERT}, REFERENT_CONVERTING},
        {true, true, false, {ON_CONVERT, ON_REFUSE}, REFERENT_OWN_LEASE},
        {.is_bound = true, .events = {ON_NARROW, ON_BIND, ON_CREATE}, .before = REFERENT_FILE},
        {.is_bound = true, .events = {ON_UNLINK}, .before = REFERENT_UNLINKED},
        {.events = {ON_UNLINK, ON_RELEASE, ON_UNLINK}, .before = REFERENT_RELEASED},
        {.events = {ON_UNLINK, ON_RELEASE, ON_GRANT}, .before = REFERENT_NAME},
    };
    for (size_t k = 0; k < sizeof cases / sizeof cases[0]; k++) {
        struct fs *fs = make();
        struct inode *i = cases[k].is_lease ? inode_hold(&fs->inodes, lease.token, "f")
                                            : inode_free_lock(&fs->inodes, "f");
        struct handle *h = handle_new(fs, 10, i, cases[k].is_own ? &lease : NULL);
        for (size_t e = 0; e < 3; e++)
            referent_apply(h, cases[k].events[e]);
        if (cases[k].is_bound)
            referent_bind(i, 5);
        assert_int_equal(h->referent.kind, cases[k].before);
        saved_write(&fs->saved);
        fs = go_on(fs, true);
        h = ask(fs, 10);
        assert_int_equal(h->referent.kind, cases[k].after != 0 ? cases[k].after : cases[k].before);
        assert_int_equal(h->referent.scope == SCOPE_FILE, cases[k].events[0] == ON_NARROW);
        end(fs);
    }
}

TEST(access_survives_a_restart)
{
    struct fs *fs = make();
    struct inode *i = inode_free_lock(&fs->inodes, "f");
    handle_new(fs, 10, i, NULL)->was_locked = true;
    struct handle *h = handle_new(fs, 12, i, NULL);
    h->is_writable = h->has_contents = true;
    saved_write(&fs->saved);
    fs = go_on(fs, false);
    assert_false(ask(fs, 10)->is_writable || ask(fs, 10)->has_contents);
    assert_true(ask(fs, 12)->is_writable && ask(fs, 12)->has_contents);
    end(fs);
}

/* Write a record as version 1.0.0 does, without the access mode. */
static void pack_without_access(const struct saved *s, struct buf *out)
{
    const struct handle *h = (const struct handle *)s;
    Saved__Handle m = SAVED__HANDLE__INIT;
    m.number = h->number;
    m.inode = h->inode->number;
    m.was_locked = h->was_locked;
    m.has_report = true;
    pack_add(out, &m.base);
}

TEST(holder_of_the_previous_release_reads_its_file_again)
{
    static const struct saved_type old_type = {.kind = SAVED_HANDLE, .pack = pack_without_access};
    struct fs *fs = make();
    struct inode *i = inode_free_lock(&fs->inodes, "f");
    struct handle *holder = handle_new(fs, 10, i, NULL), *reader = handle_new(fs, 12, i, NULL);
    holder->was_locked = true;
    holder->saved.type = reader->saved.type = &old_type;
    saved_write(&fs->saved);
    fs = go_on(fs, false);
    assert_true(ask(fs, 10)->is_writable && ask(fs, 10)->has_contents);
    assert_false(ask(fs, 12)->has_contents); /* It continues in the report that it has begun. */
    end(fs);
}
