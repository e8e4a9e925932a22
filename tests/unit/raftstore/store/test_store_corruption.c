/* Tests the store with corrupt files.  It must either open with exactly the acknowledged data, or
 * fail with an error that names the file. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/unit/support/idle_threads.h"
#include <sqlite3.h>

#include "tests/unit/raftstore/store/store_harness.h"
#include "tests/unit/support/test.h"

#define FILES_MAX 32

static struct rig rig;       /* rig.directory holds the intact store. */
static struct model *models; /* [0] is the last state, [1] the one before the last operation. */
static char damaged[sizeof rig.directory];
static char names[FILES_MAX][64];
static off_t sizes[FILES_MAX];
static unsigned n_files;
static unsigned n_found, n_harmless;

/* Write several log files, the last one partly full. Unless `clean_close` is set, leave them as
 * a crash would. */
static void fill_directory(bool clean_close)
{
    char *sentence = NULL;
    assert_int_equal(rig_open(&rig, RIG_FILE_BYTES), 0);
    assert_int_equal(store_initialise(rig.store, 1, 77, NULL, 0, &sentence), 0);
    rig_close(&rig);
    struct op ops[96];
    unsigned n = 0;
    ops[n++] = (struct op){.set_vote = true, .term = 4, .voted_for = 2};
    for (int i = 0; i < 14; i++)
        ops[n++] = (struct op){.term = 4, .n_entries = 3, .entry_bytes = (size_t)i * 1000};
    ops[n++] = (struct op){.snapshot_index = 30};
    ops[n++] = (struct op){.drop_to = 12};
    ops[n++] = (struct op){.set_vote = true, .term = 8, .truncate_from = 36, .n_entries = 1};
    for (int i = 0; i < 40; i++)
        ops[n++] = (struct op){.term = 8, .n_entries = 2, .entry_bytes = 100 + 5 * (size_t)i};
    ops[n++] = (struct op){.term = 8, .n_entries = 1, .entry_bytes = 200};
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        if (rig_open(&rig, RIG_FILE_BYTES) != 0)
            _exit(2);
        struct model *m = &models[1];
        for (unsigned i = 0; i < n; i++) {
            rig_write(&rig, m, &ops[i]);
            model_apply(m, &ops[i]);
            if (!rig_wait(&rig) || (ops[i].snapshot_index != 0 && !rig_wait_done(&rig, 1)))
                _exit(3);
        }
        if (clean_close)
            rig_close(&rig);
        else
            threads_wait_idle(); /* Wait for background work to finish. */
        _exit(0);
    }
    int status;
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(status, 0);
    for (unsigned i = 0; i < n; i++) {
        models[1] = models[0];
        model_apply(&models[0], &ops[i]);
    }
}

static int setup(bool clean_close)
{
    models = calloc(2, sizeof *models);
    rig_init(&rig);
    fill_directory(clean_close);
    (void)snprintf(damaged, sizeof damaged, "%.500s.bad", rig.directory);
    n_files = n_found = n_harmless = 0;
    DIR *d = opendir(rig.directory);
    assert_non_null(d);
    for (struct dirent *e; (e = readdir(d)) != NULL;) {
        char path[1024];
        struct stat st;
        (void)snprintf(path, sizeof path, "%s/%s", rig.directory, e->d_name);
        if (e->d_name[0] == '.' || stat(path, &st) != 0 || st.st_size == 0 ||
            strncmp(e->d_name, "snapshot", 8) == 0) /* Verified by snapshot_file_read(). */
            continue;
        (void)snprintf(names[n_files], sizeof names[0], "%.60s", e->d_name);
        sizes[n_files++] = st.st_size;
    }
    (void)closedir(d);
    return 0;
}

static int setup_crashed(void **state)
{
    (void)state;
    return setup(false);
}

static int setup_closed(void **state)
{
    (void)state;
    return setup(true);
}

static int teardown(void **state)
{
    (void)state;
    remove_tree(damaged);
    rig_deinit(&rig);
    free(models);
    return 0;
}

/* The name of the database that a file belongs to. */
static void base_name(const char *name, char *out, size_t size)
{
    (void)snprintf(out, size, "%s", name);
    char *end = strstr(out, ".db");
    if (end != NULL)
        end[3] = '\0';
}

/* Open the corrupt copy and check its state against the model. Return: true if it opened. */
static bool judge(const char *name, const char *what, bool last_may_be_lost)
{
    char base[64], whole[sizeof rig.directory];
    base_name(name, base, sizeof base);
    memcpy(whole, rig.directory, sizeof whole);
    memcpy(rig.directory, damaged, sizeof whole);
    int error = rig_open(&rig, RIG_FILE_BYTES);
    const char *difference = NULL;
    if (error == 0) {
        difference = model_compare(&models[0], rig.loaded);
        if (difference != NULL && last_may_be_lost)
            difference = model_compare(&models[1], rig.loaded);
        n_harmless++;
    } else {
        n_found++;
        if (strstr(rig.sentence, base) == NULL || strstr(rig.sentence, "; ") == NULL)
            difference = rig.sentence;
        else if (error != -EBADMSG && error != -ENOTSUP && error != -EROFS)
            difference = rig.sentence;
    }
    if (difference != NULL)
        print_error("%s, %s: error %d, wrong: %s\n", name, what, error, difference);
    rig_close(&rig);
    memcpy(rig.directory, whole, sizeof whole);
    assert_null(difference);
    return error == 0;
}

static void path_of(unsigned file, char *out, size_t size)
{
    (void)snprintf(out, size, "%.600s/%.255s", damaged, names[file]);
}

static void flip(unsigned file, off_t at, unsigned bit)
{
    char path[1024];
    uint8_t byte = 0;
    path_of(file, path, sizeof path);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0 && pread(fd, &byte, 1, at) == 1);
    byte ^= (uint8_t)(1u << bit);
    assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    (void)close(fd);
}

static void try_flip(unsigned file, off_t at, unsigned bit)
{
    char what[64];
    (void)snprintf(what, sizeof what, "bit %u at offset %lld", bit, (long long)at);
    copy_tree(rig.directory, damaged);
    flip(file, at, bit);
    (void)judge(names[file], what, strstr(names[file], "-wal") != NULL);
}

/* Flip random bits in every file, with extra flips in the headers. */
static void check_bit_flips(void)
{
    const char *text = getenv("HOLDFAST_FLIPS");
    unsigned n = text != NULL ? (unsigned)strtoul(text, NULL, 10) : 16;
    struct random rng = {11};
    for (unsigned i = 0; i < n_files; i++) {
        for (unsigned k = 0; k < n; k++) {
            off_t span = k % 4 == 0 && sizes[i] > 100 ? 100 : sizes[i];
            try_flip(i, (off_t)random_below(&rng, (uint64_t)span), (unsigned)random_below(&rng, 8));
        }
    }
    print_message("%u found, %u harmless\n", n_found, n_harmless);
    assert_true(n_found > 0 && n_harmless > 0);
}

TEST(test_bit_flip_after_a_crash_is_detected_or_harmless, setup_crashed, teardown)
{
    check_bit_flips();
}

TEST(test_bit_flip_after_a_close_is_detected_or_harmless, setup_closed, teardown)
{
    check_bit_flips();
}

/* The file that was being written at the crash, and how many of its frames are in use. */
static unsigned current_wal(void)
{
    unsigned found = FILES_MAX;
    for (unsigned i = 0; i < n_files; i++) {
        char path[1024];
        (void)snprintf(path, sizeof path, "%s/%.255s", rig.directory, names[i]);
        if (strstr(names[i], ".db-wal") == NULL)
            continue;
        int fd = open(path, O_RDONLY | O_CLOEXEC);
        uint8_t frames[3 * 4120];
        assert_true(fd >= 0 && pread(fd, frames, sizeof frames, 32) == sizeof frames);
        (void)close(fd);
        if (memcmp(frames + 8, frames + 2 * 4120 + 8, 8) == 0)
            found = i;
    }
    assert_int_not_equal(found, FILES_MAX);
    return found;
}

static unsigned frames_used(unsigned file)
{
    char path[1024];
    (void)snprintf(path, sizeof path, "%s/%s", rig.directory, names[file]);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    uint8_t header[32], frame[24];
    assert_true(fd >= 0 && pread(fd, header, 32, 0) == 32);
    unsigned n = 0;
    while (pread(fd, frame, 24, 32 + (off_t)n * 4120) == 24 &&
           memcmp(frame + 8, header + 16, 8) == 0)
        n++;
    (void)close(fd);
    return n;
}

/* Flip a bit in the header or page of each WAL frame.  In the last transaction, which has one frame,
 * only the header shows corruption. */
TEST(test_bit_flip_in_any_wal_frame_is_detected, setup_crashed, teardown)
{
    unsigned file = current_wal(), n = frames_used(file);
    struct random rng = {12};
    assert_true(n > 20);
    for (unsigned i = 0; i < n - 1; i++) {
        off_t in_frame = (off_t)(i % 2 == 0 ? random_below(&rng, 24) : random_below(&rng, 4120));
        try_flip(file, 32 + (off_t)i * 4120 + in_frame, (unsigned)random_below(&rng, 8));
    }
    assert_int_equal(n_found, n - 1);
    for (off_t at = 0; at < 32; at++) /* Each byte of the WAL header. */
        try_flip(file, at, (unsigned)random_below(&rng, 8));
    assert_int_equal(n_found, n - 1 + 32);
    for (off_t at = 0; at < 16; at++) /* The last frame's header, up to its checksum. */
        try_flip(file, 32 + (off_t)(n - 1) * 4120 + at, (unsigned)random_below(&rng, 7));
    assert_int_equal(n_found, n - 1 + 32 + 16);
}

static void overwrite(unsigned file, off_t at, size_t size, uint8_t with)
{
    char path[1024];
    uint8_t bytes[4120];
    memset(bytes, with, sizeof bytes);
    path_of(file, path, sizeof path);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0 && pwrite(fd, bytes, size, at) == (ssize_t)size);
    (void)close(fd);
}

/* A lost sector in the last frame looks like a crash, so the store opens without the last
 * operation. In any other frame it is corruption. */
TEST(test_lost_sector_is_tolerated_only_in_the_last_frame, setup_crashed, teardown)
{
    unsigned file = current_wal(), n = frames_used(file);
    for (unsigned i = 0; i < n; i++) {
        copy_tree(rig.directory, damaged);
        overwrite(file, 32 + (off_t)i * 4120 + 24 + 3584, 512, 0xa5);
        bool opened = judge(names[file], "a lost sector", i == n - 1);
        assert_int_equal(opened, i == n - 1);
    }
}

TEST(test_torn_last_frame_is_tolerated, setup_crashed, teardown)
{
    unsigned file = current_wal(), n = frames_used(file);
    for (size_t keep = 0; keep < 4120; keep += 103) {
        copy_tree(rig.directory, damaged);
        overwrite(file, 32 + (off_t)(n - 1) * 4120 + (off_t)keep, 4120 - keep, 0);
        assert_true(judge(names[file], "a torn tail", true));
    }
}

static void check_truncations(void)
{
    for (unsigned i = 0; i < n_files; i++) {
        const off_t lengths[] = {0, 1, 100, sizes[i] / 2, sizes[i] - 4096, sizes[i] - 1};
        for (unsigned k = 0; k < sizeof lengths / sizeof *lengths; k++) {
            char path[1024];
            if (lengths[k] < 0 || lengths[k] >= sizes[i])
                continue;
            copy_tree(rig.directory, damaged);
            path_of(i, path, sizeof path);
            assert_int_equal(truncate(path, lengths[k]), 0);
            bool opened = judge(names[i], "truncated", false);
            /* The last page may be one that holds nothing. */
            if (k < 3 && strstr(names[i], "spare") == NULL && strstr(names[i], "journal") == NULL)
                assert_false(opened);
        }
    }
}

TEST(test_truncated_file_after_a_crash_is_detected, setup_crashed, teardown)
{
    check_truncations();
}

TEST(test_truncated_file_after_a_close_is_detected, setup_closed, teardown)
{
    check_truncations();
}

TEST(test_missing_file_is_detected, setup_crashed, teardown)
{
    for (unsigned i = 0; i < n_files; i++) {
        char path[1024];
        copy_tree(rig.directory, damaged);
        path_of(i, path, sizeof path);
        assert_int_equal(unlink(path), 0);
        bool opened = judge(names[i], "missing", false);
        if (strstr(names[i], "spare") == NULL && strstr(names[i], "journal") == NULL)
            assert_false(opened);
    }
    copy_tree(rig.directory, damaged);
    char path[1024];
    (void)snprintf(path, sizeof path, "%.600s/snapshot-30.db", damaged);
    assert_int_equal(unlink(path), 0);
    assert_false(judge("snapshot-30.db", "missing", false));
}

/* Change meta.db to valid but different values. SQLite cannot detect this, and random flips
 * rarely hit these few bytes. */
TEST(test_modified_metadata_is_detected, setup_closed, teardown)
{
    static const char *const changes[] = {
        "UPDATE identity SET cluster_id = cluster_id + 1",
        "UPDATE identity SET node_id = node_id + 1",
        "UPDATE identity SET base_term = base_term + 1",
        "UPDATE snapshot SET term = term + 1",
        "UPDATE snapshot SET conf = x'00'",
        "UPDATE checksum SET crc = crc + 1",
    };
    for (unsigned i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        char path[1024];
        sqlite3 *db = NULL;
        copy_tree(rig.directory, damaged);
        (void)snprintf(path, sizeof path, "%.600s/meta.db", damaged);
        assert_int_equal(sqlite3_open(path, &db), SQLITE_OK);
        assert_int_equal(sqlite3_exec(db, changes[i], NULL, NULL, NULL), SQLITE_OK);
        assert_int_equal(sqlite3_changes(db), 1);
        assert_int_equal(sqlite3_close(db), SQLITE_OK);
        assert_false(judge("meta.db", changes[i], false));
    }
}

/* Combine an old meta.db with newer log files. */
TEST(test_outdated_metadata_file_is_detected, setup_closed, teardown)
{
    struct model *m = models;
    copy_tree(rig.directory, damaged);
    char whole[sizeof rig.directory], from[1024], command[4096];
    (void)snprintf(from, sizeof from, "%s.meta", damaged);
    (void)snprintf(command, sizeof command, "cp %.600s/meta.db %s", damaged, from);
    assert_int_equal(system(command), 0);
    memcpy(whole, rig.directory, sizeof whole);
    memcpy(rig.directory, damaged, sizeof whole);
    assert_int_equal(rig_open(&rig, RIG_FILE_BYTES), 0);
    for (int i = 0; i < 40; i++) {
        struct op op = {.term = 8, .n_entries = 2, .entry_bytes = 9000};
        rig_write(&rig, m, &op);
        model_apply(m, &op);
        assert_true(rig_wait(&rig));
    }
    rig_close(&rig);
    (void)snprintf(command, sizeof command, "mv %s %.600s/meta.db", from, damaged);
    assert_int_equal(system(command), 0);
    assert_int_equal(rig_open(&rig, RIG_FILE_BYTES), -EBADMSG);
    memcpy(rig.directory, whole, sizeof whole);
}
