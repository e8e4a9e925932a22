/* A policy is a set of statements: "ROLE allows or denies VERB on PATH" and "PATTERN has ROLE".  The
 * digest is a hash of the sorted hashes of those statements. */
#include "raftstore/auth/policy_digest.h"

#include "raftstore/auth/policy_internal.h"
#include "raftstore/auth/siphash.h"

#include <stdlib.h>

struct hashes {
    uint64_t *items;
    size_t n, n_alloc;
};

static uint64_t hash_text(uint64_t previous, const char *text)
{
    return siphash((const uint64_t[]){previous, 0}, bytes_str(text));
}

static void add(struct hashes *set, uint64_t hash)
{
    ARRAY_RESERVE(set->items, set->n, set->n_alloc);
    set->items[set->n++] = hash;
}

static void add_rules(struct hashes *set, uint64_t seed, const struct policy_rule *rules, size_t n)
{
    for (const struct policy_rule *rule = rules; n-- > 0; rule++)
        for (enum policy_verb verb = 0; verb < POLICY_N_VERBS; verb++)
            for (size_t i = 0; (rule->verbs >> verb & 1) != 0 && i < rule->n_paths; i++)
                add(set, hash_text(hash_text(seed, policy_verb_name(verb)), rule->paths[i]));
}

static int compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

uint64_t policy_digest(const struct policy *policy)
{
    struct hashes set = {0};
    uint64_t digest = 0;
    for (size_t i = 0; i < policy->n_roles; i++) {
        const struct policy_role *role = &policy->roles[i];
        uint64_t name = hash_text(0, role->name);
        add_rules(&set, hash_text(name, "allow"), role->allow, role->n_allow);
        add_rules(&set, hash_text(name, "deny"), role->deny, role->n_deny);
    }
    for (size_t i = 0; i < policy->n_bindings; i++) {
        const struct policy_binding *b = &policy->bindings[i];
        uint64_t pattern = hash_text(b->kind == POLICY_TOKEN ? 1 : 2, b->pattern);
        for (size_t k = 0; k < b->n_roles; k++)
            add(&set, hash_text(pattern, policy->roles[b->roles[k]].name));
    }
    if (set.n > 0)
        qsort(set.items, set.n, sizeof set.items[0], compare);
    for (size_t i = 0; i < set.n; i++)
        if (i == 0 || set.items[i] != set.items[i - 1])
            digest = siphash((const uint64_t[]){digest, set.items[i]}, bytes_str(""));
    free(set.items);
    return digest != 0 ? digest : 1;
}
