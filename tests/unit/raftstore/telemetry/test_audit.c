/* Tests the audit log: escaping of untrusted text, the bounded queue and its drop reports,
 * rotation, and recovery of the last position. */
#include "raftstore/telemetry/audit.h"
#include "tests/unit/support/test.h"

#include <stdio.h>
#include <stdlib.h>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

static char directory[64];
static char file[128];

/* The disk that the audit log sees, in place of the host's. */
static _Atomic uint64_t disk_mib, free_mib;

int fstatvfs(int fd, struct statvfs *ret)
{
    (void)fd;
    *ret = (struct statvfs){.f_frsize = 1 << 20, .f_blocks = disk_mib, .f_bavail = free_mib};
    return 0;
}

static int setup(void **state)
{
    (void)state;
    disk_mib = free_mib = 1000;
    (void)snprintf(directory, sizeof directory, "/tmp/test-audit-XXXXXX");
    if (mkdtemp(directory) == NULL)
        return -1;
    (void)snprintf(file, sizeof file, "%s/audit.log", directory);
    return 0;
}

static int teardown(void **state)
{
    char old[140];
    (void)state;
    (void)snprintf(old, sizeof old, "%s.1", file);
    (void)unlink(file);
    (void)unlink(old);
    return rmdir(directory);
}

int __real_pthread_cond_timedwait(pthread_cond_t *cond,
                                  pthread_mutex_t *mutex,
                                  const struct timespec *end);
int __wrap_pthread_cond_timedwait(pthread_cond_t *cond,
                                  pthread_mutex_t *mutex,
                                  const struct timespec *end);

/* audit_close() abandons the writer thread after two seconds, which a slow machine can exceed.  The
 * tests read the file after closing it, so the main thread waits without a timeout. */
int __wrap_pthread_cond_timedwait(pthread_cond_t *cond,
                                  pthread_mutex_t *mutex,
                                  const struct timespec *end)
{
    if (gettid() == getpid())
        return pthread_cond_wait(cond, mutex);
    return __real_pthread_cond_timedwait(cond, mutex, end);
}

static struct audit *open_it(struct audit_position *ret_last)
{
    struct audit *a;
    struct audit_position last;
    char *sentence = NULL;
    assert_int_equal(audit_open(file, 0, &a, ret_last != NULL ? ret_last : &last, &sentence), 0);
    return a;
}

static char *content(const char *name)
{
    static char text[1 << 20];
    int fd = open(name, O_RDONLY);
    assert_true(fd >= 0);
    ssize_t n = read(fd, text, sizeof text - 1);
    assert_true(n >= 0);
    text[n] = '\0';
    (void)close(fd);
    return text;
}

/* Return the part of the line after the timestamp. */
static const char *behind_ts(const char *line)
{
    assert_memory_equal(line, "ts=20", 5);
    assert_int_equal(line[3 + 23], 'Z');
    return line + 3 + 24 + 1;
}

TEST(test_untrusted_text_is_quoted, setup, teardown)
{
    static const struct {
        struct bytes value;
        const char *wanted;
    } table[] = {
        {{"jobs/nightly", 12}, "path=jobs/nightly"},
        {{"a b", 3}, "path=\"a b\""},
        {{"a\nts=1 event=grant", 18}, "path=\"a\\x0ats=1 event=grant\""},
        {{"a\r\x1b[2J\x7f", 7}, "path=\"a\\x0d\\x1b[2J\\x7f\""},
        {{"\" event=break owner=\"root", 25}, "path=\"\\\" event=break owner=\\\"root\""},
        {{"\\", 1}, "path=\"\\\\\""},
        {{"a=b", 3}, "path=\"a=b\""},
        {{"\xff\xfe\0x", 4}, "path=\"\\xff\\xfe\\x00x\""},
        {{"\xc2\x9b"
          "31m",
          5},
         "path=\"\\xc2\\x9b31m\""}, /* C1 terminal control. */
        {{"sch\xc3\xb6n", 6}, "path=\"sch\xc3\xb6n\""},
        {{"\xe2\x80\xa8", 3}, "path=\"\xe2\x80\xa8\""},
        {{"a\xe2\x80\xaetxt.b", 9}, "path=\"a\\xe2\\x80\\xaetxt.b\""}, /* Bidirectional override. */
        {{"\xe2\x81\xa9\xd8\x9c", 5}, "path=\"\\xe2\\x81\\xa9\\xd8\\x9c\""},
        {{"", 0}, ""},
    };
    struct audit *a = open_it(NULL);
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        struct buf *line = audit_begin(a, "grant");
        audit_bytes(line, "path", table[i].value);
        audit_u64(line, "none", 0);
        audit_u64(line, "token", UINT64_MAX);
        audit_end(a);
    }
    audit_close(a);
    char *text = content(file), *save;
    size_t i = 0;
    for (char *line = strtok_r(text, "\n", &save); line != NULL;
         line = strtok_r(NULL, "\n", &save), i++) {
        char wanted[200];
        (void)snprintf(wanted, sizeof wanted, "event=grant%s%s token=18446744073709551615",
                       table[i].wanted[0] != '\0' ? " " : "", table[i].wanted);
        assert_string_equal(behind_ts(line), wanted);
    }
    assert_int_equal(i, sizeof table / sizeof table[0]);
}

static void grant(struct audit *a, const char *path, uint64_t index, uint64_t n)
{
    struct buf *line = audit_begin(a, "grant");
    audit_text(line, "path", path);
    if (index != 0) {
        field_u64(line, "index", index);
        field_u64(line, "n", n);
        field_u64(line, "term", 3);
    }
    audit_end(a);
}

TEST(test_last_position_is_recovered_on_open, setup, teardown)
{
    struct audit_position last = {1, 1, 1};
    struct audit *a = open_it(&last);
    assert_int_equal(last.index, 0);
    grant(a, "a", 7, 0);
    grant(a, "b", 7, 1);
    grant(a, "forged index=99 n=9 term=9", 0, 0);
    grant(a, "forged\" index=99 n=9 term=9", 0, 0);
    grant(a, "forged\\\" index=99 n=9 term=9", 0, 0);
    audit_close(a);
    a = open_it(&last);
    assert_int_equal(last.index, 7);
    assert_int_equal(last.n, 1);
    assert_int_equal(last.term, 3);
    audit_close(a);
    /* A line truncated by a crash is ignored, and the next record starts a new line. */
    int fd = open(file, O_WRONLY | O_APPEND);
    assert_int_equal(write(fd, "ts=x event=grant index=8 n=0", 28), 28);
    (void)close(fd);
    a = open_it(&last);
    assert_int_equal(last.index, 7);
    grant(a, "c", 9, 0);
    audit_close(a);
    assert_non_null(strstr(content(file), "event=grant index=8 n=0\nts=2"));
    a = open_it(&last);
    assert_int_equal(last.index, 9);
    /* The last position is found even if many lines without a position follow it. */
    for (unsigned i = 0; i < 500; i++)
        grant(a, "d", 0, 0);
    audit_close(a);
    a = open_it(&last);
    assert_int_equal(last.index, 9);
    audit_close(a);
}

TEST(test_reopen_after_rotation_writes_to_a_new_file, setup, teardown)
{
    char old[140];
    struct audit *a = open_it(NULL);
    (void)snprintf(old, sizeof old, "%s.1", file);
    grant(a, "before", 0, 0);
    while (audit_counts(a).lines < 1)
        (void)poll(NULL, 0, 1);
    assert_int_equal(rename(file, old), 0);
    audit_reopen(a);
    grant(a, "behind", 0, 0);
    audit_close(a);
    assert_non_null(strstr(content(old), "path=before\n"));
    assert_null(strstr(content(old), "behind"));
    assert_non_null(strstr(content(file), "path=behind\n"));
}

/* Logging does not block on a stalled reader, and the log reports the number of dropped lines. */
TEST(test_blocked_reader_causes_reported_drops, setup, teardown)
{
    struct audit *a;
    struct audit_position last;
    char *sentence = NULL;
    assert_int_equal(mkfifo(file, 0600), 0);
    /* The FIFO has no reader. */
    assert_int_equal(audit_open(file, 0, &a, &last, &sentence), -ENXIO);
    assert_non_null(strstr(sentence, "audit.log"));
    free(sentence);
    int fd = open(file, O_RDONLY | O_NONBLOCK);
    assert_true(fd >= 0);
    assert_int_equal(audit_open(file, 2000, &a, &last, &sentence), 0);
    const uint64_t n = 20000;
    for (uint64_t i = 0; i < n; i++) /* 60 bytes each: far more than a pipe holds. */
        grant(a, "jobs/nightly", 0, 0);
    uint64_t dropped = audit_counts(a).dropped;
    assert_true(dropped > 0);
    uint64_t seen = 0, told = 0;
    struct buf all = BUF_INIT;
    while (seen + told < n) {
        char text[4096];
        struct pollfd p = {fd, POLLIN, 0};
        assert_int_equal(poll(&p, 1, 60000), 1);
        ssize_t r = read(fd, text, sizeof text);
        assert_true(r > 0);
        buf_add(&all, text, (size_t)r);
        uint8_t *end;
        while ((end = memchr(all.data, '\n', all.size)) != NULL) {
            *end = '\0';
            const char *what = behind_ts((const char *)all.data);
            if (strncmp(what, "event=dropped dropped=", 22) == 0)
                told += strtoull(what + 22, NULL, 10);
            else
                assert_string_equal(what, "event=grant path=jobs/nightly");
            seen += what[6] == 'g';
            buf_consume(&all, (size_t)(end - all.data) + 1);
        }
    }
    assert_int_equal(seen + told, n);
    assert_int_equal(told, dropped);
    while (audit_counts(a).lines < seen) /* The counter is updated after the write. */
        (void)poll(NULL, 0, 1);
    struct audit_counts counts = audit_counts(a);
    assert_int_equal(counts.lines, seen);
    assert_int_equal(counts.dropped, told);
    audit_close(a);
    buf_deinit(&all);
    (void)close(fd);
}

TEST(test_full_disk_causes_reported_drops)
{
    struct audit *a;
    struct audit_position last;
    char *sentence = NULL;
    assert_int_equal(audit_open("/dev/full", 0, &a, &last, &sentence), 0);
    grant(a, "a", 0, 0);
    grant(a, "b", 0, 0);
    while (audit_counts(a).dropped < 2)
        (void)poll(NULL, 0, 1);
    assert_int_equal(audit_counts(a).lines, 0);
    audit_close(a);
}

TEST(test_lines_are_dropped_before_they_use_the_reserve, setup, teardown)
{
    static const struct {
        uint64_t disk_mib, reserve_mib;
    } disks[] = {{40, 32}, {2048, 512}, {10240, 1280}, {1000000, 2048}};
    for (size_t i = 0; i < sizeof disks / sizeof disks[0]; i++) {
        (void)unlink(file);
        struct audit *a = open_it(NULL);
        disk_mib = disks[i].disk_mib;
        free_mib = disks[i].reserve_mib;
        grant(a, "early", 0, 0);
        while (audit_counts(a).dropped + audit_counts(a).lines == 0)
            (void)poll(NULL, 0, 1);
        assert_string_equal(content(file), "");
        free_mib++;
        grant(a, "late", 0, 0);
        audit_close(a);
        assert_non_null(strstr(content(file), "path=late"));
        assert_non_null(strstr(content(file), "event=dropped dropped=1\n"));
    }
}

static int set_time_zone(void **state)
{
    (void)state;
    (void)setenv("TZ", "UTC", 1);
    return 0;
}

TEST_GROUP_FIXTURES(set_time_zone, NULL);
