#include "tools/gateway/token/jwks.h"

#include "raftstore/auth/json.h"
#include "raftstore/base/buf.h"
#include "tools/gateway/token/jwk.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

struct jwks {
    struct jwk keys[JWKS_KEYS_MAX];
    size_t n_keys;
    struct jwks_skipped skipped[JWKS_KEYS_MAX]; /* Unusable keys; their names are owned. */
    size_t n_skipped;
};

/* Add a key to the usable or the skipped list. `place` is its 1-based position in the document. */
static void add_key(struct jwks *keys, const json_t *object, size_t place)
{
    const char *wrong = jwk_read(object, &keys->keys[keys->n_keys]);
    if (wrong == NULL) {
        keys->n_keys++;
        return;
    }
    const char *kid = json_string_value(json_object_get(object, "kid"));
    const char *use = json_string_value(json_object_get(object, "use"));
    char name[32];
    (void)snprintf(name, sizeof name, "number %zu", place);
    keys->skipped[keys->n_skipped++] = (struct jwks_skipped){
        .name = xstrdup(kid != NULL ? kid : name),
        .reason = wrong,
        .encrypts = use != NULL && strcmp(use, "enc") == 0,
    };
}

static const char *parse_keys(struct jwks *keys, const json_t *array)
{
    /* Private parameters of RSA, EC and OKP keys. Any one of them compromises the key. */
    static const char *const private_names[] = {"d", "p", "q", "dp", "dq", "qi", "oth"};
    size_t i;
    const json_t *jwk;
    json_array_foreach(array, i, jwk) {
        if (!json_is_object(jwk))
            return "a key in the key set is not an object";
        for (size_t k = 0; k < sizeof private_names / sizeof private_names[0]; k++)
            if (json_object_get(jwk, private_names[k]) != NULL)
                return "the key set contains a private key, so any reader can sign tokens; "
                       "generate new keys";
    }
    json_array_foreach(array, i, jwk)
        add_key(keys, jwk, i + 1);
    return NULL;
}

int jwks_parse(struct bytes document, struct jwks **ret_keys, const char **ret_message)
{
    const char *wrong = NULL;
    json_t *root = NULL;
    struct jwks *keys = xcalloc(1, sizeof *keys);
    if (document.size > JWKS_BYTES_MAX)
        wrong = "the key set is longer than 256 KiB";
    else if ((root = json_parse_object(document, NULL)) == NULL)
        wrong = "the key set is not a JSON object, or has a duplicate field";
    const json_t *array = json_object_get(root, "keys");
    if (wrong == NULL && !json_is_array(array))
        wrong = "the key set has no array \"keys\"";
    else if (wrong == NULL && json_array_size(array) > JWKS_KEYS_MAX)
        wrong = "the key set has more than 64 keys";
    if (wrong == NULL)
        wrong = parse_keys(keys, array);
    json_decref(root);
    if (wrong != NULL) {
        jwks_free(keys);
        *ret_message = wrong;
        return -EINVAL;
    }
    *ret_keys = keys;
    return 0;
}

void jwks_free(struct jwks *keys)
{
    if (keys == NULL)
        return;
    for (size_t i = 0; i < keys->n_keys; i++)
        jwk_deinit(&keys->keys[i]);
    for (size_t i = 0; i < keys->n_skipped; i++)
        free(keys->skipped[i].name);
    free(keys);
}

size_t jwks_n_usable(const struct jwks *keys)
{
    return keys->n_keys;
}

const char *jwks_kid(const struct jwks *keys, size_t i)
{
    assert(i < keys->n_keys);
    return keys->keys[i].kid;
}

size_t jwks_n_skipped(const struct jwks *keys)
{
    return keys->n_skipped;
}

const struct jwks_skipped *jwks_skipped(const struct jwks *keys, size_t i)
{
    assert(i < keys->n_skipped);
    return &keys->skipped[i];
}

bool jwks_equal(const struct jwks *a, const struct jwks *b)
{
    if (a->n_keys != b->n_keys)
        return false;
    for (size_t i = 0; i < a->n_keys; i++)
        if (!jwk_equal(&a->keys[i], &b->keys[i]))
            return false;
    return true;
}

int jwks_verify(const struct jwks *keys,
                const char *alg,
                const char *kid,
                struct bytes text,
                struct bytes signature)
{
    struct jwk_signed s;
    if (!jwk_signed_init(&s, alg, text, signature))
        return JWKS_NO_ALGORITHM;
    int result = JWKS_NO_KEY;
    for (const struct jwk *key = keys->keys; key < keys->keys + keys->n_keys; key++) {
        bool named = kid != NULL && key->kid != NULL;
        if (!jwk_checks(key, alg) || (named && strcmp(key->kid, kid) != 0))
            continue;
        if (jwk_verify(key, &s))
            return 0;
        if (named)
            result = JWKS_MISMATCH;
    }
    return result;
}
