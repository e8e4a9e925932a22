#include "tools/gateway/token/jwt_names.h"

#include "raftstore/base/buf.h"

#include <stdlib.h>

/* ---- Lists ----------------------------------------------------------------------------- */

/* Collects names as consecutive NUL-terminated strings. */
struct name_reader {
    bool words; /* Split strings at spaces (RFC 6749, 3.3). */
    struct buf texts;
    size_t n;
};

static void add_name(struct name_reader *r, const char *text, size_t size)
{
    buf_add(&r->texts, text, size);
    buf_add(&r->texts, "", 1);
    r->n++;
}

static void add_text(struct name_reader *r, const char *text)
{
    if (!r->words) {
        add_name(r, text, strlen(text));
        return;
    }
    while (*text != '\0') {
        size_t size = strcspn(text, " ");
        if (size > 0)
            add_name(r, text, size);
        text += size + (text[size] == ' ');
    }
}

/* Add roles in Zitadel's format: {ROLE: {ORGANIZATION: DOMAIN, ...}, ...}.
 * Return: false for any other object, such as {"roles": [...]}, which indicates an incomplete claim
 * path. */
static bool add_members(struct name_reader *r, const json_t *object)
{
    const char *name;
    const json_t *grants;
    json_object_foreach((json_t *)(uintptr_t)object, name, grants) {
        const char *key;
        const json_t *domain;
        if (json_object_size(grants) == 0)
            return false;
        json_object_foreach((json_t *)(uintptr_t)grants, key, domain) {
            if (!json_is_string(domain))
                return false;
        }
        add_name(r, name, strlen(name));
    }
    return true;
}

static bool add_one(struct name_reader *r, const json_t *value)
{
    if (json_is_object(value))
        return !r->words && add_members(r, value);
    if (json_is_string(value))
        add_text(r, json_string_value(value));
    return json_is_string(value);
}

/* Add one value or an array of values. Return: false if a value is not a name. */
static bool add_all(struct name_reader *r, const json_t *value)
{
    if (!json_is_array(value))
        return add_one(r, value);
    size_t i;
    const json_t *item;
    json_array_foreach(value, i, item) {
        if (!add_one(r, item))
            return false;
    }
    return true;
}

static struct jwt_names take_names(const struct name_reader *r)
{
    struct jwt_names names = {.n = r->n};
    if (r->n == 0)
        return names;
    names.n_bytes = r->n * sizeof *names.names + r->texts.size;
    names.names = xmalloc(names.n_bytes);
    char *text = (char *)(names.names + r->n);
    memcpy(text, r->texts.data, r->texts.size);
    for (size_t i = 0; i < r->n; i++) {
        names.names[i] = text;
        text += strlen(text) + 1;
    }
    return names;
}

void jwt_names_deinit(struct jwt_names *names)
{
    free(names->names);
    *names = (struct jwt_names){0};
}

/* ---- Roles ----------------------------------------------------------------------------- */

/* Decode one JSON pointer step (RFC 6901): "~1" is '/', "~0" is '~'. Return: the rest of the
 * pointer. */
static const char *pointer_step(const char *text, struct buf *name)
{
    for (; *text != '\0' && *text != '/'; text++) {
        char c = *text;
        if (c == '~' && (text[1] == '0' || text[1] == '1'))
            c = *++text == '0' ? '~' : '/';
        buf_add(name, &c, 1);
    }
    return text;
}

static const char *dotted_step(const char *text, struct buf *name)
{
    size_t size = strcspn(text, ".");
    buf_add(name, text, size);
    return text + size;
}

/* Return true if the object has a field like NAME:src1, Entra ID's form of a distributed claim. */
static bool has_link(const json_t *object, const char *name)
{
    const char *key;
    const json_t *value;
    size_t size = strlen(name);
    json_object_foreach((json_t *)(uintptr_t)object, key, value) {
        if (strncmp(key, name, size) == 0 && strncmp(key + size, ":src", 4) == 0)
            return true;
    }
    return false;
}

/* Return true if the token omits all or part of a claim and refers to an external source.
 *
 * This covers distributed claims (OpenID Connect Core, 5.6.2) and Entra ID's overage indicator for
 * more than 200 groups. Entra ID can emit groups as "roles", so an overage also affects missing
 * roles. */
static bool is_elsewhere(const json_t *object, const char *name)
{
    const json_t *value = json_object_get(object, name);
    const json_t *sources = json_object_get(object, "_claim_sources");
    if (json_object_get(json_object_get(object, "_claim_names"), name) != NULL ||
        (json_is_string(value) && json_object_get(sources, json_string_value(value)) != NULL) ||
        has_link(object, name))
        return true;
    if (strcmp(name, "roles") == 0 && value == NULL)
        return is_elsewhere(object, "groups");
    const json_t *hasgroups = json_object_get(object, "hasgroups");
    return strcmp(name, "groups") == 0 && hasgroups != NULL && !json_is_false(hasgroups);
}

/* Return the claim at `path`, or NULL.
 * @ret_elsewhere: set if the token refers to an external source for the claim. */
static const json_t *find_claim(const json_t *claims, const char *path, bool *ret_elsewhere)
{
    const json_t *value = json_object_get(claims, path);
    *ret_elsewhere = is_elsewhere(claims, path);
    if (value != NULL || *ret_elsewhere)
        return value;
    bool pointer = path[0] == '/';
    value = claims;
    const char *rest = pointer ? path + 1 : path;
    for (;;) {
        struct buf name = BUF_INIT;
        rest = pointer ? pointer_step(rest, &name) : dotted_step(rest, &name);
        buf_add(&name, "", 1);
        *ret_elsewhere = is_elsewhere(value, (const char *)name.data);
        value = json_object_get(value, (const char *)name.data);
        buf_deinit(&name);
        if (value == NULL || *ret_elsewhere || *rest == '\0')
            return value;
        rest++;
    }
}

const char *jwt_read_roles(const json_t *claims, const char *path, struct jwt_names *ret)
{
    bool elsewhere = false;
    const json_t *value = find_claim(claims, path, &elsewhere);
    if (elsewhere)
        return "the token omits its subject's groups because there are too many: configure the "
               "provider to send roles, or only the relevant groups";
    struct name_reader r = {.words = strcmp(path, "scope") == 0 || strcmp(path, "scp") == 0};
    bool ok = value == NULL || add_all(&r, value);
    if (ok)
        *ret = take_names(&r);
    buf_deinit(&r.texts);
    return ok ? NULL : "the roles are neither a string nor a list of strings";
}

/* ---- Scopes ---------------------------------------------------------------------------- */

const char *jwt_read_scope(const json_t *claims, const char *scope, bool *ret_has)
{
    const json_t *values[] = {json_object_get(claims, "scope"), json_object_get(claims, "scp")};
    struct name_reader r = {.words = true};
    bool ok = true;
    if (values[0] == NULL && values[1] == NULL) {
        values[0] = json_object_get(claims, "roles");
        r.words = false;
    }
    for (int i = 0; i < 2 && ok; i++)
        ok = values[i] == NULL || add_all(&r, values[i]);
    struct jwt_names names = take_names(&r);
    *ret_has = false;
    for (size_t i = 0; i < names.n; i++)
        *ret_has = *ret_has || strcmp(names.names[i], scope) == 0;
    jwt_names_deinit(&names);
    buf_deinit(&r.texts);
    return ok ? NULL : "the scopes are neither a string nor a list of strings";
}
