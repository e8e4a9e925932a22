/* Tests the store with failing writes.  It reports the failure once with the file name,
 * acknowledges nothing further, and keeps all acknowledged data across a restart. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <unistd.h>

#include "tests/unit/support/idle_threads.h"
#include "tests/unit/support/support.h"
#include <sqlite3.h>

#include "tests/unit/raftstore/store/fault_vfs.h"
#include "tests/unit/raftstore/store/store_harness.h"
#include "tests/unit/support/test.h"

#define OPS_MAX 120

static struct rig rig;
static struct model model;
static struct op ops[OPS_MAX];
static uint64_t tickets[OPS_MAX]; /* The ticket of each operation; 0 for a snapshot. */

static int setup(void **state)
{
    (void)state;
    char *sentence = NULL;
    rig_init(&rig);
    model = (struct model){0};
    assert_int_equal(rig_open(&rig, RIG_FILE_BYTES), 0);
    assert_int_equal(store_initialise(rig.store, 1, 77, NULL, 0, &sentence), 0);
    rig_close(&rig);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    fault_vfs_fail(0, 0, 0);
    rig_deinit(&rig);
    return 0;
}

/* Write ops one by one until all are done or the store fails. Return: how many were given. */
static unsigned run_ops(struct random *rng, unsigned n)
{
    struct model now = model;
    unsigned n_done = 0;
    for (unsigned i = 0; i < n; i++) {
        do
            op_random(&now, rng, &ops[i]);
        while (ops[i].snapshot_index != 0 && !ops[i].install);
        if (ops[i].n_entries > 0)
            ops[i].entry_bytes += 3000; /* Force log file rotation. */
        rig_write(&rig, &now, &ops[i]);
        model_apply(&now, &ops[i]);
        tickets[i] = ops[i].snapshot_index != 0 ? 0 : rig.ticket;
        n_done += ops[i].snapshot_index != 0;
        if (!rig_wait(&rig) || !rig_wait_done(&rig, n_done))
            return i + 1;
    }
    return n;
}

/* After a restart, the store must have every acknowledged write, and may have the one in flight. */
static void check_after(unsigned n, uint64_t persisted)
{
    int error = rig_open(&rig, RIG_FILE_BYTES);
    if (error != 0)
        print_error("%s\n", rig.sentence);
    assert_int_equal(error, 0);
    unsigned i = 0;
    for (; i < n; i++) {
        if (i + 1 == n && (tickets[i] > persisted || tickets[i] == 0))
            break;
        model_apply(&model, &ops[i]);
    }
    const char *difference = model_compare(&model, rig.loaded);
    if (difference != NULL && i < n) {
        model_apply(&model, &ops[i]);
        difference = model_compare(&model, rig.loaded);
    }
    if (difference != NULL)
        print_error("differs: %s\n", difference);
    assert_null(difference);
    rig_close(&rig);
}

/* Return the number of VFS calls once the background threads are idle. */
static unsigned count_at_rest(void)
{
    threads_wait_idle();
    return fault_vfs_count();
}

static void fail_at(unsigned nth, int write_code, int sync_code, const char *advice)
{
    struct random rng = {nth};
    rig.by_loop = nth % 2 == 0;
    fault_vfs_fail(nth, write_code, sync_code);
    int error = rig_open(&rig, RIG_FILE_BYTES);
    if (error != 0) { /* The fault occurred while opening. */
        assert_true(fault_vfs_failed());
        assert_non_null(strstr(rig.sentence, rig.directory));
        assert_non_null(strstr(rig.sentence, advice));
        fault_vfs_fail(0, 0, 0);
        check_after(0, 0);
        return;
    }
    unsigned n = run_ops(&rng, OPS_MAX);
    uint64_t persisted = rig.persisted;
    if (rig.failure != NULL) {
        assert_non_null(strstr(rig.failure, rig.directory));
        assert_non_null(strstr(rig.failure, advice));
        /* Nothing is written or reported any more. */
        unsigned count = count_at_rest();
        struct replica_write w = {.ticket = ++rig.ticket, .set_vote = true, .term = 99};
        store_write(rig.store, &w);
        (void)store_flush(rig.store, rig.by_loop);
        threads_wait_idle();
        (void)uv_run(&rig.loop, UV_RUN_NOWAIT);
        assert_int_equal(rig.persisted, persisted);
        assert_int_equal(rig.n_failures, 1);
        assert_int_equal(fault_vfs_count(), count);
    }
    rig_close(&rig);
    fault_vfs_fail(0, 0, 0);
    check_after(n, persisted);
}

TEST(test_io_error_loses_no_acknowledged_write, setup, teardown)
{
    for (unsigned nth = 1; nth < 2000; nth += 1 + nth / 4)
        fail_at(nth, SQLITE_IOERR_WRITE, SQLITE_IOERR_FSYNC, "replace");
}

TEST(test_full_disk_loses_no_acknowledged_write, setup, teardown)
{
    for (unsigned nth = 3; nth < 2000; nth += 1 + nth / 3)
        fail_at(nth, SQLITE_FULL, SQLITE_OK, "space");
}

/* A real full file system. */
TEST(test_store_recovers_after_a_full_tmpfs_is_enlarged, setup, teardown)
{
    if (geteuid() != 0 || mount("holdfast-test", rig.directory, "tmpfs", 0, "size=4m") != 0)
        SKIP("mounting a tmpfs requires root");
    char *sentence = NULL;
    int error = rig_open(&rig, RIG_FILE_BYTES);
    if (error == 0)
        error = store_initialise(rig.store, 1, 77, NULL, 0, &sentence);
    for (int i = 0; error == 0 && i < 1000 && rig.failure == NULL; i++) {
        ops[0] = (struct op){.term = 1, .n_entries = 4, .entry_bytes = 8000};
        rig_write(&rig, &model, &ops[0]);
        if (rig_wait(&rig))
            model_apply(&model, &ops[0]);
    }
    model.term = 0;
    bool failed = rig.failure != NULL && strstr(rig.failure, "space") != NULL &&
                  strstr(rig.failure, rig.directory) != NULL;
    if (rig.failure != NULL)
        print_message("%s\n", rig.failure);
    rig_close(&rig);
    /* Once space is available, every acknowledged write must be present. */
    int remounted = mount("holdfast-test", rig.directory, "tmpfs", MS_REMOUNT, "size=64m");
    const char *difference = "not opened";
    if (rig_open(&rig, RIG_FILE_BYTES) == 0) {
        difference = model_compare(&model, rig.loaded);
        if (difference != NULL) { /* The write in flight may have been stored. */
            model_apply(&model, &ops[0]);
            model.term = 0;
            difference = model_compare(&model, rig.loaded);
        }
    }
    rig_close(&rig);
    (void)umount(rig.directory);
    assert_int_equal(error, 0);
    assert_true(failed);
    assert_int_equal(remounted, 0);
    assert_null(difference);
}

/* Fail each I/O call of one write in turn. */
TEST(test_vote_and_entries_of_a_write_are_atomic, setup, teardown)
{
    bool has_failed = true;
    for (unsigned nth = 1; has_failed; nth++) {
        assert_true(nth < 100);
        assert_int_equal(rig_open(&rig, RIG_FILE_BYTES), 0);
        ops[0] = (struct op){
            .set_vote = true, .term = model.term + 1, .n_entries = 1, .entry_bytes = 10};
        /* Recovery ignores a log file until its first write is complete. */
        rig_write(&rig, &model, &ops[0]);
        model_apply(&model, &ops[0]);
        assert_true(rig_wait(&rig));
        threads_wait_idle();
        ops[0].term++;
        fault_vfs_fail(nth, SQLITE_IOERR_WRITE, SQLITE_IOERR_FSYNC);
        rig_write(&rig, &model, &ops[0]);
        tickets[0] = rig.ticket;
        has_failed = !rig_wait(&rig);
        uint64_t persisted = rig.persisted;
        rig_close(&rig);
        fault_vfs_fail(0, 0, 0);
        check_after(1, persisted);
    }
}

static int install_vfs(void **state)
{
    (void)state;
    fault_vfs_install();
    return 0;
}

TEST_GROUP_FIXTURES(install_vfs, NULL);
