/* Tests the password file and the verification of a request's credentials. */

#include "raftstore/auth/passwords.h"
#include "raftstore/base/random.h"
#include "tests/unit/support/support.h"
#include "tests/unit/support/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define OLD "3b0a8f52c1d94e6f8b7a"
#define NEW "9c4d1e:702ab5f3e6d18" /* Only the first colon counts. */

/* Hashes of SECRET. */
#define SECRET      "correct horse.1"
#define BCRYPT_TAIL "abcdefghijklmnopqrstuuT84gG1V.BIuiTd421QU99xQ4Jio3K2."
#define BCRYPT      "$2y$04$" BCRYPT_TAIL
#define SHA256_TAIL "saltsalt$U/4MDwCGjgR/UwYM2x6/o9NmakUqojHB52U35pzGMy1"
#define SHA256      "$5$rounds=1000$" SHA256_TAIL
#define SHA512                                                                                     \
    "$6$saltsalt$M9ADhOOZd1.6PgWXMq6sDdQ0MNqU8FkXxme9YrWN72U2axsr5R97u."                           \
    "TniAvC1glNh3Gqg7sexw341pbCSuFmp1"

static int parse(const char *text, size_t size, struct passwords **ret, char **sentence)
{
    struct buf b = BUF_INIT;
    buf_add(&b, text, size);
    int rv = passwords_parse(&b, ret, sentence);
    passwords_forget(&b);
    return rv;
}

static struct passwords *parsed(const char *text)
{
    struct passwords *p = NULL;
    char *sentence = NULL;
    if (parse(text, strlen(text), &p, &sentence) < 0)
        fail_msg("%s", sentence);
    return p;
}

static bool matches(const struct passwords *p, const char *name, const char *password)
{
    return passwords_match(p, bytes_str(name), bytes_str(password));
}

TEST(test_only_listed_credentials_match)
{
    struct passwords *p = parsed("\xEF\xBB\xBF# a comment: with a colon\r\n\r\nfleet:" OLD
                                 "\r\nfleet:" NEW "\r\nci:" OLD "x");
    assert_true(matches(p, "fleet", OLD));
    assert_true(matches(p, "fleet", NEW));
    assert_true(matches(p, "ci", OLD "x"));
    assert_false(matches(p, "ci", OLD));
    assert_false(matches(p, "ci", ""));
    assert_false(matches(p, "", OLD));
    assert_false(matches(p, "fleet:3b0a8f52c1d9", OLD));
    assert_false(matches(p, "# a comment", " with a colon"));
    assert_false(matches(p, "flee", OLD));
    passwords_free(p);
    passwords_free(NULL);
}

TEST(test_whitespace_is_trimmed_and_punctuation_is_kept)
{
    struct passwords *p = parsed(" \t\n  # comment\n a:" OLD " \t\nb:$ecret$" OLD "\nc:{x}" OLD);
    assert_true(matches(p, "a", OLD));
    assert_true(matches(p, "b", "$ecret$" OLD));
    assert_true(matches(p, "c", "{x}" OLD));
    assert_false(passwords_may_verify(p, bytes_str(OLD)));
    passwords_free(p);
}

static bool verifies(struct passwords *p, const char *name, const char *password)
{
    struct password_attempt *a = password_attempt_new(p, bytes_str(name), bytes_str(password));
    password_attempt_verify(a);
    bool is_valid = passwords_remember(p, a);
    password_attempt_free(a);
    assert_int_equal(matches(p, name, password), is_valid);
    return is_valid;
}

TEST(test_bcrypt_and_sha_crypt_hashes_are_verified)
{
    static const char *const lines[][2] = {{"a", BCRYPT}, {"b", SHA256}, {"c", SHA512}};
    struct passwords *p = parsed("a:" BCRYPT "\nb:" SHA256 " \nc:" SHA512 "\nd:" OLD);
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        assert_false(matches(p, lines[i][0], SECRET));
        assert_false(verifies(p, lines[i][0], lines[i][1]));
        assert_true(verifies(p, lines[i][0], SECRET));
        assert_false(verifies(p, lines[i][0], SECRET "x"));
        assert_true(matches(p, lines[i][0], SECRET));
    }
    /* These names are verified against another user's hash, which SECRET matches. */
    assert_false(verifies(p, "d", SECRET));
    assert_false(verifies(p, "unknown", SECRET));
    assert_false(passwords_may_verify(p, bytes_of(SECRET "\0x", sizeof SECRET + 1)));

    struct passwords *next = parsed("c:" SHA512 "\nb:" BCRYPT "\n");
    passwords_inherit(next, p);
    assert_true(matches(next, "c", SECRET));
    assert_false(matches(next, "b", SECRET));
    assert_false(matches(next, "a", SECRET));
    passwords_free(next);
    passwords_free(p);
}

TEST(test_invalid_file_is_rejected_with_the_cause)
{
    static const struct {
        const char *text, *why;
    } cases[] = {
        {"fleet\n", "line 1: |NAME:PASSWORD"},
        {"\n:" OLD "\n", "line 2: |NAME:PASSWORD"},
        {"a:" OLD "\nb:short\n", "line 2: | 16 "},
        {"a:123456789012345\n", " 16 "},
        {"a: " OLD "\n", "spaces"},
        {"a:$apr1$salt$" OLD "\n", "line 1: |apr1|bcrypt"},
        {"a:$1$salt$" OLD "\n", "MD5"},
        {"a:{SHA}" OLD "=\n", "SHA-1"},
        {"a:$y$j9T$salt$" OLD "\n", "yescrypt"},
        {"a:$argon2id$v=19$" OLD "\n", "Argon2"},
        {"a:abJnggxhB/yWI\n", "DES"},
        {"a:$2x$04$" BCRYPT_TAIL "\n", "$2x$"},
        {"a:$2y$04$" OLD "\n", "invalid bcrypt"},
        {"a:" SHA512 ":19000:0:::\n", "invalid SHA-512"},
        {"a:$2y$15$" BCRYPT_TAIL "\n", "cost"},
        {"a:$5$rounds=1000001$" SHA256_TAIL "\n", "rounds"},
        {"a:!" SHA512 "\n", "locked"},
        {"a:\"" BCRYPT "\"\n", "quoted"},
        {"a:$$2y$$04$$" BCRYPT_TAIL "\n", "escaped"},
        {"a b:" OLD "\n", "spaces"},
        {"\xC3\xA4:" OLD "\n", "ASCII"},
        {"a:" OLD "\x01\n", "ASCII"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct passwords *p = NULL;
        char *sentence = NULL;
        assert_int_equal(parse(cases[i].text, strlen(cases[i].text), &p, &sentence), -EINVAL);
        assert_null(p);
        if (!has_keywords(sentence, cases[i].why) || strstr(sentence, OLD) != NULL)
            fail_msg("case %zu: %s", i, sentence);
        free(sentence);
    }
}

TEST(test_world_readable_file_is_rejected)
{
    char path[64];
    char *sentence = NULL;
    struct passwords *p = NULL;
    (void)snprintf(path, sizeof path, "/tmp/holdfast-passwords-%d", (int)getpid());
    assert_int_equal(passwords_load(path, false, &p, &sentence), -EINVAL);
    assert_string_equal(sentence, "No such file or directory");
    free(sentence);
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    assert_true(fputs("fleet:" OLD "\n", f) >= 0);
    assert_int_equal(fclose(f), 0);
    assert_int_equal(chmod(path, 0644), 0);
    assert_int_equal(passwords_load(path, false, &p, &sentence), -EINVAL);
    assert_non_null(strstr(sentence, "chmod o="));
    free(sentence);
    assert_int_equal(chmod(path, 0640), 0);
    assert_int_equal(passwords_load(path, false, &p, &sentence), 0);
    assert_true(matches(p, "fleet", OLD));
    passwords_free(p);
    assert_int_equal(unlink(path), 0);
}

TEST(test_empty_file_is_accepted_only_on_request)
{
    static const char *const texts[] = {"", "# nothing\n", "\xEF\xBB\xBF\r\n"};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        char path[] = "/tmp/holdfast-passwords-XXXXXX", *sentence = NULL;
        struct passwords *p = NULL;
        int fd = mkstemp(path);
        assert_int_equal(write(fd, texts[i], strlen(texts[i])), strlen(texts[i]));
        assert_int_equal(close(fd), 0);
        assert_int_equal(passwords_load(path, false, &p, &sentence), -EINVAL);
        assert_true(has_keywords(sentence, "NAME:PASSWORD"));
        assert_null(p);
        free(sentence);
        assert_int_equal(passwords_load(path, true, &p, &sentence), 0);
        assert_int_equal(passwords_count(p), 0);
        assert_false(matches(p, "", ""));
        passwords_free(p);
        assert_int_equal(unlink(path), 0);
    }
}

static void check_sent(const char *header, const char *name, const char *password)
{
    struct buf text = BUF_INIT;
    struct bytes n, p;
    bool sent = passwords_parse_basic(header, &text, &n, &p);
    assert_int_equal(sent, name != NULL);
    if (sent && name != NULL) {
        assert_true(bytes_equal(n, bytes_str(name)));
        assert_true(bytes_equal(p, bytes_str(password)));
    }
    passwords_forget(&text);
}

TEST(test_basic_authorization_header_is_parsed)
{
    check_sent("Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==", "Aladdin", "open sesame"); /* RFC 7617, 2. */
    check_sent("basic   YTpiOmM=  ", "a", "b:c");
    check_sent("Basic Og==", "", "");
    check_sent("Basic YQ==", NULL, NULL); /* No colon. */
    check_sent("Basic ", NULL, NULL);
    check_sent("Basic", NULL, NULL);
    check_sent("Basic *", NULL, NULL);
    check_sent("Bearer YTpi", NULL, NULL);
    check_sent("", NULL, NULL);
    check_sent(NULL, NULL, NULL);
}

/* Random files and headers must neither crash the parser nor yield valid credentials. */
TEST(test_random_input_never_authenticates)
{
    static const char signs[] = "ab:#\n\r \t\x80\xFF" OLD;
    struct random random = {7};
    for (unsigned i = 0; i < 20000; i++) {
        char text[100];
        struct passwords *p = NULL;
        char *sentence = NULL;
        size_t n = random_below(&random, sizeof text);
        for (size_t k = 0; k < n; k++)
            text[k] = signs[random_below(&random, sizeof signs)]; /* Also NUL. */
        if (parse(text, n, &p, &sentence) == 0)
            assert_false(matches(p, "a", "") || matches(p, "", OLD) || matches(p, "a", "b"));
        else
            assert_non_null(sentence);
        passwords_free(p);
        free(sentence);
        struct buf header = BUF_INIT, sent = BUF_INIT;
        struct bytes name, password;
        buf_printf(&header, "Basic %.*s", (int)n, text);
        buf_add(&header, "", 1);
        if (passwords_parse_basic((char *)header.data, &sent, &name, &password))
            assert_true(name.size + password.size + 1 == sent.size);
        passwords_forget(&sent);
        buf_deinit(&header);
    }
}
