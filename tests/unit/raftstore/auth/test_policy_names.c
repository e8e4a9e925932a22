/* Tests names in policies: canonically equivalent spellings, and warnings about likely mistakes. */

#include "raftstore/auth/policy_rights.h"
#include "raftstore/auth/unicode.h"
#include "tests/unit/support/test.h"

#include <stdio.h>
#include <stdlib.h>

#define CAFE_NFC "caf\u00e9"
#define CAFE_NFD "cafe\u0301"
/* One letter with two combining marks: composed, partly composed and decomposed. */
static const char *const le[] = {"l\u1ec7", "l\u1eb9\u0302", "l\u00ea\u0323", "le\u0323\u0302",
                                 "le\u0302\u0323"};

static struct policy *parse(const char *text)
{
    struct policy *policy = NULL;
    char *sentence = NULL;
    if (policy_parse(bytes_str(text), &policy, &sentence) < 0)
        fail_msg("%s: %s", text, sentence);
    return policy;
}

/* Check that policy_allows() and the precomputed rights agree, and return the decision. */
static bool may(const struct policy *policy, const struct policy_subject *subject, const char *path)
{
    struct policy_rights *rights = policy_resolve(policy, subject);
    bool allowed = policy_rights_allow(rights, POLICY_READ, bytes_str(path));
    policy_rights_free(rights);
    assert_int_equal(policy_allows(policy, subject, POLICY_READ, bytes_str(path), NULL), allowed);
    return allowed;
}

TEST(test_deny_rule_matches_all_equivalent_spellings)
{
    const struct policy_subject someone = {.name = "x"};
    for (size_t i = 0; i < sizeof le / sizeof le[0]; i++) {
        char *text = xasprintf(
            "{\"version\":1,\"roles\":{\"r\":{\"allow\":[{\"verbs\":[\"read\"],\"paths\":[\"/\"]}],"
            "\"deny\":[{\"verbs\":[\"read\"],\"paths\":[\"/a/%s\"]}]}},"
            "\"bindings\":[{\"subject\":\"*\",\"roles\":[\"r\"]}]}",
            le[i]);
        struct policy *policy = parse(text);
        for (size_t k = 0; k < sizeof le / sizeof le[0]; k++) {
            char path[64];
            (void)snprintf(path, sizeof path, "a/%s", le[k]);
            assert_false(may(policy, &someone, path));
            (void)snprintf(path, sizeof path, "a/%s/below", le[k]);
            assert_false(may(policy, &someone, path));
            /* Invalid UTF-8 does not prevent the rest of the path from matching. */
            (void)snprintf(path, sizeof path, "a/%s/\xff%s\xc3", le[k], le[k]);
            assert_false(may(policy, &someone, path));
            (void)snprintf(path, sizeof path, "a/%sx", le[k]);
            assert_true(may(policy, &someone, path));
        }
        assert_true(may(policy, &someone, "a/le"));
        policy_free(policy);
        free(text);
    }
}

/* Try each length and each position of the non-ASCII byte. */
TEST(test_non_ascii_byte_is_detected_at_any_offset)
{
    for (size_t n = 0; n <= 33; n++) {
        char name[33];
        memset(name, 'a', sizeof name);
        assert_true(unicode_is_ascii(bytes_of(name, n)));
        for (size_t i = 0; i < n; i++) {
            name[i] = '\x80';
            assert_false(unicode_is_ascii(bytes_of(name, n)));
            name[i] = 'a';
        }
    }
}

/* KELVIN SIGN is canonically equivalent to the ASCII letter K. */
TEST(test_ascii_rule_matches_its_unicode_equivalent)
{
    const struct policy_subject someone = {.name = "x"};
    struct policy *policy = parse(
        "{\"version\":1,\"roles\":{\"r\":{\"allow\":[{\"verbs\":[\"read\"],\"paths\":[\"/\"]}],"
        "\"deny\":[{\"verbs\":[\"read\"],\"paths\":[\"/K\"]}]}},"
        "\"bindings\":[{\"subject\":\"*\",\"roles\":[\"r\"]}]}");
    assert_false(may(policy, &someone, "K"));
    assert_false(may(policy, &someone, "\u212a"));
    assert_true(may(policy, &someone, "k"));
    policy_free(policy);
}

TEST(test_subjects_and_roles_match_in_nfc_and_nfd)
{
    static const char *const composed[] = {"r-" CAFE_NFC}, *const apart[] = {"r-" CAFE_NFD};
    static const struct policy_subject subjects[] = {
        {POLICY_TOKEN, "ci-" CAFE_NFC "-7", NULL, 0},
        {POLICY_TOKEN, "ci-" CAFE_NFD "-7", NULL, 0},
        {POLICY_TOKEN, "x", composed, 1},
        {POLICY_TOKEN, "x", apart, 1},
    };
    static const char *const spelt[] = {CAFE_NFC, CAFE_NFD};
    for (int i = 0; i < 4; i++) {
        const char *role = spelt[i & 1], *subject = spelt[i >> 1];
        char *text = xasprintf("{\"version\":1,\"roles\":{\"all\":{\"allow\":[{\"verbs\":[\"read\"]"
                               ",\"paths\":[\"/\"]}]},"
                               "\"r-%s\":{\"deny\":[{\"verbs\":[\"read\"],\"paths\":[\"/a\"]}]}},"
                               "\"bindings\":[{\"subject\":\"*\",\"roles\":[\"all\"]},"
                               "{\"subject\":\"ci-%s-*\",\"roles\":[\"r-%s\"]}]}",
                               role, subject, spelt[1 - (i & 1)]);
        struct policy *policy = parse(text);
        for (size_t k = 0; k < sizeof subjects / sizeof subjects[0]; k++) {
            assert_false(may(policy, &subjects[k], "a"));
            assert_true(may(policy, &subjects[k], "b"));
        }
        policy_free(policy);
        free(text);
    }
}

/* If two role names are canonically equivalent, a subject with one role gets both, and the
 * parser warns. */
TEST(test_equivalent_role_names_both_apply_with_a_warning)
{
    static const char *const roles[] = {CAFE_NFD};
    const struct policy_subject someone = {POLICY_TOKEN, "x", roles, 1};
    struct policy *policy =
        parse("{\"version\":1,\"roles\":{"
              "\"" CAFE_NFC "\":{\"deny\":[{\"verbs\":[\"read\"],\"paths\":[\"/a\"]}]},"
              "\"" CAFE_NFD "\":{\"allow\":[{\"verbs\":[\"read\"],\"paths\":[\"/\"]}]}}}");
    assert_false(may(policy, &someone, "a"));
    assert_true(may(policy, &someone, "b"));
    assert_int_equal(policy_n_warnings(policy), 1);
    assert_non_null(strstr(policy_warning(policy, 0), "roles"));
    policy_free(policy);
}

TEST(test_rights_report_paths_with_several_spellings)
{
    static const char *const one[] = {"one"}, *const two[] = {"two"};
    struct policy_subject subject = {POLICY_TOKEN, "x", one, 1};
    struct policy *policy =
        parse("{\"version\":1,\"roles\":{"
              "\"one\":{\"allow\":[{\"verbs\":[\"read\"],\"paths\":[\"/a\"]}]},"
              "\"two\":{\"allow\":[{\"verbs\":[\"read\"],\"paths\":[\"/" CAFE_NFD "/x\"]}]}}}");
    struct policy_rights *rights = policy_resolve(policy, &subject);
    assert_false(policy_rights_paths_vary(rights, POLICY_READ));
    policy_rights_free(rights);
    subject.roles = two;
    rights = policy_resolve(policy, &subject);
    assert_true(policy_rights_paths_vary(rights, POLICY_READ));
    assert_false(policy_rights_paths_vary(rights, POLICY_ACQUIRE));
    assert_true(policy_rights_below(rights, POLICY_READ, bytes_str(CAFE_NFC)));
    assert_true(policy_rights_below(rights, POLICY_READ, bytes_str(CAFE_NFD)));
    assert_false(policy_rights_below(rights, POLICY_READ, bytes_str("cafe")));
    policy_rights_free(rights);
    policy_free(policy);
}

/* Each case has a policy template, a name and a keyword of the expected warning (NULL = none). */
TEST(test_suspicious_names_cause_warnings)
{
    static const char path[] = "{\"version\":1,\"roles\":{\"r\":{\"deny\":[{\"verbs\":[\"read\"],\n"
                               "  \"paths\":[\"%s\"]}]}}}";
    static const char subject[] = "{\"version\":1,\"roles\":{\"r\":{}},\"bindings\":[\n"
                                  "  {\"subject\":\"%s\",\"roles\":[\"r\"]}]}";
    static const char certificate[] = "{\"version\":1,\"roles\":{\"r\":{}},\"bindings\":[\n"
                                      "  {\"certificate\":\"%s\",\"roles\":[\"r\"]}]}";
    static const char role[] = "{\"version\":1,\"roles\":{\n  \"%s\":{}}}";
    static const struct {
        const char *policy, *name, *word;
    } cases[] = {
        {path, "/", NULL},
        {path, "/jobs/nightly", NULL},
        {path, "/my jobs/100% done", NULL},
        {path, "/" CAFE_NFD, NULL},
        {path, "/\u0645\u06cc\u200c\u062e\u0648\u0627\u0647\u0645",
         NULL}, /* Persian has joiners. */
        {path, "/\u2764\ufe0f", NULL},
        {path, "/Dave\u2019s", NULL},
        {path, "/jo\u200bbs", "U+200B"},
        {path, "/jo\u200dbs", "U+200D"},
        {path, "/\ufeffjobs", "U+FEFF"},
        {path, "/my\u00a0jobs", "U+00A0"},
        {path, "/ jobs", "space"},
        {path, "/jobs /a", "space"},
        {path, "/\u201cjobs\u201d", "quote"},
        {path, "'jobs'", "quote"},
        {path, "/my%20jobs", "%XX"},
        {path, "/job?", "wildcard"},
        {path, "jobs\\\\nightly", " /"},
        {path, "jobs\\nightly", "backslash"},
        {path, "/.holdfast/x", "reserved"},
        {subject, "ci-*", NULL},
        {subject, "system:serviceaccount:prod:web", NULL},
        {subject, "Zo\u00eb|7", NULL},
        {subject, "ci-7 ", "space"},
        {subject, "^ci-.7$", "regular"},
        {subject, "ci%2D7", "%XX"},
        {subject, "mount/web*", "certificate"},
        {certificate, "mount/web*", NULL},
        {certificate, "*", NULL},
        {certificate, "mount/caf\u00e9", "ASCII"},
        {role, "deployer", NULL},
        {role, "de\u00adployer", "U+00AD"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char text[512];
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
        (void)snprintf(text, sizeof text, cases[i].policy, cases[i].name);
#pragma GCC diagnostic pop
        struct policy *policy = parse(text);
        const char *found = policy_n_warnings(policy) > 0 ? policy_warning(policy, 0) : NULL;
        if ((found == NULL) != (cases[i].word == NULL) ||
            (found != NULL &&
             (strstr(found, cases[i].word) == NULL || strncmp(found, "line 2: column ", 15) != 0)))
            fail_msg("%s: %s", text, found != NULL ? found : "no doubt");
        policy_free(policy);
    }
}
