/* Tests the store's write ordering.  While one step is blocked, no dependent step may be
 * acknowledged or be visible after a crash. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "raftstore/store/store_internal.h"
#include "tests/unit/raftstore/store/fault_vfs.h"
#include "tests/unit/raftstore/store/store_harness.h"
#include "tests/unit/support/idle_threads.h"
#include "tests/unit/support/test.h"

static struct rig rig;
static struct model model, crashed;
static char live[sizeof rig.directory];

static int setup(void **state)
{
    (void)state;
    char *sentence = NULL;
    rig_init(&rig);
    memcpy(live, rig.directory, sizeof live);
    model = (struct model){0};
    assert_int_equal(rig_open(&rig, RIG_FILE_BYTES), 0);
    assert_int_equal(store_initialise(rig.store, 1, 77, NULL, 0, &sentence), 0);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    fault_vfs_hold(NULL);
    memcpy(rig.directory, live, sizeof live);
    rig_deinit(&rig);
    return 0;
}

static void give(struct op op)
{
    rig_write(&rig, &model, &op);
    model_apply(&model, &op);
}

static void append(unsigned n)
{
    give((struct op){.set_vote = true, .term = 1, .n_entries = n, .entry_bytes = 100});
}

/* Return true if the store has acknowledged all writes once its threads are idle. */
static bool reports_all(void)
{
    threads_wait_idle();
    (void)uv_run(&rig.loop, UV_RUN_NOWAIT);
    return rig.persisted == rig.ticket;
}

/* A received snapshot replaces the log while an earlier local snapshot is in flight. Later
 * appends must wait for both. Otherwise a crash could leave a gap in the log, or append new
 * entries to a divergent log. */
static void install_behind_snapshot(uint64_t image_index)
{
    append(20);
    give((struct op){.snapshot_index = 5});
    assert_true(rig_wait(&rig));
    assert_true(rig_wait_done(&rig, 1)); /* The background work after startup is also complete. */

    fault_vfs_hold("/meta.db");
    give((struct op){.snapshot_index = 10});
    fault_vfs_await_held();
    crashed = model; /* Expected state after a crash before the install completes. */
    give((struct op){.snapshot_index = image_index, .install = true});
    append(3);
    threads_wait_idle(); /* Let the writer block on the install. */
    fault_vfs_pass();
    fault_vfs_await_held(); /* The received snapshot's sync is now blocked. */
    bool early = reports_all();
    (void)snprintf(rig.directory, sizeof rig.directory, "%.500s.copy", live);
    copy_tree(live, rig.directory);
    memcpy(rig.directory, live, sizeof live);
    fault_vfs_hold(NULL);
    assert_true(rig_wait(&rig));
    assert_true(rig_wait_done(&rig, 3));
    rig_close(&rig);
    assert_int_equal(rig_open(&rig, RIG_FILE_BYTES), 0);
    const char *difference = model_compare(&model, rig.loaded);
    rig_close(&rig);

    (void)snprintf(rig.directory, sizeof rig.directory, "%.500s.copy", live);
    int error = rig_open(&rig, RIG_FILE_BYTES);
    const char *crash_difference = error == 0 ? model_compare(&crashed, rig.loaded) : rig.sentence;
    if (crash_difference != NULL)
        print_error("after a crash: %s\n", crash_difference);
    rig_close(&rig);
    remove_tree(rig.directory);
    assert_null(difference);
    assert_null(crash_difference);
    assert_false(early);
}

TEST(test_appends_wait_for_snapshot_install_beyond_the_log, setup, teardown)
{
    install_behind_snapshot(40);
}

/* The snapshot index lies within the existing log. */
TEST(test_appends_wait_for_snapshot_install_within_the_log, setup, teardown)
{
    install_behind_snapshot(15);
}

/* A thread that stalls the disk for 50 ms. */
static void *hang(void *arg)
{
    fault_vfs_await_held();
    (void)usleep(50000);
    fault_vfs_hold(NULL);
    return arg;
}

/* After one stall on the loop thread, the writer thread takes over the writes. */
TEST(test_stalled_disk_blocks_the_loop_only_once, setup, teardown)
{
    pthread_t thread;
    char wal[sizeof rig.directory + 32];
    append(1);
    (void)snprintf(wal, sizeof wal, "%s-wal", rig.store->current->path);
    assert_true(rig_wait(&rig));
    rig.by_loop = true;
    for (unsigned round = 0; round < 2; round++) {
        threads_wait_idle(); /* The loop writes only while the writer thread is idle. */
        rig.store->n_quick = UINT32_MAX / 2; /* Make the store consider the disk fast. */
        fault_vfs_hold(wal);
        assert_int_equal(pthread_create(&thread, NULL, hang, NULL), 0);
        append(1);
        bool waited = rig.persisted == rig.ticket;
        assert_int_equal(pthread_join(thread, NULL), 0);
        assert_int_equal(waited, round == 0);
        assert_true(rig_wait(&rig));
    }
    rig.by_loop = false;
}

static int install_vfs(void **state)
{
    (void)state;
    fault_vfs_install();
    return 0;
}

TEST_GROUP_FIXTURES(install_vfs, NULL);
