/* The names of wait directories. */
#include "fs/host/config/wait_spec.h"
#include "tests/unit/support/test.h"

#include <stdio.h>

TEST(test_name_is_valid_only_if_its_time_and_option_are)
{
    /* The value -1 marks an invalid part. */
    static const struct {
        const char *text;
        int64_t value;
    } times[] = {{"0", 0},
                 {"30", 30000},
                 {"250ms", 250},
                 {"1h30m", 5400000},
                 {"forever", (int64_t)WAIT_FOREVER_MS},
                 {"9999999h", (int64_t)WAIT_FOREVER_MS},
                 {"", -1},
                 {"-1", -1},
                 {"30 s", -1},
                 {"5min", -1},
                 {"Forever", -1}},
      options[] = {{"", 0},
                   {",shared", 0},
                   {",limit=1", 1},
                   {",limit=65535", 65535},
                   {",", -1},
                   {",limit=0", -1},
                   {",limit=65536", -1},
                   {",limit=", -1},
                   {",shared=1", -1},
                   {",shared,limit=2", -1},
                   {",limit=2,shared", -1}};
    for (size_t i = 0; i < sizeof times / sizeof times[0]; i++) {
        for (size_t k = 0; k < sizeof options / sizeof options[0]; k++) {
            char name[64];
            struct wait_spec spec;
            bool is_valid = times[i].value >= 0 && options[k].value >= 0;
            (void)snprintf(name, sizeof name, ".wait=%s%s/a,shared", times[i].text,
                           options[k].text);
            assert_int_equal(wait_spec_parse(name, &spec), is_valid);
            assert_true(!is_valid ||
                        ((int64_t)spec.ms == times[i].value && spec.limit == options[k].value &&
                         spec.is_shared == (k == 1)));
        }
    }
}
