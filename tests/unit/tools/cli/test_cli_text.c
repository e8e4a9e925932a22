/* Tests the CLI's parsing of durations and numbers, and its escaping of untrusted text. */

#include "tests/unit/support/test.h"
#include "tools/cli/core/cli.h"
#include "tools/cli/term/text_width.h"

#include <errno.h>
#include <stdio.h>
#include <uniwidth.h>

TEST(durations_are_parsed)
{
    static const struct {
        const char *text;
        int rc;
        uint64_t ms;
    } cases[] = {
        {"90", 0, 90000},
        {"0", 0, 0},
        {"500ms", 0, 500},
        {"90s", 0, 90000},
        {"5m", 0, 300000},
        {"1h30m", 0, 5400000},
        {"2d", 0, 172800000},
        {"1h1s1ms", 0, 3601001},
        {"", -EINVAL, 0},
        {"-1s", -EINVAL, 0},
        {"1.5s", -EINVAL, 0},
        {"s", -EINVAL, 0},
        {"1", 0, 1000},
        {"1x", -EINVAL, 0},
        {"1s ", -EINVAL, 0},
        {"1s1m", -EINVAL, 0}, /* Units in the wrong order. */
        {"1s1s", -EINVAL, 0},
        {"1m30", -EINVAL, 0},
        {"18446744073709551615", -EINVAL, 0},
        {"18446744073709551616ms", -EINVAL, 0},
        {"18446744073709551615ms", -EINVAL, 0},
        {"99999999999999999999999999s", -EINVAL, 0},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint64_t ms = 0;
        int rc = text_duration(cases[i].text, &ms);
        if (rc != cases[i].rc || ms != (rc == 0 ? cases[i].ms : ms))
            fail_msg("'%s': %d, %llu ms", cases[i].text, rc, (unsigned long long)ms);
    }
}

TEST(durations_are_formatted)
{
    char out[32];
    assert_string_equal(text_of_duration(0, out), "0ms");
    assert_string_equal(text_of_duration(999, out), "999ms");
    assert_string_equal(text_of_duration(2500, out), "2.5s");
    assert_string_equal(text_of_duration(59999, out), "59s");
    assert_string_equal(text_of_duration(90000, out), "1m30s");
    assert_string_equal(text_of_duration(5400000, out), "1h30m");
    assert_string_equal(text_of_duration(90000000, out), "1d01h");
    assert_string_equal(text_of_wall(0, out), "-");
    assert_string_equal(text_of_wall(UINT64_C(1795501201123), out), "2026-11-24T06:20:01Z");
}

TEST(numbers_must_be_integers_in_range)
{
    uint64_t value = 7;
    assert_int_equal(text_number("18446744073709551615", &value), 0);
    assert_true(value == UINT64_MAX);
    assert_int_equal(text_number("18446744073709551616", &value), -EINVAL);
    assert_int_equal(text_number("", &value), -EINVAL);
    assert_int_equal(text_number("1a", &value), -EINVAL);
    assert_int_equal(text_number("-1", &value), -EINVAL);
    assert_int_equal(text_number(" 1", &value), -EINVAL);
}

/* A lock name can contain any bytes, which the terminal must not interpret. */
TEST(unsafe_bytes_are_escaped)
{
    static const struct {
        const char *in, *out;
    } cases[] = {
        {"plain", "plain"},
        {"gr\xc3\xbc\xc3\x9f", "gr\xc3\xbc\xc3\x9f"},
        {"\x1b[2J", "\\x1b[2J"},
        {"a\nb", "a\\x0ab"},
        {"back\\slash", "back\\x5cslash"},
        {"\xc2\x9b"
         "31m",
         "\\xc2\\x9b31m"}, /* CSI as one C1 control. */
        {"\xff\xfe", "\\xff\\xfe"},
        {"\xc0\xaf", "\\xc0\\xaf"},                      /* Overlong. */
        {"\xed\xa0\x80", "\\xed\\xa0\\x80"},             /* Surrogate. */
        {"\xe2\x82", "\\xe2\\x82"},                      /* Truncated. */
        {"a\xe2\x80\xaetxt.b", "a\\xe2\\x80\\xaetxt.b"}, /* Bidirectional override. */
        {"\xf0\x9f\x94\x92", "\xf0\x9f\x94\x92"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf out = BUF_INIT;
        text_add(&out, bytes_str(cases[i].in));
        buf_add(&out, "", 1);
        assert_string_equal((const char *)out.data, cases[i].out);
        buf_deinit(&out);
        json_t *json = text_json(bytes_str(cases[i].in));
        assert_non_null(json);
        json_decref(json);
    }
}

/* ---- Cells ------------------------------------------------------------------------------ */

static void
assert_cell(const char *value, size_t width, enum text_width_cut cut, const char *wanted)
{
    struct buf out = BUF_INIT;
    text_width_fit(&out, bytes_str(value), width, cut);
    buf_add(&out, "", 1);
    assert_string_equal((const char *)out.data, wanted);
    assert_int_equal(text_width(bytes_str((const char *)out.data)), width);
    buf_deinit(&out);
}

TEST(cells_have_the_requested_width)
{
    assert_cell("job", 5, TEXT_CUT_END, "job  ");
    assert_cell("deploy/web", 6, TEXT_CUT_END, "deplo…");
    assert_cell("deploy/web", 6, TEXT_CUT_BEGINNING, "…y/web");
    assert_cell("deploy", 6, TEXT_CUT_END, "deploy");
    assert_cell("部署", 6, TEXT_CUT_END, "部署  ");
    assert_cell("部署部署", 6, TEXT_CUT_END, "部署… ");
    assert_cell("部署部署", 6, TEXT_CUT_BEGINNING, "…部署 ");
    assert_cell("e\xcc\x81t\xc3\xa9", 4, TEXT_CUT_END, "e\xcc\x81t\xc3\xa9 ");
    assert_cell("x", 0, TEXT_CUT_END, "");
    assert_cell("xy", 1, TEXT_CUT_END, "…");
}

/* text_width() measures ASCII itself.  Its input is escaped, so it has no control characters. */
TEST(widths_equal_those_of_libunistring)
{
    static const char *const neighbors[] = {"", "a", "é", "\xcc\x81", "部", "🔒"};
    for (char c = ' '; c <= '~'; c++) {
        for (size_t i = 0; i < sizeof neighbors / sizeof neighbors[0]; i++) {
            char text[16];
            (void)snprintf(text, sizeof text, "%s%c%s", neighbors[i], c, neighbors[i]);
            assert_int_equal(text_width(bytes_str(text)),
                             u8_strwidth((const uint8_t *)text, "UTF-8"));
        }
    }
}

/* Cells contain neither terminal commands nor characters that disguise a name. */
TEST(cells_contain_no_control_characters)
{
    assert_cell("a\x1b[2Jb", 10, TEXT_CUT_END, "a\\x1b[2Jb ");
    assert_cell("\xc2\x9b", 8, TEXT_CUT_END, "\\xc2\\x9b"); /* CSI in one character. */
    assert_cell("a\xe2\x80\xae"
                "b",
                14, TEXT_CUT_END, "a\\xe2\\x80\\xaeb");
    assert_cell("\xff\\", 8, TEXT_CUT_END, "\\xff\\x5c");
}

static void assert_table(size_t width, const char *expected)
{
    static const char *const heading[] = {"PATH", "KIND", "N", "NOTE"};
    static const struct table_fit fits[] = {{.min_width = 6, .cut = TEXT_CUT_BEGINNING},
                                            {.drop_order = 1},
                                            {0},
                                            {.min_width = 6, .drop_order = 2}};
    static const char *const cells[] = {"jobs/nightly", "flock", "12", "a\x1b long note"};
    struct table t;
    struct buf out = BUF_INIT;
    table_init(&t, 4, heading);
    for (unsigned i = 0; i < 4; i++)
        table_add(&t, bytes_str(cells[i]));
    table_format(&t, fits, width, &out);
    buf_add(&out, "", 1);
    assert_string_equal((const char *)out.data, expected);
    buf_deinit(&out);
    table_deinit(&t);
}

TEST(tables_fit_the_width)
{
    assert_table(40, "PATH          KIND   N   NOTE\njobs/nightly  flock  12  a\\x1b long note\n");
    assert_table(29, "PATH      KIND   N   NOTE\n…nightly  flock  12  a\\x1b l…\n");
    assert_table(24, "PATH       N   NOTE\n…/nightly  12  a\\x1b lo…\n");
    assert_table(16, "PATH          N\njobs/nightly  12\n");
    assert_table(8, "PATH  N\n…tly  12\n");
    assert_table(1, "…  N\n…  12\n");
}
