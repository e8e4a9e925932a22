/* Tests logging to a blocked reader: no call blocks, and dropped lines are reported. */
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"
#include "tests/unit/support/support.h"
#include "tests/unit/support/test.h"

struct reader {
    int fd;     /* The read end of the log. */
    int before; /* The original standard error. */
};

/* Redirect standard error to `fd`.  Do not assert until end() has restored it. */
static struct reader begin(int fd, int reader)
{
    struct reader r = {reader, fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 3)};
    (void)fcntl(reader, F_SETFL, O_NONBLOCK);
    (void)dup2(fd, STDERR_FILENO);
    (void)close(fd);
    return r;
}

static void end(const struct reader *r)
{
    (void)dup2(r->before, STDERR_FILENO);
    (void)close(r->before);
    (void)close(r->fd);
}

/* Return all available output as a NUL-terminated string. */
static char *read_log(const struct reader *r)
{
    struct buf text = BUF_INIT;
    ssize_t n;
    while ((n = read(r->fd, buf_reserve(&text, 65536), 65536)) > 0)
        text.size += (size_t)n;
    buf_add(&text, "", 1);
    return (char *)text.data;
}

/* Return the sum of the n= fields, which count the dropped lines. */
static unsigned long reported_drops(const char *log)
{
    unsigned long sum = 0;
    for (const char *at = log; (at = strstr(at, " n=")) != NULL; at++)
        sum += strtoul(at + strlen(" n="), NULL, 10);
    return sum;
}

/* Log until lines are dropped, read all, and log once more. */
static void unread(int fd, int reader)
{
    struct reader r = begin(fd, reader);
    uint64_t before = log_dropped();
    unsigned n = 0;
    while (log_dropped() < before + 3 && n < 1000000)
        LOG_WARN("unread", "i=%u", n++);
    char *first = read_log(&r);
    LOG_WARN("read again", "%s", "");
    char *second = read_log(&r);
    end(&r);
    assert_uint_in_range(n, 100, 999999);
    assert_non_null(strstr(first, "msg=\"unread\" i=0"));
    /* A terminal frees buffer space asynchronously, so the first drops may be reported earlier. */
    assert_true(reported_drops(second) > 0);
    assert_int_equal(reported_drops(first) + reported_drops(second), 3);
    assert_non_null(strstr(second, "msg=\"read again\""));
    free(first);
    free(second);
}

TEST(full_pipe_does_not_block_logging)
{
    int fds[2];
    assert_int_equal(pipe(fds), 0);
    unread(fds[1], fds[0]);
}

TEST(full_socket_does_not_block_logging)
{
    int fds[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    unread(fds[1], fds[0]);
}

TEST(full_terminal_does_not_block_logging)
{
    int reader = posix_openpt(O_RDWR | O_NOCTTY);
    if (reader < 0 || grantpt(reader) < 0 || unlockpt(reader) < 0)
        SKIP("cannot open a pseudo-terminal");
    int fd = open(ptsname(reader), O_RDWR | O_NOCTTY);
    assert_true(fd >= 0);
    unread(fd, reader);
}

TEST(pipe_flags_are_unchanged_for_other_writers)
{
    int fds[2];
    assert_int_equal(pipe(fds), 0);
    struct reader r = begin(fds[1], fds[0]);
    LOG_WARN("a line", "%s", "");
    int flags = fcntl(STDERR_FILENO, F_GETFL);
    end(&r);
    assert_int_equal(flags & O_NONBLOCK, 0);
}

#define THREADS 4

static void *log_long_lines(void *arg)
{
    char *word = xmalloc(6000); /* Above PIPE_BUF, so a write can be partial. */
    memset(word, *(const char *)arg, 5999);
    word[5999] = '\0';
    for (unsigned i = 0; i < 50; i++)
        LOG_WARN("long", "word=%s", word);
    free(word);
    return NULL;
}

/* A truncated line still ends with a newline, and no line starts inside another. */
TEST(long_lines_of_threads_do_not_mix)
{
    int fds[2];
    pthread_t threads[THREADS];
    unsigned n_lines = 0, n_wrong = 0;
    assert_int_equal(pipe(fds), 0);
    struct reader r = begin(fds[1], fds[0]);
    for (unsigned i = 0; i < THREADS; i++)
        (void)pthread_create(&threads[i], NULL, log_long_lines, &"abcd"[i]);
    for (unsigned i = 0; i < THREADS; i++)
        (void)pthread_join(threads[i], NULL);
    char *first = read_log(&r);
    LOG_WARN("last", "%s", "");
    char *second = read_log(&r), *rest = first, *line;
    end(&r);
    while ((line = strsep(&rest, "\n")) != NULL && line[0] != '\0') {
        const char *word = strstr(line, "word=");
        n_lines++;
        n_wrong += strncmp(line, "ts=", 3) != 0 ||
                   (word != NULL && word[5 + strspn(word + 5, (char[]){word[5], '\0'})] != '\0');
    }
    assert_true(n_lines >= 10);
    assert_int_equal(n_wrong, 0);
    assert_non_null(strstr(second, "\nts="));
    assert_non_null(strstr(second, "msg=\"last\""));
    free(first);
    free(second);
}

TEST(messages_caused_by_unauthenticated_clients_are_limited)
{
    int fds[2];
    assert_int_equal(pipe(fds), 0);
    struct reader r = begin(fds[1], fds[0]);
    struct log_limit limit = {0};
    for (unsigned i = 0; i < 100; i++)
        log_line_limited(&limit, LOG_LEVEL_WARN, "stranger", "i=%u", i);
    uint64_t left_out = limit.n_left_out;
    limit.last_mono_ns -= 1000000000;
    log_line_limited(&limit, LOG_LEVEL_WARN, "stranger", "%s", "");
    char *text = read_log(&r), expected[40];
    end(&r);
    assert_uint_in_range(left_out, 90, 99); /* Fewer than 99 if the machine stalls for a second. */
    (void)snprintf(expected, sizeof expected, " left_out=%u\n", (unsigned)left_out);
    assert_non_null(strstr(text, expected));
    free(text);
}

TEST(truncated_values_are_marked)
{
    char text[1026], want[1032];
    memset(text, 'x', sizeof text);
    (void)snprintf(want, sizeof want, "\"%.1024s\"", text);
    assert_string_equal(log_quote(bytes_of(text, 1024)), want);
    (void)snprintf(want, sizeof want, "\"%.1024s...\"", text);
    assert_string_equal(log_quote(bytes_of(text, 1025)), want);
    memset(text, '\n', sizeof text);
    const char *got = log_quote(bytes_of(text, sizeof text));
    assert_int_equal(strlen(got), 1 + 1024 + 3 + 1);
    assert_string_equal(got + strlen(got) - 8, "\\x0a...\"");
    assert_string_equal(log_quote(bytes_str("a\"b\\")), "\"a\\x22b\\x5c\"");
    assert_string_equal(log_quote(bytes_str("sch\xc3\xb6n \xff")), "\"sch\xc3\xb6n \\xff\"");
    /* A terminal would interpret the first value (a one-character CSI) and display the second
     * misleadingly. */
    assert_string_equal(log_quote(bytes_str("\xc2\x9b")), "\"\\xc2\\x9b\"");
    assert_string_equal(log_quote(bytes_str("\xe2\x80\xae")), "\"\\xe2\\x80\\xae\"");
}
