/* Tests when raftstore/tls/renewal reloads certificate files. */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "raftstore/tls/renewal.h"
#include "tests/unit/support/test.h"

static const char *const names[] = {"ca.crt", "tls.crt", "tls.key", "next", "other"};
static char dir[] = "/tmp/holdfast-renewal-XXXXXX";
static unsigned n_written, n_renewed;

static void path_of(const char *name, char path[64])
{
    (void)snprintf(path, 64, "%s/%s", dir, name);
}

/* Replace the file by renaming a new one, as renewal tools do. */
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

/* Poll the files and return true if that triggers a reload. */
static bool looks_renewed(struct renewal *r)
{
    unsigned before = n_renewed;
    renewal_poll(r, uv_default_loop());
    renewal_poll(r, uv_default_loop()); /* Ignored while a poll is in flight. */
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

TEST(unchanged_files_are_not_reloaded)
{
    struct renewal r = in_use();
    for (int i = 0; i < 100; i++)
        assert_false(looks_renewed(&r));
}

TEST(reload_waits_until_all_files_are_replaced)
{
    struct renewal r = in_use();
    put("tls.crt");
    assert_false(looks_renewed(&r));
    put("tls.key");
    assert_false(looks_renewed(&r));
    assert_true(looks_renewed(&r));
    renewal_begin(&r);
    renewal_end(&r);
    assert_false(looks_renewed(&r));
}

TEST(change_during_a_reload_is_detected)
{
    struct renewal r = in_use();
    renewal_begin(&r);
    put("tls.key");
    renewal_end(&r);
    assert_false(looks_renewed(&r));
    assert_true(looks_renewed(&r));
}

TEST(failed_reload_is_retried_after_a_delay_or_a_change)
{
    struct renewal r = in_use();
    put("tls.crt");
    assert_false(looks_renewed(&r));
    assert_true(looks_renewed(&r));
    renewal_begin(&r); /* Omit renewal_end() to simulate a failed reload. */
    int n = 0;
    while (!looks_renewed(&r))
        assert_true(++n < 100);
    assert_true(n > 10);
    put("tls.crt");
    assert_false(looks_renewed(&r));
    assert_true(looks_renewed(&r));
}

TEST(new_crl_or_changed_extra_file_triggers_a_reload)
{
    struct renewal r = in_use();
    char path[64], list[64];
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

TEST(watcher_can_be_freed_during_a_poll)
{
    struct renewal r = in_use();
    unsigned before = n_renewed;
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

TEST_GROUP_FIXTURES(make_dir, remove_dir);
