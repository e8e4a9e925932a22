#include "raftstore/lock/registry_users.h"

#include "raftstore/lock/layer_record.h"

/* What one pass over the records of all users finds. */
struct user_totals {
    unsigned n_valid, n_revoked;
    uint64_t next_serial;
    const struct registry_record *oldest_revoked;
};

/* ---- Queries ---- */

bool registry_is_user(struct bytes name)
{
    size_t n = strlen(LOCK_USER_RECORD);
    return name.size > n && memcmp(name.data, LOCK_USER_RECORD, n) == 0;
}

static bool is_valid(const struct registry_record *r)
{
    return r->state < REGISTRY_REMOVED;
}

/* Return the record of any user after `r`, or the first if `r` is NULL. */
static const struct registry_record *next_record(const struct lock_table *t,
                                                 const struct registry_record *r)
{
    r = r != NULL ? registry_after(r)
                  : registry_next(t, bytes_str(LOCK_USER_RECORD), bytes_str(""));
    return r != NULL && registry_is_user(r->name) ? r : NULL;
}

const struct registry_record *registry_users_next(const struct lock_table *t,
                                                  const struct registry_record *r)
{
    do
        r = next_record(t, r);
    while (r != NULL && !is_valid(r));
    return r;
}

/* Return the first valid password of `name` at or after `r`, or NULL. */
static const struct registry_record *skip_revoked(const struct registry_record *r,
                                                  struct bytes name)
{
    for (; r != NULL && bytes_equal(r->name, name); r = registry_after(r))
        if (is_valid(r))
            return r;
    return NULL;
}

static const struct registry_record *first_password(const struct lock_table *t, struct bytes name)
{
    return skip_revoked(registry_next(t, name, bytes_str("")), name);
}

static const struct registry_record *next_password(const struct registry_record *r)
{
    return skip_revoked(registry_after(r), r->name);
}

const struct registry_record *registry_users_find(const struct lock_table *t, struct bytes name)
{
    const struct registry_record *first = first_password(t, name);
    for (const struct registry_record *r = first; r != NULL; r = next_password(r))
        if (r->state == REGISTRY_RECORDED)
            return r;
    return first;
}

uint64_t registry_users_version(const struct lock_table *t)
{
    return t->users_version | 1;
}

static struct user_totals totals_of(const struct lock_table *t)
{
    struct user_totals totals = {.next_serial = 1};
    for (const struct registry_record *r = next_record(t, NULL); r != NULL; r = next_record(t, r)) {
        if (r->serial >= totals.next_serial)
            totals.next_serial = r->serial + 1;
        if (is_valid(r)) {
            totals.n_valid++;
            continue;
        }
        totals.n_revoked++;
        if (totals.oldest_revoked == NULL || r->serial < totals.oldest_revoked->serial)
            totals.oldest_revoked = r;
    }
    return totals;
}

/* Return the user that a command's caller has read, or NULL if it has been removed since. */
static const struct registry_record *addressed_user(const struct lock_table *t,
                                                    struct registry_record c)
{
    const struct registry_record *user = registry_users_find(t, c.name);
    const struct registry_record *removal = registry_find(t, c.name, bytes_str(""));
    if (user == NULL || user->serial == c.serial)
        return user;
    return removal != NULL && removal->serial > c.serial ? NULL : user;
}

/* ---- Changes ---- */

/* The registry's limit does not count users, so storing their records cannot fail. */
static void store(struct lock_table *t, struct registry_record r, enum registry_state state)
{
    (void)registry_put(t, r, state);
}

static void revoke_key(struct lock_table *t, struct bytes name, struct bytes key, uint64_t serial)
{
    store(t, (struct registry_record){.name = name, .key = key, .serial = serial},
          REGISTRY_REVOKED);
}

/* Revoke the passwords of c.name, except c.key. */
static void revoke_others(struct lock_table *t, struct registry_record c, uint64_t serial)
{
    for (const struct registry_record *r = first_password(t, c.name), *next; r != NULL; r = next) {
        next = next_password(r);
        if (!bytes_equal(r->key, c.key))
            revoke_key(t, c.name, r->key, serial);
    }
}

static void forget_oldest(struct lock_table *t)
{
    for (struct user_totals totals = totals_of(t);
         totals.n_revoked > REGISTRY_REVOKED_PASSWORDS_MAX; totals = totals_of(t))
        registry_drop(t, totals.oldest_revoked);
}

/* Revoke one password or, if the key is empty, the user. */
static enum lock_code revoke_now(struct lock_table *t, struct registry_record c)
{
    const struct registry_record *old = registry_find(t, c.name, c.key);
    bool has_effect = c.key.size == 0 && first_password(t, c.name) != NULL;
    if (old != NULL && !is_valid(old) && !has_effect)
        return LOCK_OK;
    uint64_t serial = totals_of(t).next_serial;
    if (c.key.size == 0)
        revoke_others(t, c, serial);
    revoke_key(t, c.name, c.key, serial);
    /* Without this record, a delayed command could affect the next user of the name. */
    if (old != NULL && first_password(t, c.name) == NULL)
        revoke_key(t, c.name, bytes_str(""), serial);
    forget_oldest(t);
    return LOCK_OK;
}

static enum lock_code add_password(struct lock_table *t, struct registry_record c, bool is_first)
{
    const struct registry_record *old = registry_find(t, c.name, c.key);
    if (old != NULL) /* An earlier attempt of this request was applied. */
        return is_valid(old) ? LOCK_OK : LOCK_CONFLICT;
    const struct registry_record *user =
        is_first ? registry_users_find(t, c.name) : addressed_user(t, c);
    if (is_first != (user == NULL))
        return is_first ? LOCK_NOT_OWNER : LOCK_NOT_FOUND;
    struct user_totals totals = totals_of(t);
    if (totals.n_valid >= REGISTRY_PASSWORDS_MAX)
        return LOCK_TOO_BIG;
    c.value = user != NULL ? user->value : c.value;
    c.serial = user != NULL ? user->serial : totals.next_serial;
    store(t, c, REGISTRY_RECORDED);
    for (const struct registry_record *r = first_password(t, c.name), *next; r != NULL; r = next) {
        next = next_password(r);
        if (r->state == REGISTRY_RECORDED && !bytes_equal(r->key, c.key))
            store(t, *r, REGISTRY_EXCLUDED);
    }
    return LOCK_OK;
}

static enum lock_code finish_rotation(struct lock_table *t, struct registry_record c)
{
    const struct registry_record *user = addressed_user(t, c);
    if (user == NULL)
        return LOCK_NOT_FOUND;
    if (user->state != REGISTRY_RECORDED || !bytes_equal(user->key, c.key))
        return LOCK_CONFLICT;
    revoke_others(t, c, totals_of(t).next_serial);
    forget_oldest(t);
    return LOCK_OK;
}

static enum lock_code set_paths(struct lock_table *t, struct registry_record c)
{
    const struct registry_record *user = addressed_user(t, c);
    if (user == NULL)
        return LOCK_NOT_FOUND;
    if (bytes_equal(user->value, c.value))
        return LOCK_OK;
    if (user->serial != c.serial)
        return LOCK_CONFLICT;
    c.serial = totals_of(t).next_serial;
    for (const struct registry_record *r = first_password(t, c.name), *next; r != NULL; r = next) {
        next = next_password(r);
        c.key = r->key;
        store(t, c, (enum registry_state)r->state);
    }
    return LOCK_OK;
}

enum lock_code registry_users_apply(struct lock_table *t, uint32_t action, struct registry_record r)
{
    bool has_key = r.key.size > 0;
    bool has_paths = r.value.size > 0 && r.value.size <= REGISTRY_PATHS_BYTES_MAX;
    switch (action) {
    case REGISTRY_ADD_USER:
        return has_key && has_paths ? add_password(t, r, true) : LOCK_INVALID;
    case REGISTRY_ADD_PASSWORD:
        return has_key ? add_password(t, r, false) : LOCK_INVALID;
    case REGISTRY_FINISH_ROTATION:
        return has_key ? finish_rotation(t, r) : LOCK_INVALID;
    case REGISTRY_SET_PATHS:
        return has_paths ? set_paths(t, r) : LOCK_INVALID;
    case REGISTRY_REMOVE_USER:
        if (has_key)
            return LOCK_INVALID;
        return addressed_user(t, r) != NULL ? revoke_now(t, r) : LOCK_OK;
    case REGISTRY_REVOKE:
        return revoke_now(t, r);
    default:
        return LOCK_INVALID;
    }
}
