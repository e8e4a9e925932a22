/* Tests the gateway's parsers for FleetLock and Terraform request bodies, and FleetLock slots. */

#include "raftstore/base/json_size.h"
#include "raftstore/base/protocol.h"
#include "raftstore/base/random.h"
#include "tests/unit/support/test.h"
#include "tools/gateway/codec/json_write.h"
#include "tools/gateway/codec/owner_id.h"
#include "tools/gateway/compat/fleetlock_body.h"
#include "tools/gateway/compat/terraform_lock_info.h"
#include "tools/gateway/config/fleetlock_slots.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

static struct buf text(const char *s)
{
    struct buf b = BUF_INIT;
    buf_add(&b, s, strlen(s));
    return b;
}

static struct bytes all(const struct buf *b)
{
    return buf_bytes(b);
}

/* ---- FleetLock --------------------------------------------------------------------------- */

TEST(test_fleetlock_bodies_are_parsed)
{
    static const struct {
        const char *body, *wrong;
    } cases[] = {
        {"{\"client_params\":{\"id\":\"m 1/\\u00e4\",\"group\":\"eu-1.a\"}}", NULL},
        {"\xEF\xBB\xBF{\"client_params\":{\"id\":\"x\",\"group\":\"default\",\"later\":1},\"v\":2}"
         "\r\n",
         NULL},
        {"", "JSON"},
        {"{", "JSON"},
        {"[]", "\"client_params\""},
        {"{\"id\":\"x\",\"group\":\"default\"}", "\"client_params\""},
        {"{\"client_params\":\"x\"}", "\"client_params\""},
        {"{\"client_params\":{\"group\":\"default\"}}", "client_params.id"},
        {"{\"client_params\":{\"id\":\"\",\"group\":\"default\"}}", "client_params.id"},
        {"{\"client_params\":{\"id\":7,\"group\":\"default\"}}", "client_params.id"},
        {"{\"client_params\":{\"id\":\"x\"}}", "client_params.group"},
        {"{\"client_params\":{\"id\":\"x\",\"group\":\"\"}}", "client_params.group"},
        {"{\"client_params\":{\"id\":\"x\",\"group\":\"a/b\"}}", "client_params.group"},
        {"{\"client_params\":{\"id\":\"x\",\"group\":\"a b\"}}", "client_params.group"},
        {"{\"client_params\":{\"id\":\"x\",\"id\":\"y\",\"group\":\"a\"}}", "JSON"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf body = text(cases[i].body);
        struct fleetlock_body b = {0};
        const char *wrong = fleetlock_body_read(&body, &b);
        if ((wrong == NULL) != (cases[i].wrong == NULL) ||
            (wrong != NULL && strstr(wrong, cases[i].wrong) == NULL))
            fail_msg("%s: %s", cases[i].body, wrong);
        assert_true(wrong != NULL || (b.id.size > 0 && fleetlock_group_valid(b.group)));
        if (i == 0) {
            assert_true(bytes_equal(b.id, bytes_str("m 1/\xc3\xa4")));
            assert_true(bytes_equal(b.group, bytes_str("eu-1.a")));
        }
        fleetlock_body_deinit(&b);
        buf_deinit(&body);
    }
}

TEST(test_fleetlock_slots_are_set_per_group)
{
    static const char *const wrong[] = {"",   "0",  "-1",  "x",     "65536",
                                        "a=", "=2", "a=0", "a/b=2", "a=b=2"};
    struct fleetlock_slot_table slots = {0};
    char many[FLEETLOCK_GROUPS_MAX + 1][8];
    assert_int_equal(fleetlock_slots_of(&slots, bytes_str("default")), 1);
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
        if (fleetlock_slots_add(&slots, wrong[i]) == NULL)
            fail_msg("'%s' is taken", wrong[i]);
    assert_null(fleetlock_slots_add(&slots, "2"));
    assert_null(fleetlock_slots_add(&slots, "db=1"));
    assert_null(fleetlock_slots_add(&slots, "web=10"));
    assert_null(fleetlock_slots_add(&slots, "web=65535"));
    assert_int_equal(fleetlock_slots_of(&slots, bytes_str("db")), 1);
    assert_int_equal(fleetlock_slots_of(&slots, bytes_str("web")), 65535);
    assert_int_equal(fleetlock_slots_of(&slots, bytes_str("we")), 2);
    slots = (struct fleetlock_slot_table){0};
    for (unsigned i = 0; i <= FLEETLOCK_GROUPS_MAX; i++) {
        (void)snprintf(many[i], sizeof many[i], "g%u=3", i);
        assert_int_equal(fleetlock_slots_add(&slots, many[i]) == NULL, i < FLEETLOCK_GROUPS_MAX);
    }
    assert_null(fleetlock_slots_add(&slots, "g0=4")); /* The group already exists. */
    assert_int_equal(fleetlock_slots_of(&slots, bytes_str("g0")), 4);
}

/* ---- Terraform --------------------------------------------------------------------------- */

#define ID "8a1bd0c4-7c4e-4b8f-9a53-5d1c6c9b3f10"

static json_t *told(struct bytes note)
{
    struct buf o = json_begin();
    terraform_lock_info_add(&o, note);
    json_close(&o, '}');
    json_t *root = json_loadb((const char *)o.data, o.size, JSON_REJECT_DUPLICATES, NULL);
    assert_non_null(root);
    buf_deinit(&o);
    return root;
}

static void assert_member(const json_t *root, const char *name, const char *value)
{
    assert_string_equal(json_string_value(json_object_get(root, name)), value);
}

TEST(test_terraform_lock_info_is_parsed)
{
    struct buf body =
        text("{\"ID\":\"" ID "\",\"Operation\":\"OperationTypeApply\",\"Info\":\"\",\"Who\":"
             "\"ann@web1\",\"Version\":\"1.11.4\",\"Created\":\"2026-12-24T10:00:00Z\","
             "\"Path\":\"\"}");
    struct buf note = BUF_INIT;
    struct terraform_lock_info info;
    assert_null(terraform_lock_info_read(&body, &info));
    assert_true(bytes_equal(info.id, bytes_str(ID)));
    terraform_lock_info_note(&info, &note);
    assert_true(
        bytes_equal(all(&note), bytes_str("{\"Who\":\"ann@web1\",\"Operation\":"
                                          "\"OperationTypeApply\",\"Version\":\"1.11.4\"}")));
    json_t *root = told(all(&note));
    assert_member(root, "Who", "ann@web1");
    assert_member(root, "Info", "");
    json_decref(root);
    terraform_lock_info_deinit(&info);
    buf_deinit(&note);
    buf_deinit(&body);
    /* Locks that Terraform did not acquire. */
    root = told(bytes_str("by hand"));
    assert_member(root, "Info", "by hand");
    json_decref(root);
    json_decref(told(bytes_of(NULL, 0)));
    json_decref(told(bytes_str("\xFF{")));
}

TEST(test_long_note_keeps_the_important_fields)
{
    for (size_t n = 1; n < 400; n++) {
        struct buf body = BUF_INIT, note = BUF_INIT;
        struct terraform_lock_info info;
        buf_printf(&body, "{\"ID\":\"x\",\"Info\":\"%0*d\",\"Who\":\"ann\"}", (int)n, 0);
        assert_null(terraform_lock_info_read(&body, &info));
        terraform_lock_info_note(&info, &note);
        assert_true(note.size <= LOCK_NOTE_BYTES_MAX);
        json_t *root = told(all(&note));
        assert_member(root, "Who", "ann");
        size_t n_info = json_string_length(json_object_get(root, "Info"));
        assert_true(n_info == n || (n_info == 0 && n + 23 > LOCK_NOTE_BYTES_MAX));
        json_decref(root);
        terraform_lock_info_deinit(&info);
        buf_deinit(&note);
        buf_deinit(&body);
    }
}

TEST(test_terraform_lock_ids_are_parsed)
{
    static const struct {
        const char *body, *id; /* NULL: the body is invalid. */
    } cases[] = {
        {"", ""},
        {"{}", ""},
        {"{\"ID\":\"\"}", ""},
        {"{\"ID\":\"a\"}", "a"},
        {"null", NULL},
        {"\"" ID "\"", NULL},
        {"{\"ID\":7}", NULL},
        {"{\"ID\":null}", NULL},
        {"ID=a", NULL},
        {"{\"ID\":\"0123456789012345678901234567890123456789012345678901234567890123\"}",
         "0123456789012345678901234567890123456789012345678901234567890123"},
        {"{\"ID\":\"01234567890123456789012345678901234567890123456789012345678901234\"}", NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf body = text(cases[i].body);
        struct terraform_lock_info info = {0};
        const char *wrong = terraform_lock_info_read(&body, &info);
        assert_int_equal(wrong == NULL, cases[i].id != NULL);
        if (wrong == NULL)
            assert_true(bytes_equal(info.id, bytes_str(cases[i].id)));
        terraform_lock_info_deinit(&info);
        buf_deinit(&body);
    }
}

TEST(test_owner_matches_only_its_own_subject)
{
    static const char *const subjects[] = {"", "ci", "ci-2", "a/b", "auth0|42"};
    for (unsigned i = 0; i < 5; i++) {
        struct buf owner = BUF_INIT;
        owner_make(bytes_str(subjects[i]), bytes_str(ID), &owner);
        for (unsigned k = 0; k < 5; k++)
            assert_int_equal(owner_is_of(all(&owner), bytes_str(subjects[k])), i == k);
        buf_deinit(&owner);
    }
    assert_false(owner_is_of(bytes_str("web1/1234"), bytes_str("")));
    assert_false(owner_is_of(bytes_str("http//"), bytes_str("")));
    assert_false(owner_is_of(bytes_of(NULL, 0), bytes_str("")));
}

/* The input is random fragments of valid bodies.  Parsed values must stay within their limits. */
TEST(test_random_bodies_are_parsed_or_rejected)
{
    static const char *const pieces[] = {
        "{",
        "}",
        "[",
        "\"",
        ",",
        ":",
        "\"client_params\":{",
        "\"id\":\"a\"",
        "\"group\":\"g\"",
        "\"ID\":",
        "\"x\"",
        "\\u0000",
        "\xFF",
        "\xC3\xA4",
        " ",
        "\r\n",
        "null",
        "1e9",
        "\"Who\":\"\\\"\"",
    };
    struct random random = {11};
    unsigned n_read = 0;
    for (unsigned i = 0; i < 200000; i++) {
        struct buf body = BUF_INIT, copy = BUF_INIT, note = BUF_INIT;
        struct fleetlock_body b = {0};
        struct terraform_lock_info info = {0};
        if (random_below(&random, 2) == 0)
            buf_add(&body, "{", 1);
        for (uint64_t n = random_below(&random, 9); n > 0; n--) {
            const char *piece = pieces[random_below(&random, sizeof pieces / sizeof pieces[0])];
            buf_add(&body, piece, strlen(piece));
        }
        buf_add(&copy, body.data, body.size);
        if (fleetlock_body_read(&body, &b) == NULL)
            assert_true(b.id.size > 0 && fleetlock_group_valid(b.group));
        if (terraform_lock_info_read(&copy, &info) == NULL) {
            n_read++;
            assert_true(info.id.size <= TERRAFORM_ID_BYTES_MAX);
            terraform_lock_info_note(&info, &note);
            json_decref(told(all(&note)));
        }
        json_decref(told(all(&body))); /* Also use the input as another client's note. */
        fleetlock_body_deinit(&b);
        terraform_lock_info_deinit(&info);
        buf_deinit(&note);
        buf_deinit(&copy);
        buf_deinit(&body);
    }
    assert_true(n_read > 100);
}

static unsigned n_allocations;

static void *count_allocation(size_t size)
{
    n_allocations++;
    return malloc(size);
}

/* Return a body for both protocols with this many values. */
static struct buf body_with_values(unsigned n)
{
    struct buf b = text("{\"client_params\":{\"id\":\"x\",\"group\":\"g\"},\"more\":[0");
    for (unsigned i = 6; i < n; i++)
        buf_printf(&b, ",\"\\\",[{\\\\\""); /* The signs in a string are not values. */
    buf_printf(&b, "]}");
    return b;
}

TEST(test_body_with_too_many_values_is_rejected_before_parsing)
{
    json_set_alloc_funcs(count_allocation, free);
    for (unsigned n = JSON_VALUES_MAX; n <= JSON_VALUES_MAX + 1; n++) {
        struct fleetlock_body machine = {0};
        struct terraform_lock_info info = {0};
        struct buf body = body_with_values(n);
        n_allocations = 0;
        assert_int_equal(fleetlock_body_read(&body, &machine) != NULL, n > JSON_VALUES_MAX);
        assert_int_equal(terraform_lock_info_read(&body, &info) != NULL, n > JSON_VALUES_MAX);
        assert_int_equal(n_allocations == 0, n > JSON_VALUES_MAX);
        fleetlock_body_deinit(&machine);
        terraform_lock_info_deinit(&info);
        buf_deinit(&body);
    }
    json_set_alloc_funcs(malloc, free);
}
