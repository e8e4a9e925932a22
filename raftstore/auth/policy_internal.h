/* The in-memory form of an access policy, shared by the parser and the evaluator. */
#ifndef HOLDFAST_AUTH_POLICY_INTERNAL_H
#define HOLDFAST_AUTH_POLICY_INTERNAL_H

#include "raftstore/auth/policy.h"

#include <stdint.h>

/* Maximum number of roles in a policy, so that a set of roles fits on the stack. */
#define POLICY_ROLES_MAX 1024
/* Maximum number of lint warnings kept, so that they cannot flood the log. */
#define POLICY_WARNINGS_MAX 20

struct policy_rule {
    unsigned verbs; /* Bit mask of the rule's verbs: 1 << enum policy_verb for each. */
    /* Paths that the rule covers; owned. In Unicode NFC, without leading or trailing slashes; "" =
     * root. */
    char **paths;
    size_t n_paths;
};

struct policy_role {
    char *name; /* Owned; normalized to Unicode NFC. */
    struct policy_rule *allow;
    size_t n_allow;
    struct policy_rule *deny;
    size_t n_deny;
};

struct policy_binding {
    enum policy_kind kind;
    /* Subject or certificate names that the binding matches; owned. In Unicode NFC, with at most
     * one '*', which matches any bytes. */
    char *pattern;
    uint16_t *roles; /* Owned; indexes into policy.roles. */
    size_t n_roles;
};

struct policy {
    struct policy_role *roles; /* Sorted by name. Names may repeat after normalization. */
    size_t n_roles;
    struct policy_binding *bindings;
    size_t n_bindings;
    char *warnings[POLICY_WARNINGS_MAX]; /* Owned. */
    size_t n_warnings;
};

struct policy_role_set {
    uint64_t words[POLICY_ROLES_MAX / 64];
};

static inline bool policy_role_set_has(const struct policy_role_set *set, size_t i)
{
    return (set->words[i / 64] >> (i % 64) & 1) != 0;
}

/* A subject with its names normalized to NFC (unicode.h), like all names in a policy. */
struct policy_composed {
    struct policy_subject subject;
    const char **roles; /* Owned copy of the role list, or NULL. ASCII names stay borrowed. */
    char **owned;
    size_t n_owned, n_owned_alloc;
};

void policy_subject_compose(const struct policy_subject *given, struct policy_composed *ret);
void policy_composed_deinit(struct policy_composed *c);

/* Return `name` in NFC. The caller frees the result. */
char *policy_name_compose(const char *name);

/* The kinds of names in a policy. */
enum policy_name {
    POLICY_NAME_PATH,
    POLICY_NAME_SUBJECT,
    POLICY_NAME_CERTIFICATE,
    POLICY_NAME_ROLE
};

/* Check a name for a likely mistake. Return: true if a warning was appended to `out`. */
bool policy_lint_name(enum policy_name kind, const char *name, struct buf *out);

/* Append /locks and the mount points of this host's Holdfast mounts, each NUL-terminated. */
void policy_mounts_read(struct buf *out);

/* Return the length of the longest entry of `mounts` that is `path` or a parent of it, or 0. */
size_t policy_mounts_match(struct bytes mounts, const char *path);

/* Like policy_parse(), and warn about paths that start with an entry of `mounts`. */
int policy_parse_with_mounts(struct bytes text,
                             struct bytes mounts,
                             struct policy **ret_policy,
                             char **ret_message);

/* Add the roles of a normalized subject to `set`: its own known roles and those of matching
 * bindings. */
void policy_collect_roles(const struct policy *policy,
                          const struct policy_subject *subject,
                          struct policy_role_set *set);

/* Return the index of the first role with this normalized name, or -1. */
int policy_find_role(const struct policy *policy, const char *name);

/* Strip leading slashes. Return: false if the rest is not a valid path; "" is valid. */
bool policy_path_normalize(struct bytes path, struct bytes *ret);

#endif
