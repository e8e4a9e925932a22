/* Tests that the work for a write grows linearly with its size, and stops at the limit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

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
#include "fs/ops/write_lines.c"

#define MIB (1u << 20)

static const char *const patterns[] = {
    "\n",         " ",      "\r\n",       " \n",
    "\t \r\n",    "x",      "x\n",        "renew\n",
    "keep\n",     "renew ", "keep out\n", "renew\n\n",
    "a\nrenew\n", BOM "\n", "release\n",  "renew 1s\nrenew 2s\n",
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

static void each_byte_is_examined_a_bounded_number_of_times(void **state)
{
    (void)state;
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

static void oversized_write_fails(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++) {
        struct write_plan plan;
        plan_repeated(patterns[i], WRITE_BYTES_MAX + 1, &plan);
        assert_int_equal(plan.error, EFBIG);
        write_plan_deinit(&plan);
    }
}

static void largest_write_of_commands_is_accepted(void **state)
{
    struct write_plan plan;
    (void)state;
    plan_repeated("keep\n", WRITE_BYTES_MAX, &plan);
    assert_int_equal(plan.error, 0);
    assert_int_equal(plan.n_steps, 1);
    write_plan_deinit(&plan);
}

static void most_steps_with_the_longest_notes_are_accepted(void **state)
{
    static const char command[] = "\r\nrenew 29d23h59m59s 18446744073709551615\r\n";
    char pair[LOCK_NOTE_BYTES_MAX + sizeof command];
    struct write_plan plan;
    (void)state;
    memset(pair, 'x', LOCK_NOTE_BYTES_MAX);
    memcpy(pair + LOCK_NOTE_BYTES_MAX, command, sizeof command);
    plan_repeated(pair, strlen(pair) * WRITE_STEPS_MAX / 2, &plan);
    assert_int_equal(plan.error, 0);
    assert_int_equal(plan.n_steps, WRITE_STEPS_MAX);
    write_plan_deinit(&plan);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_byte_is_examined_a_bounded_number_of_times),
        cmocka_unit_test(oversized_write_fails),
        cmocka_unit_test(largest_write_of_commands_is_accepted),
        cmocka_unit_test(most_steps_with_the_longest_notes_are_accepted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
