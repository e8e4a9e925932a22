#include "raftstore/auth/policy_rights.h"

#include "raftstore/auth/policy_internal.h"
#include "raftstore/auth/siphash.h"
#include "raftstore/auth/unicode.h"
#include "raftstore/base/lock_name.h"

#include <stdlib.h>

/* Policy paths sorted by policy_tree_order(). After list_tidy(), none lies below another. */
struct path_list {
    struct bytes *paths;
    size_t n;
    size_t n_alloc;
};

struct policy_rights {
    struct path_list allowed[POLICY_N_VERBS];
    struct path_list denied[POLICY_N_VERBS];
    struct path_list any_denied; /* The denied paths of all verbs, including nested ones. */
    bool vary[POLICY_N_VERBS];   /* An allowed path contains non-ASCII characters. */
    char **own;                  /* The subject's own paths in NFC; owned. */
    size_t n_own, n_own_alloc;
};

int policy_tree_order(struct bytes a, struct bytes b)
{
    const unsigned char *p = a.data, *q = b.data;
    size_t n = a.size < b.size ? a.size : b.size;
    size_t i = 0;
    while (i < n && p[i] == q[i])
        i++;
    if (i == n)
        return (a.size > b.size) - (a.size < b.size);
    int left = p[i] == '/' ? 0 : p[i], right = q[i] == '/' ? 0 : q[i];
    return (left > right) - (left < right);
}

static int compare_paths(const void *a, const void *b)
{
    return policy_tree_order(*(const struct bytes *)a, *(const struct bytes *)b);
}

/* Return the number of paths in the list that sort before or equal to `path`. */
static size_t position(const struct path_list *list, struct bytes path)
{
    size_t low = 0, high = list->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (policy_tree_order(list->paths[middle], path) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Return true if a listed path covers `path`. Only the nearest predecessor can, because listed
 * paths are never nested. */
static bool list_covers(const struct path_list *list, struct bytes path)
{
    size_t i = position(list, path);
    return i > 0 && policy_path_covers(list->paths[i - 1], path);
}

static void list_add(struct path_list *list, const char *path)
{
    ARRAY_RESERVE(list->paths, list->n, list->n_alloc);
    list->paths[list->n++] = bytes_str(path);
}

static void list_sort(struct path_list *list)
{
    if (list->n > 0)
        qsort(list->paths, list->n, sizeof *list->paths, compare_paths);
}

/* Sort the list and remove paths that are covered by another entry or by `without`. */
static void list_tidy(struct path_list *list, const struct path_list *without)
{
    size_t n = 0;
    list_sort(list);
    for (size_t i = 0; i < list->n; i++) {
        bool within = n > 0 && policy_path_covers(list->paths[n - 1], list->paths[i]);
        if (!within && (without == NULL || !list_covers(without, list->paths[i])))
            list->paths[n++] = list->paths[i];
    }
    list->n = n;
}

static void gather(const struct policy *policy,
                   const struct policy_role_set *set,
                   enum policy_verb verb,
                   bool deny,
                   struct path_list *ret)
{
    for (size_t i = 0; i < policy->n_roles; i++) {
        const struct policy_role *r = &policy->roles[i];
        if (!policy_role_set_has(set, i))
            continue;
        const struct policy_rule *rules = deny ? r->deny : r->allow;
        for (size_t k = 0; k < (deny ? r->n_deny : r->n_allow); k++)
            for (size_t m = 0; m < rules[k].n_paths && (rules[k].verbs & 1u << verb) != 0; m++)
                list_add(ret, rules[k].paths[m]);
    }
}

static void allow_own(struct policy_rights *rights, const char *const *paths)
{
    for (; *paths != nullptr; paths++) {
        char *composed = policy_name_compose(*paths);
        ARRAY_RESERVE(rights->own, rights->n_own, rights->n_own_alloc);
        rights->own[rights->n_own++] = composed;
        list_add(&rights->allowed[POLICY_READ], composed);
        list_add(&rights->allowed[POLICY_ACQUIRE], composed);
        list_add(&rights->allowed[POLICY_BREAK], composed);
    }
}

struct policy_rights *policy_resolve(const struct policy *policy,
                                     const struct policy_subject *subject)
{
    static const struct policy no_rules;
    struct policy_rights *rights = xcalloc(1, sizeof *rights);
    struct policy_role_set set = {0};
    struct policy_composed who;
    if (policy == nullptr)
        policy = &no_rules;
    if (subject->paths != nullptr)
        allow_own(rights, subject->paths);
    policy_subject_compose(subject, &who);
    policy_collect_roles(policy, &who.subject, &set);
    policy_composed_deinit(&who);
    for (int verb = 0; verb < POLICY_N_VERBS; verb++) {
        gather(policy, &set, (enum policy_verb)verb, true, &rights->denied[verb]);
        gather(policy, &set, (enum policy_verb)verb, true, &rights->any_denied);
        if (subject->paths == nullptr)
            gather(policy, &set, (enum policy_verb)verb, false, &rights->allowed[verb]);
        list_tidy(&rights->denied[verb], NULL);
        list_tidy(&rights->allowed[verb], &rights->denied[verb]);
        for (size_t i = 0; i < rights->allowed[verb].n; i++)
            rights->vary[verb] |= !unicode_is_ascii(rights->allowed[verb].paths[i]);
    }
    list_sort(&rights->any_denied);
    return rights;
}

void policy_rights_free(struct policy_rights *rights)
{
    if (rights == NULL)
        return;
    for (int verb = 0; verb < POLICY_N_VERBS; verb++) {
        free(rights->allowed[verb].paths);
        free(rights->denied[verb].paths);
    }
    free(rights->any_denied.paths);
    while (rights->n_own > 0)
        free(rights->own[--rights->n_own]);
    free(rights->own);
    free(rights);
}

typedef bool
rights_check_fn(const struct policy_rights *rights, enum policy_verb verb, struct bytes path);

static bool list_is_within(const struct path_list *list, struct bytes path)
{
    size_t i = position(list, path);
    return i < list->n && policy_path_covers(path, list->paths[i]);
}

static bool denies(const struct policy_rights *rights, enum policy_verb verb, struct bytes path)
{
    return list_covers(&rights->denied[verb], path);
}

static bool covers(const struct policy_rights *rights, enum policy_verb verb, struct bytes path)
{
    return list_covers(&rights->allowed[verb], path) && !denies(rights, verb, path);
}

/* Return true if a lock or file at `path` would affect a denied path further down. */
static bool is_above_denied(const struct policy_rights *rights, struct bytes path)
{
    return list_is_within(&rights->any_denied, path) ||
           (lock_name_is_tree(path) &&
            list_is_within(&rights->denied[POLICY_ACQUIRE], lock_name_tree(path)));
}

static bool allows(const struct policy_rights *rights, enum policy_verb verb, struct bytes path)
{
    return covers(rights, verb, path) && !(verb == POLICY_ACQUIRE && is_above_denied(rights, path));
}

static bool
allows_below(const struct policy_rights *rights, enum policy_verb verb, struct bytes path)
{
    const struct path_list *list = &rights->allowed[verb];
    if (list_covers(list, path))
        return !list_covers(&rights->denied[verb], path);
    return list_is_within(list, path);
}

[[gnu::noinline]] static bool check_composed(rights_check_fn *check,
                                             const struct policy_rights *rights,
                                             enum policy_verb verb,
                                             struct bytes path)
{
    struct buf composed = BUF_INIT;
    unicode_compose(path, &composed);
    bool allowed = check(rights, verb, buf_bytes(&composed));
    buf_deinit(&composed);
    return allowed;
}

bool policy_rights_allow(const struct policy_rights *rights,
                         enum policy_verb verb,
                         struct bytes path)
{
    return unicode_is_ascii(path) ? allows(rights, verb, path)
                                  : check_composed(allows, rights, verb, path);
}

bool policy_rights_everywhere(const struct policy_rights *rights, enum policy_verb verb)
{
    return rights->denied[verb].n == 0 && covers(rights, verb, bytes_str(""));
}

bool policy_is_unconfined(const struct policy *policy, const char *user)
{
    if (policy == nullptr)
        return false;
    struct policy_rights *rights =
        policy_resolve(policy, &(struct policy_subject){.kind = POLICY_TOKEN, .name = user});
    bool is_unconfined = covers(rights, POLICY_ACQUIRE, bytes_str(""));
    policy_rights_free(rights);
    return is_unconfined;
}

bool policy_denies_any(const struct policy *policy,
                       const struct policy_subject *subject,
                       enum policy_verb verb)
{
    struct policy_rights *rights = policy != nullptr ? policy_resolve(policy, subject) : nullptr;
    bool denies = rights != nullptr && rights->denied[verb].n > 0;
    policy_rights_free(rights);
    return denies;
}

bool policy_rights_cover(const struct policy_rights *rights,
                         enum policy_verb verb,
                         struct bytes path)
{
    return unicode_is_ascii(path) ? covers(rights, verb, path)
                                  : check_composed(covers, rights, verb, path);
}

bool policy_rights_deny(const struct policy_rights *rights,
                        enum policy_verb verb,
                        struct bytes path)
{
    return unicode_is_ascii(path) ? denies(rights, verb, path)
                                  : check_composed(denies, rights, verb, path);
}

bool policy_rights_below(const struct policy_rights *rights,
                         enum policy_verb verb,
                         struct bytes path)
{
    return unicode_is_ascii(path) ? allows_below(rights, verb, path)
                                  : check_composed(allows_below, rights, verb, path);
}

bool policy_rights_paths_vary(const struct policy_rights *rights, enum policy_verb verb)
{
    return rights->vary[verb];
}

bool policy_rights_any(const struct policy_rights *rights)
{
    for (int verb = 0; verb < POLICY_N_VERBS; verb++)
        if (rights->allowed[verb].n > 0)
            return true;
    return false;
}

static uint64_t list_hash(const struct path_list *list, uint64_t hash)
{
    for (size_t i = 0; i < list->n; i++)
        hash = siphash((const uint64_t[2]){hash, list->n}, list->paths[i]);
    return hash;
}

uint64_t policy_rights_hash(const struct policy_rights *rights, enum policy_verb verb)
{
    /* The increment tells an allowed path from the same path in the other list. */
    return list_hash(&rights->denied[verb], list_hash(&rights->allowed[verb], 0) + 1);
}

size_t policy_rights_paths(const struct policy_rights *rights,
                           enum policy_verb verb,
                           const struct bytes **ret)
{
    *ret = rights->allowed[verb].paths;
    return rights->allowed[verb].n;
}
