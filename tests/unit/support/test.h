/* Defines cmocka tests that register themselves.  main.c runs them in the order of their file. */
#ifndef HOLDFAST_TESTS_UNIT_SUPPORT_TEST_H
#define HOLDFAST_TESTS_UNIT_SUPPORT_TEST_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* Define a test.  The body follows the macro, and can use cmocka's parameter `void **state`.
 *
 *     TEST(test_empty_name_is_refused)
 *     TEST(test_file_is_read, create_file, remove_file)
 *
 * The optional setup and teardown run before and after this test.  Either can be NULL. */
#define TEST(function, ...)                                                                        \
    static void function(void **state);                                                            \
    [[gnu::constructor]] static void register_##function(void)                                     \
    {                                                                                              \
        test_register(__LINE__, (struct CMUnitTest){#function, function, __VA_ARGS__});            \
    }                                                                                              \
    static void function([[maybe_unused]] void **state)

/* Set the fixtures that run once, before the program's first test and after its last one. */
#define TEST_GROUP_FIXTURES(setup, teardown) struct test_group test_group = {setup, teardown}

struct test_group {
    CMFixtureFunction setup, teardown;
};

extern struct test_group test_group;

void test_register(int line, struct CMUnitTest test);

#endif
