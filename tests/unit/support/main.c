/* The main() of every C unit test: runs the tests that TEST() has registered. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/unit/support/test.h"

#define TESTS_MAX 256

/* TEST_GROUP_FIXTURES() overrides this definition. */
[[gnu::weak]] struct test_group test_group;

static struct CMUnitTest tests[TESTS_MAX];
static int lines[TESTS_MAX];
static size_t n_tests;

/* The tests are sorted by line, because the order of constructors depends on the compiler: with
 * link-time optimization, GCC reverses it. */
void test_register(int line, struct CMUnitTest test)
{
    if (n_tests == TESTS_MAX) {
        (void)fprintf(stderr,
                      "cannot register %s: a program has at most %d tests; split the file\n",
                      test.name, TESTS_MAX);
        exit(EXIT_FAILURE);
    }
    size_t i = n_tests++;
    for (; i > 0 && lines[i - 1] > line; i--) {
        tests[i] = tests[i - 1];
        lines[i] = lines[i - 1];
    }
    tests[i] = test;
    lines[i] = line;
}

int main(void)
{
    const char *program = program_invocation_short_name;
    if (n_tests == 0) {
        (void)fprintf(stderr, "cannot run %s: it has no tests; define one with TEST()\n", program);
        return EXIT_FAILURE;
    }
    /* cmocka's public macro accepts only an array whose length is known at compile time. */
    int n_failed =
        _cmocka_run_group_tests(program, tests, n_tests, test_group.setup, test_group.teardown);
    return n_failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
