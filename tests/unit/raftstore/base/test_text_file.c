/* Tests raftstore/base/text_file.c with the encodings and line endings of common editors. */

#include "raftstore/base/bytes.h"
#include "raftstore/base/text_file.h"
#include "tests/unit/support/test.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define SAVED(text) {text, sizeof(text) - 1}

TEST(test_text_is_normalized_or_its_encoding_is_rejected)
{
    static const struct {
        struct bytes saved;
        const char *clean; /* NULL if the text is rejected with `why`. */
        const char *why;
    } cases[] = {
        {SAVED("a\nb\n"), "a\nb\n", NULL},
        {SAVED(""), "", NULL},
        {SAVED("a\nb"), "a\nb", NULL},
        {SAVED("\xef\xbb\xbf"
               "a\r\nb\r\n"),
         "a\nb\n", NULL}, /* Notepad. */
        {SAVED("\xef\xbb\xbf"), "", NULL},
        {SAVED("a\rb\r"), "a\nb\n", NULL}, /* Old Macs. */
        {SAVED("\r\n\r\na\r"), "\n\na\n", NULL},
        {SAVED("k\xf6nnen\n"), "k\xf6nnen\n", NULL}, /* Latin-1 is passed through. */
        {SAVED("\xff\xfe"
               "a\0\n\0"),
         NULL, "UTF-16"},
        {SAVED("\xfe\xff\0a\0\n"), NULL, "UTF-16"},
        {SAVED("a\0\n\0"), NULL, "UTF-16"},
        {SAVED("\0a\0\n"), NULL, "UTF-16"},
        {SAVED("abc\0d"), NULL, "NUL"},
        {SAVED("\0\0\0\0"), NULL, "NUL"}, /* After a power cut. */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf text = BUF_INIT;
        buf_add(&text, cases[i].saved.data, cases[i].saved.size);
        const char *why = text_file_clean(&text);
        if (cases[i].clean != NULL) {
            assert_null(why);
            assert_true(bytes_equal(buf_bytes(&text), bytes_str(cases[i].clean)));
        } else if (why == NULL || strstr(why, cases[i].why) == NULL) {
            fail_msg("case %zu: %s", i, why != NULL ? why : "taken");
        }
        buf_deinit(&text);
    }
}

TEST(test_read_appends_and_enforces_the_size_limit)
{
    char path[] = "/tmp/holdfast-text-XXXXXX";
    struct buf text = BUF_INIT;
    int fd = mkstemp(path);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, "12345", 5), 5);
    assert_int_equal(text_file_read(path, 4, &text), -EFBIG);
    assert_int_equal(text.size, 0);
    assert_int_equal(text_file_read(path, 5, &text), 0);
    assert_int_equal(text_file_read(path, 5, &text), 0); /* Appended. */
    assert_true(bytes_equal(buf_bytes(&text), bytes_str("1234512345")));
    assert_int_equal(text_file_read("/", 5, &text), -EISDIR);
    assert_int_equal(text_file_read("/nonexistent", 5, &text), -ENOENT);
    buf_deinit(&text);
    close(fd);
    unlink(path);
}

/* A shell's <(command), read for the second time. */
TEST(test_pipe_without_writer_reads_as_empty)
{
    char path[] = "/tmp/holdfast-text-XXXXXX";
    struct buf text = BUF_INIT;
    assert_non_null(mkdtemp(path));
    char *pipe = xasprintf("%s/pipe", path);
    assert_int_equal(mkfifo(pipe, 0600), 0);
    assert_int_equal(text_file_read(pipe, 5, &text), 0);
    assert_int_equal(text.size, 0);
    unlink(pipe);
    rmdir(path);
    free(pipe);
    buf_deinit(&text);
}
