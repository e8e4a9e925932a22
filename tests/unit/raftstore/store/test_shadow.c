/* Tests that a snapshot from the shadow table contains the state at the requested index and can be
 * loaded. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "raftstore/replica/apply.h"
#include "raftstore/store/snapshot_shadow.h"
#include "tests/unit/raftstore/store/store_harness.h"
#include "tests/unit/raftstore/store/table_harness.h"
#include "tests/unit/support/test.h"

struct outcome {
    unsigned n_snapshots, n_loaded;
    uint64_t index;
    int status;
    char path[600];
    char *sentence; /* Owned. */
    struct lock_table *table;
};

static struct rig rig; /* Directory and loop. */
static struct outcome outcome;
static struct shadow *shadow;
static struct lock_table *table; /* The main thread's table. */
static struct arena arena;
static struct commands commands;
static struct buf entry;
static uint64_t applied;
static bool start_paused;

static void on_snapshot(void *arg, uint64_t index, const char *path, int status, const char *why)
{
    struct outcome *o = arg;
    o->n_snapshots++;
    o->index = index;
    o->status = status;
    (void)snprintf(o->path, sizeof o->path, "%s", path);
    free(o->sentence);
    o->sentence = why != NULL ? xstrdup(why) : NULL;
}

static void on_loaded(void *arg, struct lock_table *t, int status, const char *why)
{
    struct outcome *o = arg;
    o->n_loaded++;
    o->table = t;
    o->status = status;
    free(o->sentence);
    o->sentence = why != NULL ? xstrdup(why) : NULL;
}

static void start(const char *snapshot_path)
{
    struct shadow_config config = {.loop = &rig.loop,
                                   .on_snapshot = on_snapshot,
                                   .on_loaded = on_loaded,
                                   .paused = start_paused,
                                   .arg = &outcome};
    struct replica_snapshot_info image;
    char *sentence = NULL;
    int error = shadow_start(&config, snapshot_path, &shadow, &table, &image, &sentence);
    if (error != 0)
        print_error("%s\n", sentence);
    assert_int_equal(error, 0);
    free((void *)(uintptr_t)image.conf.data);
}

static int setup(void **state)
{
    (void)state;
    rig_init(&rig);
    outcome = (struct outcome){0};
    arena_init(&arena);
    commands_init(&commands, 4);
    applied = 0;
    start_paused = false;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    shadow_stop(shadow);
    shadow = NULL;
    (void)uv_run(&rig.loop, UV_RUN_DEFAULT);
    lock_table_free(table);
    free(outcome.sentence);
    buf_deinit(&entry);
    arena_deinit(&arena);
    rig_deinit(&rig);
    return 0;
}

/* Apply `n` entries to the table and its shadow, as the node does. */
static void apply(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        commands_entry(&commands, 1 + (unsigned)random_below(&commands.rng, 12), &entry);
        struct bytes b = buf_bytes(&entry);
        assert_int_equal(apply_log_entry(table, &arena, ++applied, b, NULL, NULL), 0);
        shadow_apply(shadow, applied, b);
    }
}

static void snapshot(const char *name)
{
    struct replica_snapshot_info image = {
        .index = applied, .term = 2, .conf_index = 1, .conf = bytes_str("conf")};
    char path[600];
    (void)snprintf(path, sizeof path, "%s/%s", rig.directory, name);
    shadow_snapshot(shadow, &image, path, lock_digest(table), 0);
}

static void wait_snapshots(unsigned n)
{
    while (outcome.n_snapshots < n)
        (void)uv_run(&rig.loop, UV_RUN_ONCE);
}

static void assert_image_is(const char *path, struct lock_digest d, uint64_t index)
{
    struct lock_table *t;
    struct replica_snapshot_info image;
    char *sentence = NULL;
    assert_int_equal(snapshot_file_read(path, &t, &image, &sentence), 0);
    struct lock_digest found = lock_digest(t);
    assert_true(found.lo == d.lo && found.hi == d.hi);
    assert_int_equal(image.index, index);
    lock_table_free(t);
    free((void *)(uintptr_t)image.conf.data);
}

TEST(test_snapshot_has_the_state_at_the_requested_index, setup, teardown)
{
    start(NULL);
    for (unsigned round = 1; round <= 5; round++) {
        apply(100);
        struct lock_digest at_mark = lock_digest(table);
        uint64_t index = applied;
        snapshot("image.db");
        apply(100); /* Later entries must not be in the snapshot. */
        wait_snapshots(round);
        assert_int_equal(outcome.status, 0);
        assert_int_equal(outcome.index, index);
        assert_image_is(outcome.path, at_mark, index);
    }
    apply(1);
    assert_true(shadow_backlog_bytes(shadow) > 0);
}

TEST(test_state_is_restored_from_a_snapshot, setup, teardown)
{
    start(NULL);
    apply(200);
    snapshot("image.db");
    wait_snapshots(1);
    struct lock_digest d = lock_digest(table);
    char path[600];
    (void)snprintf(path, sizeof path, "%s", outcome.path);
    shadow_stop(shadow);
    lock_table_free(table);
    start(path);
    assert_true(lock_digest(table).lo == d.lo);
    apply(100);
    snapshot("second.db");
    wait_snapshots(2);
    assert_int_equal(outcome.status, 0);
    /* Loading a snapshot replaces the state. */
    apply(50);
    shadow_load(shadow, path);
    while (outcome.n_loaded == 0)
        (void)uv_run(&rig.loop, UV_RUN_ONCE);
    assert_int_equal(outcome.status, 0);
    lock_table_free(table);
    table = outcome.table;
    assert_true(lock_digest(table).lo == d.lo && lock_digest(table).hi == d.hi);
    apply(100);
    snapshot("third.db");
    wait_snapshots(3);
    assert_int_equal(outcome.status, 0);
    assert_image_is(outcome.path, lock_digest(table), applied);
}

/* Write a snapshot, and start a paused shadow from it. */
static void restart_paused(void)
{
    start(NULL);
    apply(200);
    snapshot("image.db");
    wait_snapshots(1);
    shadow_stop(shadow);
    lock_table_free(table);
    start_paused = true;
    start(outcome.path);
}

TEST(test_paused_start_survives_removal_of_its_snapshot, setup, teardown)
{
    restart_paused();
    assert_int_equal(unlink(outcome.path), 0);
    apply(2000);
    assert_int_equal(shadow_backlog_bytes(shadow), 0);
    shadow_resume(shadow);
    apply(100);
    snapshot("second.db");
    wait_snapshots(2);
    assert_int_equal(outcome.status, 0);
    assert_image_is(outcome.path, lock_digest(table), applied);
}

TEST(test_corruption_during_a_pause_is_reported, setup, teardown)
{
    restart_paused();
    FILE *file = fopen(outcome.path, "r+");
    assert_non_null(file);
    assert_true(fputs("no database", file) >= 0);
    assert_int_equal(fclose(file), 0);
    apply(10);
    snapshot("second.db"); /* Ends the pause. */
    wait_snapshots(2);
    assert_int_equal(outcome.status, -EILSEQ);
    assert_non_null(strstr(outcome.sentence, "no longer readable"));
}

TEST(test_digest_mismatch_fails_the_snapshot, setup, teardown)
{
    start(NULL);
    apply(100);
    struct replica_snapshot_info image = {.index = applied, .term = 2};
    struct lock_digest wrong = lock_digest(table);
    wrong.hi ^= 1;
    char path[600];
    (void)snprintf(path, sizeof path, "%s/image.db", rig.directory);
    shadow_snapshot(shadow, &image, path, wrong, 0);
    wait_snapshots(1);
    assert_int_equal(outcome.status, -EILSEQ);
    assert_non_null(strstr(outcome.sentence, "differs"));
    assert_int_not_equal(access(path, F_OK), 0);
}

TEST(test_undecodable_entry_fails_the_snapshot, setup, teardown)
{
    start(NULL);
    apply(10);
    shadow_apply(shadow, ++applied, bytes_str("\xff\xff\xff garbage"));
    snapshot("image.db");
    wait_snapshots(1);
    assert_int_equal(outcome.status, -EBADMSG);
    assert_non_null(outcome.sentence);
}

TEST(test_failed_load_keeps_the_old_state, setup, teardown)
{
    start(NULL);
    apply(10);
    shadow_load(shadow, "/nonexistent/image.db");
    while (outcome.n_loaded == 0)
        (void)uv_run(&rig.loop, UV_RUN_ONCE);
    assert_int_not_equal(outcome.status, 0);
    assert_null(outcome.table);
    assert_non_null(strstr(outcome.sentence, "/nonexistent/image.db"));
    snapshot("image.db"); /* The old state stays. */
    wait_snapshots(1);
    assert_int_equal(outcome.status, 0);
}

/* Stopping discards queued work and aborts a running snapshot. */
TEST(test_shadow_stops_with_snapshots_pending, setup, teardown)
{
    start(NULL);
    apply(300);
    snapshot("image.db");
    snapshot("image2.db");
}
