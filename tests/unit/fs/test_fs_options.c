/* Unit tests of fs/host/config/options.c and fs/state/inode/path.c. */

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "fs/host/config/mount_helper.h"
#include "fs/host/config/options_internal.h"
#include "fs/state/inode/path.h"
#include "tests/unit/support/test.h"

/* Split a command line at spaces.  Return: the number of arguments. */
static int split(char *line, char *words[32])
{
    char *rest = NULL;
    int n = 1;
    words[0] = "mount.holdfast";
    for (char *w = strtok_r(line, " ", &rest); w != NULL; w = strtok_r(NULL, " ", &rest))
        words[n++] = w;
    words[n] = NULL;
    return n;
}

static int parse(const char *line, bool is_root, struct options *o, char **sentence)
{
    char *copy = strdup(line), *words[32];
    int n = split(copy, words);
    *sentence = NULL;
    int r = options_parse(n, words, is_root, false, NULL, o, sentence);
    free(copy);
    return r;
}

TEST(test_omitted_options_get_their_defaults)
{
    struct options o;
    char *sentence;
    assert_int_equal(parse("local /locks", true, &o, &sentence), 0);
    assert_string_equal(o.source, "local");
    assert_string_equal(o.dir, "/locks");
    assert_true(o.is_local && o.allow_other && !o.foreground && !o.keep);
    assert_true(o.ttl_ms == 30000 && o.session_ttl_ms == 45000 && o.timeout_ms == 10000);
    assert_true(o.lost_signal == SIGTERM && o.grace_ms == 5000 && o.lost_only_renewed);
    assert_true(o.kept_ttl_ms == 60000 && o.protects_by_default);
    options_deinit(&o);
    assert_int_equal(parse("a:1,b:2 x", false, &o, &sentence), 0);
    assert_true(!o.is_local && !o.allow_other);
    options_deinit(&o);
}

TEST(test_protect_sets_only_defaults)
{
    static const char *const overridden[] = {
        "local /m -o protect,lost=HUP,grace=1s,lost_scope=all,session_ttl=10s,ttl=30s",
        "local /m -o lost=HUP,grace=1s,lost_scope=all,session_ttl=10s,ttl=30s,files -o protect",
    };
    struct options o;
    char *message;
    assert_int_equal(parse("local /m -o protect", true, &o, &message), 0);
    assert_true(o.lost_signal == SIGTERM && o.grace_ms == 5000 && o.lost_only_renewed);
    assert_true(o.session_ttl_ms == 45000 && o.session_pace_ms == 10000);
    assert_true(o.ttl_ms == 30000 && o.kept_ttl_ms == 60000);
    options_deinit(&o);
    assert_int_equal(parse("local /m -o protect,files", true, &o, &message), 0);
    assert_int_equal(o.ttl_ms, 60000);
    options_deinit(&o);
    for (size_t i = 0; i < sizeof overridden / sizeof overridden[0]; i++) {
        assert_int_equal(parse(overridden[i], true, &o, &message), 0);
        assert_true(o.lost_signal == SIGHUP && o.grace_ms == 1000 && !o.lost_only_renewed);
        assert_true(o.session_ttl_ms == 10000 && o.ttl_ms == 30000 && o.kept_ttl_ms == 0);
        options_deinit(&o);
    }
}

TEST(test_the_later_of_protect_and_noprotect_applies)
{
    struct options o;
    char *message;
    assert_int_equal(parse("local /m -o protect,autorenew -o noprotect", true, &o, &message), 0);
    assert_true(o.is_unprotected && o.lost_signal == 0 && o.grace_ms == 0 &&
                !o.protects_by_default);
    assert_true(o.session_ttl_ms == 10000 && o.ttl_ms == 30000 && o.kept_ttl_ms == 0);
    assert_true(o.n_settings == 2 && strcmp(o.settings[1].name, "noprotect") == 0);
    options_deinit(&o);
    assert_int_equal(parse("local /m -o noprotect,lost=HUP,protect", true, &o, &message), 0);
    assert_true(!o.is_unprotected && o.lost_signal == SIGHUP && o.lost_only_renewed);
    options_deinit(&o);
}

TEST(test_arguments_from_mount_are_parsed)
{
    struct options o;
    char *sentence;
    assert_int_equal(parse("a:1 /m -v -n -o "
                           "rw,nosuid,nodev,_netdev,nofail,x-systemd.automount,ttl=5s,autorenew,ro",
                           true, &o, &sentence),
                     0);
    assert_true(o.ttl_ms == 5000 && o.keep);
    assert_true(o.log_level == LOG_LEVEL_DEBUG);
    assert_true(o.fuse.size == 2 && memcmp(o.fuse.data, "ro", 2) == 0);
    options_deinit(&o);
    assert_int_equal(
        parse(
            "-f -ottl=1500ms,timeout=2,session_ttl=1m,dircache=0,dirwatch -o release=sync,host=h1 "
            "local m -o data=/d,noallow_other,log=/l,log_level=warn -t fuse.holdfast",
            true, &o, &sentence),
        0);
    assert_true(o.foreground && !o.allow_other);
    assert_true(o.ttl_ms == 1500 && o.timeout_ms == 2000 && o.session_ttl_ms == 60000);
    assert_true(o.dirwatch && o.dircache_ms == 0 && o.log_level == LOG_LEVEL_WARN);
    assert_string_equal(o.host, "h1");
    assert_string_equal(o.data, "/d");
    assert_string_equal(o.log, "/l");
    options_deinit(&o);
    /* A Windows line ending is ignored. */
    assert_int_equal(parse("a:1 /m -o ttl=5s,host=h1\r", true, &o, &sentence), 0);
    assert_string_equal(o.host, "h1");
    options_deinit(&o);
    assert_int_equal(parse("local /m -s -o unheard_of,other=1", true, &o, &sentence), 0);
    options_deinit(&o);
    assert_int_equal(parse("local /m -o lost=SIGTERM", true, &o, &sentence), 0);
    assert_true(o.lost_signal == SIGTERM && o.grace_ms == 5000 && !o.lost_only_renewed);
    options_deinit(&o);
    assert_int_equal(parse("local /m -o grace=5s,lost=TERM", true, &o, &sentence), 0);
    assert_int_equal(o.grace_ms, 5000);
    options_deinit(&o);
    assert_int_equal(parse("local /m -o lost=USR1,lost=HUP", true, &o, &sentence), 0);
    assert_true(o.lost_signal == SIGHUP && !o.protects_by_default);
    options_deinit(&o);
    assert_int_equal(parse("--help", true, &o, &sentence), 0);
    assert_true(o.help);
    options_deinit(&o);
}

TEST(test_alternative_argument_forms_are_parsed)
{
    struct options o;
    char *sentence;
    assert_int_equal(
        parse("-o ro,noexec -o sync,http_insecure --foreground -- -odd /m", true, &o, &sentence),
        0);
    assert_string_equal(o.source, "-odd");
    assert_true(o.foreground && o.http_insecure);
    assert_true(o.fuse.size == 14 && memcmp(o.fuse.data, "ro,noexec,sync", 14) == 0);
    options_deinit(&o);
    assert_int_equal(parse("-V", true, &o, &sentence), 0);
    assert_true(o.version);
    options_deinit(&o);
    assert_true(parse("local /m -o tls=/etc/holdfast", true, &o, &sentence) < 0);
    assert_non_null(strstr(sentence, "tls="));
    free(sentence);
}

TEST(test_invalid_options_are_rejected)
{
    static const struct {
        const char *line;
        const char *names; /* Keywords expected in the error message. */
    } rows[] = {
        {"", "SOURCE"},
        {"local", "DIR"},
        {"local /m extra", "extra"},
        {"local /m -o unheard_of", "unheard_of"},
        {"local /m -o other=1", "other"},
        {"local /m -o keep", "use 'autorenew'"},
        {"local /m -s -o keep", "use 'autorenew'"},
        {"local /m -o ttl=", "ttl"},
        {"local /m -o ttl=fast", "fast"},
        {"local /m -o ttl=9ms", "9ms"},
        {"local /m -o ttl=31d", "31d"},
        {"local /m -o session_ttl=99ms", "session_ttl"},
        {"local /m -o timeout=0", "timeout"},
        {"local /m -o release=later", "release"},
        {"local /m -o log_level=loud", "log_level"},
        {"local /m -o lost=", "lost"},
        {"local /m -o lost=NOSUCH", "lost"},
        {"local /m -o noprotect,grace=5s", "noprotect"},
        {"local /m -o lost=TERM,noprotect", "noprotect"},
        {"local /m -o protect,lost_scope=all,noprotect", "noprotect"},
        {"local /m -s -o release=async", "release=sync"},
        {"local /m -s -o lost=freeze", "lost=TERM"},
        {"local /m -s -o grace=0", "noprotect"},
        {"local /m -o lost=TERM,grace=0ms", "grace=5s"},
        {"local /m -o lost=TERM,lost_scope=kept", "renewed"},
        {"local /m -o lost=TERM,grace=25h", "grace"},
        {"local /m -o host=a/b", "host"},
        {"local /m -o host=:", "host"},
        {"local /m -o take_over", "-f"},
        {"local /m -o data=", "data"},
        {"local /m -o otlp=", "otlp"},
        {"local /m -o otlp=http://localhost:4318,trace_ratio=2", "trace_ratio"},
        {"local /m -o trace_ratio=0.5", "otlp"},
        {"a:1 /m -o data=/d", "data"},
        {"local /m -o", "-o"},
        {"local /m -x", "-x"},
        {"local /m -N 3", "-N"},
        {"local /m --loud", "--loud"},
        {"local /m -t ext4", "-t"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct options o;
        char *sentence;
        assert_int_equal(parse(rows[i].line, true, &o, &sentence), -EINVAL);
        assert_non_null(sentence);
        print_message("%s: %s\n", rows[i].line, sentence);
        assert_non_null(strstr(sentence, rows[i].names));
        free(sentence);
    }
}

static void assert_data(char *path, const char *expected)
{
    if (expected == NULL)
        assert_null(path);
    else
        assert_string_equal(path, expected);
    free(path);
}

TEST(test_default_data_directory_depends_on_user_and_environment)
{
    assert_data(options_data_default(true, "/x", "/home/u"), "/var/lib/holdfast/local");
    assert_data(options_data_default(false, "/x", "/home/u"), "/x/holdfast");
    assert_data(options_data_default(false, "x", "/home/u"), "/home/u/.local/state/holdfast");
    assert_data(options_data_default(false, NULL, "/home/u"), "/home/u/.local/state/holdfast");
    assert_data(options_data_default(false, NULL, NULL), NULL);
}

static void assert_join(const char *parent, const char *name, int result, const char *expected)
{
    char *path = NULL;
    assert_int_equal(path_join(parent, name, &path), result);
    if (result == 0) {
        assert_string_equal(path, expected);
        assert_string_equal(path_name(path), name);
    }
    free(path);
}

TEST(test_joined_paths_are_validated)
{
    const char *deep = "1/1/1/1/1/1/1/1/1/1/1/1/1/1/1"; /* 15 components. */
    char name[257], long_path[1024];
    assert_join("", "a", 0, "a");
    assert_join("a", "b", 0, "a/b");
    assert_join("a", ".x", 0, "a/.x");
    assert_join("a", "", -EINVAL, NULL);
    assert_join("a", ".", -EINVAL, NULL);
    assert_join("a", "..", -EINVAL, NULL);
    assert_join("a", "b/c", -EINVAL, NULL);
    assert_join("", ".holdfast", -EPERM, NULL);
    assert_join("a", ".holdfast", -EPERM, NULL);
    memset(name, 'n', 256);
    name[256] = '\0';
    assert_join("", name, -ENAMETOOLONG, NULL);
    assert_join("", name + 1, 0, name + 1);
    assert_join(deep, "x", 0, "1/1/1/1/1/1/1/1/1/1/1/1/1/1/1/x");
    assert_join("1/1/1/1/1/1/1/1/1/1/1/1/1/1/1/1", "x", -ENAMETOOLONG, NULL);
    memset(long_path, 'p', sizeof long_path);
    for (size_t i = 255; i < sizeof long_path; i += 256)
        long_path[i] = '/';
    long_path[1021] = '\0';
    char *path = NULL;
    assert_int_equal(path_join(long_path, "x", &path), 0);
    assert_true(strlen(path) == 1023);
    free(path);
    assert_join(long_path, "xy", -ENAMETOOLONG, NULL);
}

TEST(test_rate_option_is_parsed)
{
    static const char *const bad[] = {"rate=", "rate=0", "rate=x", "rate=5/d", "rate=5:0"};
    struct options o;
    char *sentence;
    assert_int_equal(parse("local /locks", true, &o, &sentence), 0);
    assert_true(o.rate.number == 0);
    options_deinit(&o);
    assert_int_equal(parse("local /locks -o rate=600/m:50,ttl=1s", true, &o, &sentence), 0);
    assert_true(o.rate.number == 600 && o.rate.burst == 50 && o.ttl_ms == 1000);
    options_deinit(&o);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        char line[64] = "local /locks -o ";
        strncat(line, bad[i], 32);
        assert_int_equal(parse(line, true, &o, &sentence), -EINVAL);
        assert_non_null(strstr(sentence, "rate="));
        free(sentence);
    }
}

TEST(test_invocation_by_mount_is_detected)
{
    static const struct {
        const char *line;
        bool loose, strict; /* Detected as an invocation by mount(8). */
    } cases[] = {
        {"a:1 /m -o rw", true, true},
        {"a:1 /m -s -f -n -v -o ro,ttl=1s -t fuse.holdfast -N /proc/1/fd/3", true, true},
        {"a:1 /m -f -o noexec", true, false},
        {"a:1 /m -f", true, false},
        {"a:1 /m -v -f -o rw", false, false},
        {"a:1 /m -o rw -f", false, false},
        {"-f a:1 /m", false, false},
        {"a:1 m -f -o rw", false, false},
        {"a:1 /m --foreground", false, false},
        {"a:1", false, false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *copy = strdup(cases[i].line), *words[32];
        int n = split(copy, words);
        assert_int_equal(mount_helper_args_match(n, words, false), cases[i].loose);
        assert_int_equal(mount_helper_args_match(n, words, true), cases[i].strict);
        assert_false(mount_helper_detect(n, words)); /* The parent process is not mount(8). */
        free(copy);
    }
}

TEST(test_flags_differ_when_invoked_by_mount)
{
    char *words[] = {"mount.holdfast", "a:1", "/m", "-f", "-o", "rw", NULL}, *sentence;
    struct options o;
    assert_int_equal(options_parse(6, words, true, false, NULL, &o, &sentence), 0);
    assert_true(o.foreground && !o.fake && !o.background && o.guard == GUARD_LASTING);
    options_deinit(&o);
    assert_int_equal(options_parse(6, words, true, true, NULL, &o, &sentence), 0);
    assert_true(!o.foreground && o.fake && o.background && o.guard == GUARD_LASTING);
    options_deinit(&o);
    words[5] = "fg,noguard";
    assert_int_equal(options_parse(6, words, true, true, NULL, &o, &sentence), 0);
    assert_true(!o.background && o.guard == GUARD_NONE);
    options_deinit(&o);
    words[5] = "host=:a-name-of-a-host-that-has-more-than-sixty-four-bytes.somewhere.example";
    assert_int_equal(options_parse(6, words, true, true, NULL, &o, &sentence), 0);
    options_deinit(&o);
    words[5] = "guard_required";
    assert_int_equal(options_parse(6, words, true, true, NULL, &o, &sentence), 0);
    assert_true(o.guard == GUARD_REQUIRED);
    options_deinit(&o);
}

TEST(test_inherited_mount_replaces_removed_options)
{
    char line[] = "local /m -o keep,lost=freeze,grace=0,release=async", *words[32], *message;
    struct options o;
    int n = split(line, words);
    assert_int_equal(options_parse_inherited(n, words, true, false, NULL, &o, &message), 0);
    assert_true(o.keep && o.lost_signal == SIGTERM && o.grace_ms == 5000 && !o.protects_by_default);
    options_deinit(&o);
}
