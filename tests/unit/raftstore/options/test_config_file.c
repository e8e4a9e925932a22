/* Tests the parsing of configuration files, and their precedence relative to the command line. */

#include "raftstore/options/config_file.h"
#include "raftstore/options/option_reader.h"
#include "tests/unit/support/support.h"
#include "tests/unit/support/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SAVED(text) {text, sizeof(text) - 1}

/* Print each line as "NUMBER name[=value]" or "NUMBER ! error". */
static void print_lines(const struct config_file *file, struct buf *out)
{
    for (unsigned i = 0; i < file->n_lines; i++) {
        const struct config_line *line = &file->lines[i];
        if (line->wrong != NULL)
            buf_printf(out, "%u ! %s\n", line->number, line->wrong);
        else if (line->value != NULL)
            buf_printf(out, "%u %s=%s\n", line->number, line->name, line->value);
        else
            buf_printf(out, "%u %s\n", line->number, line->name);
    }
    buf_add(out, "", 1);
}

TEST(test_lines_are_parsed)
{
    static const struct {
        struct bytes saved;
        const char *lines; /* The parsed lines, or the error for the whole file. */
    } cases[] = {
        {SAVED(""), ""},
        {SAVED("\n \t\n# id 2\n   # id 3\n"), ""},
        {SAVED("id 1\n"), "1 id=1\n"},
        {SAVED("id 1"), "1 id=1\n"},
        {SAVED("id = 1\nid=2\nid =3\nid= 4\nid\t5\n  id   6  \n"),
         "1 id=1\n2 id=2\n3 id=3\n4 id=4\n5 id=5\n6 id=6\n"},
        {SAVED("join\n\njoin  \njoin # now\n"), "1 join\n3 join\n4 join\n"},
        {SAVED("member 1=a:7000,a:7100\nmember = 2=b:7000,b:7100\nmember=3=c:7000,c:7100"),
         "1 member=1=a:7000,a:7100\n2 member=2=b:7000,b:7100\n3 member=3=c:7000,c:7100\n"},
        {SAVED("jwks https://x/keys?a=b#c # comment\n"), "1 jwks=https://x/keys?a=b#c\n"},
        {SAVED("data /srv/my locks\n"), "1 data=/srv/my locks\n"},
        {SAVED("data \"/srv/a #1 \"  # comment\ndata '/srv/\"x\"\\'\n"),
         "1 data=/srv/a #1 \n2 data=/srv/\"x\"\\\n"},
        {SAVED("data = \"a\\\"b\\\\c\\d\"\n"), "1 data=a\"b\\c\\d\n"},
        {SAVED("data \"\"\nid =\nid =  # one\n"), "1 data=\n2 id\n3 id\n"},
        {SAVED("data \"a\ndata 'b\"\nid 1\n"), "1 ! |missing|\n2 ! |missing|\n3 id=1\n"},
        {SAVED("data \"a\" b\ndata 'a'#b\n"), "1 ! |quote|\n2 ! |quote"},
        {SAVED("tls=/a,files\n"), "1 tls=/a,files\n"},
        {SAVED("= 1\n"), "1 ! |'='"},
        {SAVED("\xef\xbb\xbfid 1\r\njoin\r\n"), "1 id=1\n2 join\n"},
        {SAVED("id 1\rjoin\r"), "1 id=1\n2 join\n"},
        {SAVED("data /srv/b\xc3\xbc"
               "cher\n"),
         "1 data=/srv/b\xc3\xbc"
         "cher\n"},
        {SAVED("i\0d\0"), "UTF-16|UTF-8"},
        {SAVED("id 1\n\0"), "NUL"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf text = BUF_INIT, lines = BUF_INIT;
        struct config_file file;
        buf_add(&text, cases[i].saved.data, cases[i].saved.size);
        const char *wrong = config_file_parse(&text, /* is_mount= */ false, &file);
        assert_null(text.data);
        print_lines(&file, &lines);
        const char *got = wrong != NULL ? wrong : (const char *)lines.data;
        bool has_error = wrong != NULL || strstr(cases[i].lines, " ! ") != NULL;
        if (has_error ? cases[i].lines[0] == '\0' || !has_keywords(got, cases[i].lines)
                      : strcmp(got, cases[i].lines) != 0)
            fail_msg("case %zu gives:\n%s", i, got);
        config_file_deinit(&file);
        buf_deinit(&lines);
    }
}

TEST(test_commas_separate_mount_options)
{
    static const char *const cases[][2] = {
        {"host=web1,files", "1 host=web1\n1 files\n"},
        {"\nlost=TERM,grace=5s\nfiles,persist", "2 lost=TERM\n2 grace=5s\n3 files\n3 persist\n"},
        {"log /a , log-level warn, files # b,keep", "1 log=/a\n1 log_level=warn\n1 files\n"},
        {",files,,keep,\nhost='a', # b\n,", "1 files\n1 keep\n2 host=a\n"},
        {"cluster a:1,b:1,tls=/t,x-y", "1 source=a:1,b:1\n1 tls=/t\n1 x-y\n"},
        {"host='a,files',log=\"/b #1\" ,ro", "1 host=a,files\n1 log=/b #1\n1 ro\n"},
        {"host=,files", "1 host\n1 files\n"},
        /* The parser does not know the names. The mount rejects those that are not options. */
        {"host=a,fiels\nhost=a,b=c", "1 host=a\n1 fiels\n2 host=a\n2 b=c\n"},
        {"source a:1,b\nx-y=a,b", "1 source=a:1\n1 b\n2 x-y=a\n2 b\n"},
        /* These commas belong to the value. */
        {"source a:1,files:1, x-b:1,[::1]:1", "1 source=a:1,files:1, x-b:1,[::1]:1\n"},
        {"source a:1,unix:/b,http=c:1", "1 source=a:1,unix:/b\n1 http=c:1\n"},
        {"data '/a,b,log,files/c,'", "1 data=/a,b,log,files/c,\n"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf text = BUF_INIT, lines = BUF_INIT;
        struct config_file file;
        buf_printf(&text, "%s", cases[i][0]);
        assert_null(config_file_parse(&text, /* is_mount= */ true, &file));
        print_lines(&file, &lines);
        assert_string_equal((const char *)lines.data, cases[i][1]);
        config_file_deinit(&file);
        buf_deinit(&lines);
    }
}

/* If the comma ended these values without an error, the mount would use the directory /a. */
TEST(test_comma_after_a_value_requires_an_option)
{
    static const char *const cases[] = {
        "data /a,",      "data /a, # b",  "data /a,#b",     "data /a,,files",
        "data /a,x-b/c", "data /a,x-b:c", "data /a,files=", "data /a,files = ,ro",
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf text = BUF_INIT;
        struct config_file file;
        buf_printf(&text, "%s", cases[i]);
        assert_null(config_file_parse(&text, /* is_mount= */ true, &file));
        if (file.lines[0].wrong == NULL || strstr(file.lines[0].wrong, "quote") == NULL)
            fail_msg("'%s' gives no advice to quote the value", cases[i]);
        config_file_deinit(&file);
    }
}

/* ---- With a command line --------------------------------------------------------------------------- */

enum { OPT_ID = OPTION_ID_FIRST, OPT_MEMBER, OPT_JOIN, OPT_LOG_LEVEL, OPT_CONFIG, OPT_VERSION };

static const struct option_row rows[] = {
    {"id", "N", ""},
    {"member", "ID=RAFT,CLIENT", "", .use = OPTION_LIST},
    {"join", NULL, ""},
    {"log-level", "LEVEL", ""},
    {"config", "FILE", "", .use = OPTION_COMMAND_LINE_ONLY},
    {"version", NULL, "", .use = OPTION_COMMAND_LINE_ONLY},
    {0},
};
static char path[] = "/tmp/holdfast-config-XXXXXX";

static void save(const char *text)
{
    FILE *f = fopen(path, "we");
    assert_non_null(f);
    assert_true(fputs(text, f) >= 0);
    assert_int_equal(fclose(f), 0);
}

/* Standard error goes to a file while the options are read. */
static char *read_all(int argc, char **argv, int *ret_code)
{
    struct buf out = BUF_INIT;
    FILE *said = tmpfile();
    int option, standard_error = dup(STDERR_FILENO);
    const char *value;
    assert_non_null(said);
    assert_int_equal(dup2(fileno(said), STDERR_FILENO), STDERR_FILENO);
    option_reader_open(rows, argc, argv);
    while ((*ret_code = option_reader_next(&option, &value)) < 0 && option != 0)
        if (option != OPT_CONFIG)
            buf_printf(&out, "%s%s%s ", rows[option - OPTION_ID_FIRST].name,
                       value != NULL ? "=" : "", value != NULL ? value : "");
    option_set_place(NULL, 0);
    assert_int_equal(dup2(standard_error, STDERR_FILENO), STDERR_FILENO);
    close(standard_error);
    rewind(said);
    for (int c; (c = fgetc(said)) != EOF;)
        buf_add(&out, &(char){(char)c}, 1);
    fclose(said);
    buf_add(&out, "", 1);
    return (char *)out.data;
}

TEST(test_file_and_command_line_are_merged)
{
    static const struct {
        const char *file;
        const char *words; /* Space-separated arguments after --config FILE. */
        int code;
        const char *parts[3]; /* The parsed options, then the messages. */
    } cases[] = {
        {"id 1\njoin\nmember 1=a,b\nmember 2=c,d\n",
         "",
         -1,
         {"id=1 join member=1=a,b member=2=c,d "}},
        {"", "--id 3 --join", -1, {"id=3 join "}},
        /* The command line takes precedence, and a changed value is reported. */
        {"id 1\nlog-level warn\n", "--id 3", -1, {"log-level=warn id=3 ", "option=--id", "line=1"}},
        {"id 1\nmember 1=a,b\nmember 2=c,d\n",
         "--member 3=e,f --member 4=g,h",
         -1,
         {"id=1 member=3=e,f member=4=g,h ", "option=--member", "line=3"}},
        {"join\nid 4\n", "--join --id 4", -1, {"join id=4 "}},
        /* An overridden value in the file is not validated. */
        {"id\njoin yes\n", "--join --id 4", -1, {"join id=4 "}},
        {"id 1\n", "--id 4 --id 5", -1, {"id=4 id=5 ", "option=--id"}},
        /* Invalid files. */
        {"id 1\n\nmembr 1=a,b\n", "", 2, {":3: |'membr'|--help"}},
        {"--id 1\n", "", 2, {":1: |'--id'|dashes"}},
        {"id 1\nid 2\n", "", 2, {":2: |'id'| 1"}},
        {"join yes\n", "", 2, {":1: |'join'|value"}},
        {"id\n", "", 2, {":1: |'id'| N"}},
        {"version\n", "", 2, {":1: |'version'|command"}},
        {"config /x\n", "", 2, {":1: |'config'|command"}},
        {"id \"1\n", "", 2, {":1: |quote"}},
        {"id 1\n", "--nonsense", 2, {"'--nonsense'"}},
        {"id 1\n", "--join word", 2, {" word"}},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *words = strdup(cases[i].words), *rest = words, *word,
             *argv[16] = {"test", "--config", path};
        int argc = 3, code;
        while ((word = strsep(&rest, " ")) != NULL)
            if (word[0] != '\0')
                argv[argc++] = word;
        save(cases[i].file);
        char *got = read_all(argc, argv, &code);
        for (unsigned k = 0; k < 3 && cases[i].parts[k] != NULL; k++)
            if (code != cases[i].code || !has_keywords(got, cases[i].parts[k]))
                fail_msg("case %zu gives %d:\n%s", i, code, got);
        if (cases[i].parts[1] == NULL && code < 0)
            assert_string_equal(got, cases[i].parts[0]);
        free(got);
        free(words);
    }
}

/* A key file that is passed as the configuration by mistake must not leak into the log. */
TEST(test_errors_do_not_reveal_secrets)
{
    static const char *const files[] = {
        "-----BEGIN PRIVATE KEY-----\nc2VjcmV0c2VjcmV0\n",
        "c2VjcmV0c2VjcmV0\n",
        "https://me:c2VjcmV0c2VjcmV0@collector/\n",
        "idd c2VjcmV0c2VjcmV0\n",
        "id \"c2VjcmV0c2VjcmV0\n",
        "join c2VjcmV0c2VjcmV0\n",
    };
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        char *argv[] = {"test", "--config", path, NULL};
        int code;
        save(files[i]);
        char *got = read_all(3, argv, &code);
        assert_int_equal(code, OPTION_EXIT_USAGE);
        if (strstr(got, "c2VjcmV0") != NULL)
            fail_msg("case %zu tells: %s", i, got);
        free(got);
    }
}

TEST(test_missing_file_is_an_error_unless_optional)
{
    char *argv[] = {"test", "--config", "/nonexistent/x", "--id", "1", NULL};
    int code;
    char *got = read_all(5, argv, &code);
    assert_int_equal(code, OPTION_EXIT_USAGE);
    assert_non_null(strstr(got, "/nonexistent/x: No such file or directory"));
    free(got);
    argv[2] = "-/nonexistent/x";
    got = read_all(5, argv, &code);
    assert_int_equal(code, -1);
    assert_string_equal(got, "id=1 ");
    free(got);
}

static int make_file(void **state)
{
    int fd = mkstemp(path);
    (void)state;
    return fd < 0 ? -1 : close(fd);
}

static int remove_file(void **state)
{
    (void)state;
    return unlink(path);
}

TEST_GROUP_FIXTURES(make_file, remove_file);
