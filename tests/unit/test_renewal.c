/* Unit test of raftstore/tls/renewal: when the files of a certificate are to be read again. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "raftstore/tls/renewal.h"

static const char *const names[] = {"ca.crt", "tls.crt", "tls.key", "next", "other"};
static char dir[] = "/tmp/holdfast-renewal-XXXXXX";
static unsigned n_written, n_renewed;

static void path_of(const char *name, char path[64])
{
    (void)snprintf(path, 64, "%s/%s", dir, name);
}

/* As others do it: a new file in the place of the old one. */
static void put(const char *name)
{
    char next[64], path[64];
    path_of("next", next);
    path_of(name, path);
    FILE *f = fopen(next, "w");
    assert_non_null(f);
    assert_true(fprintf(f, "%u", ++n_written) > 0);
    assert_int_equal(fclose(f), 0);
    assert_int_equal(rename(next, path), 0);
}

static void on_renewed(void *arg)
{
    unsigned *n = arg;
    (*n)++;
}

/* Look, and wait for what comes of it. */
static bool looks_renewed(struct renewal *r)
{
    unsigned before = n_renewed;
    renewal_poll(r, uv_default_loop());
    renewal_poll(r, uv_default_loop()); /* One at a time. */
    assert_int_equal(uv_run(uv_default_loop(), UV_RUN_DEFAULT), 0);
    assert_true(n_renewed - before <= 1);
    return n_renewed > before;
}

static struct renewal in_use(void)
{
    struct renewal r = {.dir = dir, .on_renewed = on_renewed, .arg = &n_renewed};
    put("ca.crt");
    put("tls.crt");
    put("tls.key");
    renewal_begin(&r);
    renewal_end(&r);
    return r;
}

static void files_that_stay_are_not_read_again(void **state)
{
    struct renewal r = in_use();
    (void)state;
    for (int i = 0; i < 100; i++)
        assert_false(looks_renewed(&r));
}

static void new_files_are_read_once_they_are_all_there(void **state)
{
    struct renewal r = in_use();
    (void)state;
    put("tls.crt");
    assert_false(looks_renewed(&r));
    put("tls.key");
    assert_false(looks_renewed(&r));
    assert_true(looks_renewed(&r));
    renewal_begin(&r);
    renewal_end(&r);
    assert_false(looks_renewed(&r));
}

static void a_change_while_they_are_read_is_seen(void **state)
{
    struct renewal r = in_use();
    (void)state;
    renewal_begin(&r);
    put("tls.key");
    renewal_end(&r);
    assert_false(looks_renewed(&r));
    assert_true(looks_renewed(&r));
}

static void bad_files_are_tried_again_later_or_when_they_change(void **state)
{
    struct renewal r = in_use();
    (void)state;
    put("tls.crt");
    assert_false(looks_renewed(&r));
    assert_true(looks_renewed(&r));
    renewal_begin(&r); /* And no renewal_end(). */
    int n = 0;
    while (!looks_renewed(&r))
        assert_true(++n < 100);
    assert_true(n > 10);
    put("tls.crt");
    assert_false(looks_renewed(&r));
    assert_true(looks_renewed(&r));
}

static void a_list_of_revoked_ones_may_come_and_further_files_count(void **state)
{
    struct renewal r = in_use();
    char path[64], list[64];
    (void)state;
    path_of("other", path);
    path_of("ca.crl", list);
    r.file[1] = path;
    renewal_begin(&r);
    renewal_end(&r);
    put("other");
    assert_false(looks_renewed(&r));
    assert_true(looks_renewed(&r));
    renewal_begin(&r);
    renewal_end(&r);
    put("ca.crl");
    assert_false(looks_renewed(&r));
    assert_true(looks_renewed(&r));
    assert_int_equal(unlink(list), 0);
}

static void an_owner_may_end_while_a_look_is_under_way(void **state)
{
    struct renewal r = in_use();
    unsigned before = n_renewed;
    (void)state;
    put("tls.crt");
    assert_false(looks_renewed(&r));
    renewal_poll(&r, uv_default_loop());
    renewal_deinit(&r);
    memset(&r, 0xff, sizeof r);
    assert_int_equal(uv_run(uv_default_loop(), UV_RUN_DEFAULT), 0);
    assert_int_equal(n_renewed, before);
}

static int make_dir(void **state)
{
    (void)state;
    return mkdtemp(dir) != NULL ? 0 : -1;
}

static int remove_dir(void **state)
{
    char path[64];
    (void)state;
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        path_of(names[i], path);
        (void)unlink(path);
    }
    return rmdir(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(files_that_stay_are_not_read_again),
        cmocka_unit_test(new_files_are_read_once_they_are_all_there),
        cmocka_unit_test(a_change_while_they_are_read_is_seen),
        cmocka_unit_test(bad_files_are_tried_again_later_or_when_they_change),
        cmocka_unit_test(a_list_of_revoked_ones_may_come_and_further_files_count),
        cmocka_unit_test(an_owner_may_end_while_a_look_is_under_way),
    };
    return cmocka_run_group_tests(tests, make_dir, remove_dir);
}
