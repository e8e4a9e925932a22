/* Tests that a line means the same however it is divided into writes, and that the work for a write
 * grows linearly with its size and stops at the limit. */
#include <string.h>

#include "tests/unit/support/test.h"

static size_t n_examined; /* Bytes that the module has searched or classified. */

static void *counted_memchr(const void *data, int c, size_t size)
{
    const char *found = memchr(data, c, size);
    n_examined += found != NULL ? (size_t)(found - (const char *)data) + 1 : size;
    return (void *)found;
}

static const char *counted_strchr(const char *text, int c)
{
    n_examined++;
    return strchr(text, c);
}

#undef skip
#undef memchr
#undef strchr
#define memchr counted_memchr
#define strchr counted_strchr
#include "fs/calls/command/write_lines.c"

#define MIB (1u << 20)

static const char *const patterns[] = {
    "\n",        " ",          "\r\n",    " \n",       "\t \r\n",
    "x",         "x\n",        "renew\n", "keep\n",    "renew |keep out\n",
    "renew\n\n", "a\nrenew\n", BOM "\n",  "release\n", "renew 1s\nrenew 2s\n",
};

/* Plan a write of `size` bytes that repeats `pattern`. */
static void plan_repeated(const char *pattern, size_t size, struct write_plan *ret)
{
    char *data = xmalloc(size);
    size_t period = strlen(pattern);
    for (size_t i = 0; i < size; i++)
        data[i] = pattern[i % period];
    n_examined = 0;
    write_plan_of_write(&(struct open_line){0}, bytes_of(data, size), (struct write_context){0},
                        ret);
    free(data);
}

TEST(each_byte_is_examined_a_bounded_number_of_times)
{
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++) {
        for (size_t size = 1600; size <= MIB; size *= 5) {
            struct write_plan plan;
            plan_repeated(patterns[i], size, &plan);
            assert_uint_in_range(n_examined, 1,
                                 16 * (size < WRITE_BYTES_MAX ? size : WRITE_BYTES_MAX));
            write_plan_deinit(&plan);
        }
    }
}

TEST(oversized_write_fails)
{
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++) {
        struct write_plan plan;
        plan_repeated(patterns[i], WRITE_BYTES_MAX + 1, &plan);
        assert_int_equal(plan.error, EFBIG);
        write_plan_deinit(&plan);
    }
}

TEST(largest_write_of_commands_is_accepted)
{
    struct write_plan plan;
    plan_repeated("keep\n", WRITE_BYTES_MAX, &plan);
    assert_int_equal(plan.error, 0);
    assert_int_equal(plan.n_steps, 1);
    write_plan_deinit(&plan);
}

TEST(most_steps_with_the_longest_notes_are_accepted)
{
    static const char command[] = "\r\nrenew 29d23h59m59s 18446744073709551615\r\n";
    char pair[LOCK_NOTE_BYTES_MAX + sizeof command];
    struct write_plan plan;
    memset(pair, 'x', LOCK_NOTE_BYTES_MAX);
    memcpy(pair + LOCK_NOTE_BYTES_MAX, command, sizeof command);
    plan_repeated(pair, strlen(pair) * WRITE_STEPS_MAX / 2, &plan);
    assert_int_equal(plan.error, 0);
    assert_int_equal(plan.n_steps, WRITE_STEPS_MAX);
    write_plan_deinit(&plan);
}

/* The combined effect of the writes through one descriptor. */
struct effect {
    struct write_plan last;
    int error;
    unsigned verbs; /* Bit mask of the commands that have run. */
    uint64_t ttl_ms;
};

static void write_piece(struct effect *e, struct bytes data)
{
    struct write_plan plan;
    write_plan_of_write(&e->last.next, data, (struct write_context){0}, &plan);
    e->error = e->error != 0 ? e->error : plan.error;
    for (size_t i = 0; i < plan.n_steps && plan.error == 0; i++) {
        e->verbs |= plan.steps[i].verb != COMMAND_NOTE ? 1u << plan.steps[i].verb : 0;
        e->ttl_ms = plan.steps[i].ttl_ms != 0 ? plan.steps[i].ttl_ms : e->ttl_ms;
    }
    write_plan_deinit(&e->last);
    e->last = plan;
}

/* Write `text`.  A write ends at each '|', which is not written, and after the bytes that the bits of
 * `cuts` select.  Return: false if `cuts` has more bits than the text has such places. */
static bool write_divided(struct effect *e, const char *text, unsigned cuts)
{
    for (const char *start = text, *end = text + 1; *start != '\0'; end++) {
        bool is_forced = *end == '|' || *end == '\0', is_cut = is_forced || (cuts & 1) != 0;
        cuts >>= !is_forced;
        if (is_cut) {
            write_piece(e, bytes_of(start, (size_t)(end - start)));
            end += *end == '|';
            start = end;
        }
    }
    return cuts == 0;
}

/* Check that every division of `text` into writes has the given effect. */
static void check_divisions(const char *text, unsigned verbs, uint64_t ttl_ms, const char *note)
{
    bool has_more = true;
    for (unsigned cuts = 0; has_more; cuts++) {
        struct effect e = {0};
        has_more = write_divided(&e, text, cuts);
        if (e.error != 0 || e.verbs != verbs || e.ttl_ms != ttl_ms ||
            !bytes_equal(text_of(&e.last.next.note), bytes_str(note)))
            fail_msg("'%s', divided by %#x: error %d, commands %#x", text, cuts, e.error, e.verbs);
        write_plan_deinit(&e.last);
    }
}

TEST(command_word_after_a_blank_in_a_note_is_text)
{
    check_divisions("build release\n", 0, 0, "build release");
    check_divisions("re\trelease 7\n", 0, 0, "re\trelease 7");
    check_divisions("a  keep keep\n", 0, 0, "a  keep keep");
    check_divisions("7 renew 9s\r\n", 0, 0, "7 renew 9s");
}

TEST(whole_line_is_a_command)
{
    check_divisions("47\nrelease\n", 1u << COMMAND_RELEASE, 0, "47");
    check_divisions("a \n release\n", 1u << COMMAND_RELEASE, 0, "a ");
    check_divisions(" renew |90s\n", 1u << COMMAND_RENEW, 90000, "");
}

TEST(text_after_a_command_and_a_blank_is_a_note)
{
    check_divisions("renew |9s |my note\n", 1u << COMMAND_RENEW, 9000, "my note");
    check_divisions("renew |ready\n", 1u << COMMAND_RENEW, 0, "ready");
    check_divisions("keep |a release\n", 1u << COMMAND_KEEP, 0, "a release");
}

TEST(command_word_at_the_end_of_a_long_line_is_text)
{
    struct effect e = {0};
    for (unsigned i = 0; i < OPEN_MAX; i++) {
        write_piece(&e, bytes_str("word "));
        write_piece(&e, bytes_str("release"));
    }
    assert_int_equal(e.verbs, 0);
    write_plan_deinit(&e.last);
}
