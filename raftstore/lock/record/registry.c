#include "raftstore/lock/registry.h"

#include "raftstore/lock/layer_record.h"
#include "raftstore/lock/registry_users.h"
#include "raftstore/lock/restore.h"

#include <errno.h>
#include <stdlib.h>

struct registry_entry {
    struct registry_record record; /* Must be first.  Its strings follow the entry. */
    RB_ENTRY(registry_entry) link;
};

static int entry_order(const struct registry_entry *a, const struct registry_entry *b)
{
    int order = bytes_compare(a->record.name, b->record.name);
    return order != 0 ? order : bytes_compare(a->record.key, b->record.key);
}

RB_PROTOTYPE(registry_tree, registry_entry, link, entry_order)
RB_GENERATE(registry_tree, registry_entry, link, entry_order)

/* Return the first entry at or after a key. */
static struct registry_entry *seek(const struct lock_table *t, struct bytes name, struct bytes key)
{
    struct registry_entry wanted = {.record = {.name = name, .key = key}};
    return RB_NFIND(registry_tree, (struct registry_tree *)(uintptr_t)&t->registry, &wanted);
}

static struct registry_entry *first(const struct lock_table *t)
{
    return seek(t, bytes_str(""), bytes_str(""));
}

static struct registry_entry *next(struct registry_entry *e)
{
    return RB_NEXT(registry_tree, NULL, e);
}

static bool has_name(const struct registry_entry *e, struct bytes name)
{
    return e != NULL && bytes_equal(e->record.name, name);
}

static struct registry_entry *find(const struct lock_table *t, struct bytes name, struct bytes key)
{
    struct registry_entry *e = seek(t, name, key);
    return has_name(e, name) && bytes_equal(e->record.key, key) ? e : NULL;
}

static bool has_prefix(struct bytes name, const char *prefix)
{
    return name.size > strlen(prefix) && memcmp(name.data, prefix, strlen(prefix)) == 0;
}

/* ---- Queries ---- */

const struct registry_record *
registry_find(const struct lock_table *t, struct bytes name, struct bytes key)
{
    const struct registry_entry *e = find(t, name, key);
    return e != NULL ? &e->record : NULL;
}

const struct registry_record *
registry_next(const struct lock_table *t, struct bytes name, struct bytes key)
{
    struct registry_entry *e = find(t, name, key);
    e = e != NULL ? next(e) : seek(t, name, key);
    return e != NULL ? &e->record : NULL;
}

static struct registry_entry *entry_of(const struct registry_record *r)
{
    return (struct registry_entry *)(uintptr_t)r;
}

const struct registry_record *registry_after(const struct registry_record *r)
{
    const struct registry_entry *e = next(entry_of(r));
    return e != NULL ? &e->record : NULL;
}

enum registry_state registry_state(const struct lock_table *t, struct bytes name, struct bytes key)
{
    const struct registry_record *r = registry_find(t, name, key);
    if (r == NULL)
        r = registry_find(t, name, bytes_str(""));
    return r != NULL ? (enum registry_state)r->state : REGISTRY_UNKNOWN;
}

bool registry_has_key(const struct lock_table *t, struct bytes name, enum registry_state state)
{
    for (struct registry_entry *e = seek(t, name, bytes_str("")); has_name(e, name); e = next(e))
        if (e->record.key.size > 0 && e->record.state == state)
            return true;
    return false;
}

bool registry_may_import(const struct lock_table *t, struct bytes name, struct bytes key)
{
    enum registry_state state = registry_state(t, name, key);
    if (!has_prefix(name, "node/"))
        return state == REGISTRY_UNKNOWN;
    /* A member has the state REMOVED if its removal was not committed, or after a restore. */
    return (state == REGISTRY_UNKNOWN || state == REGISTRY_REMOVED) &&
           !registry_has_key(t, name, REGISTRY_RECORDED);
}

/* ---- Changes ---- */

/* Add a record to the digest and the totals, or subtract it from them. */
static void count(struct lock_table *t, const struct registry_record *r, bool add)
{
    digest_record(t, r, add);
    if (!registry_is_user(r->name))
        t->n_records = add ? t->n_records + 1 : t->n_records - 1;
    else if (r->state < REGISTRY_REMOVED)
        t->users_version =
            add ? t->users_version + digest_of_record(r) : t->users_version - digest_of_record(r);
}

static void drop(struct lock_table *t, struct registry_entry *e)
{
    count(t, &e->record, false);
    (void)RB_REMOVE(registry_tree, &t->registry, e);
    free(e);
}

void registry_drop(struct lock_table *t, const struct registry_record *r)
{
    drop(t, entry_of(r));
}

enum lock_code
registry_put(struct lock_table *t, struct registry_record r, enum registry_state state)
{
    struct registry_entry *old = find(t, r.name, r.key);
    bool uses_reserve = state >= REGISTRY_REMOVED || r.key.size == 0 || t->importing;
    if (old == NULL && !registry_is_user(r.name) &&
        t->n_records >= (uses_reserve ? 2 : 1) * REGISTRY_RECORDS_MAX)
        return LOCK_LIMIT;
    struct registry_entry *e = xmalloc(sizeof *e + r.name.size + r.key.size + r.value.size);
    struct bytes *strings[] = {&r.name, &r.key, &r.value};
    char *p = (char *)(e + 1);
    for (unsigned i = 0; i < sizeof strings / sizeof strings[0]; i++) {
        if (strings[i]->size > 0)
            memcpy(p, strings[i]->data, strings[i]->size);
        strings[i]->data = p;
        p += strings[i]->size;
    }
    r.state = state;
    e->record = r;
    if (old != NULL)
        drop(t, old);
    (void)RB_INSERT(registry_tree, &t->registry, e);
    count(t, &e->record, true);
    return LOCK_OK;
}

/* Set the state of an entry, unless it already has a stricter one. */
static void
restrict_entry(struct lock_table *t, struct registry_entry *e, enum registry_state state)
{
    if (e->record.state >= state)
        return;
    count(t, &e->record, false);
    e->record.state = state;
    count(t, &e->record, true);
}

/* Restrict one key, or all keys of the name if the key is empty. */
static enum lock_code
restrict_keys(struct lock_table *t, struct registry_record r, enum registry_state state)
{
    if (find(t, r.name, r.key) == NULL && registry_put(t, r, state) != LOCK_OK)
        return LOCK_LIMIT;
    for (struct registry_entry *e = find(t, r.name, r.key); has_name(e, r.name); e = next(e))
        if (r.key.size == 0 || bytes_equal(e->record.key, r.key))
            restrict_entry(t, e, state);
    return LOCK_OK;
}

static enum lock_code issue(struct lock_table *t, struct registry_record r)
{
    const struct registry_record *old = registry_find(t, r.name, r.key);
    if (old != NULL && old->state >= REGISTRY_REMOVED)
        return LOCK_BROKEN;
    if (registry_put(t, r, REGISTRY_RECORDED) != LOCK_OK)
        return LOCK_LIMIT;
    for (struct registry_entry *e = seek(t, r.name, bytes_str("")); has_name(e, r.name);
         e = next(e))
        if (!bytes_equal(e->record.key, r.key))
            restrict_entry(t, e, REGISTRY_EXCLUDED);
    return LOCK_OK;
}

static bool is_taken(const struct lock_table *t, struct registry_record r)
{
    enum registry_state state = registry_state(t, r.name, r.key);
    return state != REGISTRY_RECORDED &&
           (registry_has_key(t, r.name, REGISTRY_RECORDED) ||
            (has_prefix(r.name, "node/") && state >= REGISTRY_REMOVED));
}

static enum lock_code remove_node(struct lock_table *t, struct registry_record r)
{
    for (struct registry_entry *e = first(t); e != NULL; e = next(e))
        if (e->record.node_id == r.node_id && has_prefix(e->record.name, "client/"))
            restrict_entry(t, e, REGISTRY_EXCLUDED);
    return restrict_keys(t, r, REGISTRY_REMOVED);
}

/* Several hosts import one certificate, but only the host with the private key names its node. */
static enum lock_code import(struct lock_table *t, struct registry_record r)
{
    const struct registry_record *old = registry_find(t, r.name, r.key);
    if (registry_may_import(t, r.name, r.key))
        return registry_put(t, r, REGISTRY_RECORDED);
    if (old == NULL || old->node_id != 0)
        return LOCK_OK;
    r.value = old->value;
    return registry_put(t, r, (enum registry_state)old->state);
}

static bool is_valid(const struct lock_table *t, struct registry_record r)
{
    return !old_rejects_registry(t) && r.name.size > 0 && r.name.size <= REGISTRY_NAME_BYTES_MAX &&
           r.key.size <= REGISTRY_NAME_BYTES_MAX && r.value.size <= REGISTRY_VALUE_BYTES_MAX;
}

enum lock_code registry_apply(struct lock_table *t, const struct lock_command *c)
{
    struct registry_record r = {
        .name = c->owner, .key = c->host, .value = c->note, .node_id = c->node_id};
    if (is_valid(t, r) && !old_user_is_certificate(t) && registry_is_user(r.name))
        return registry_users_apply(t, c->limit, r);
    if (!is_valid(t, r) || (r.key.size == 0 && c->limit < REGISTRY_REVOKE))
        return LOCK_INVALID;
    struct registry_entry *old = find(t, r.name, r.key);
    switch (c->limit) {
    case REGISTRY_IMPORT:
        return import(t, r);
    case REGISTRY_ISSUE:
        return issue(t, r);
    case REGISTRY_JOIN:
        return is_taken(t, r) ? LOCK_EXISTS : issue(t, r);
    case REGISTRY_UPDATE:
        if (old == NULL)
            return LOCK_NOT_FOUND;
        r.node_id = old->record.node_id;
        return registry_put(t, r, (enum registry_state)old->record.state);
    case REGISTRY_REVOKE:
        return restrict_keys(t, r, REGISTRY_REVOKED);
    case REGISTRY_FORGET:
        if (old != NULL && old->record.state < REGISTRY_REMOVED &&
            bytes_equal(old->record.value, r.value))
            drop(t, old);
        return LOCK_OK;
    case REGISTRY_ADD_NODE:
        if (old != NULL && old->record.state == REGISTRY_REVOKED)
            return LOCK_BROKEN;
        return registry_put(t, r, REGISTRY_EXCLUDED);
    case REGISTRY_REMOVE_NODE:
        return remove_node(t, r);
    default:
        return LOCK_INVALID;
    }
}

enum lock_code registry_merge(struct lock_table *t, struct registry_record r)
{
    if (!is_valid(t, r) || r.state == REGISTRY_UNKNOWN)
        return LOCK_INVALID;
    enum registry_state state = registry_state(t, r.name, r.key);
    bool is_new = find(t, r.name, r.key) == NULL && (state < REGISTRY_REMOVED || r.state == state);
    return is_new || r.state > state ? registry_put(t, r, (enum registry_state)r.state) : LOCK_OK;
}

enum lock_code registry_replace(struct lock_table *t, struct registry_record r)
{
    if (!is_valid(t, r) || r.state == REGISTRY_UNKNOWN)
        return LOCK_INVALID;
    const struct registry_record *old = registry_find(t, r.name, r.key);
    return old != NULL && old->state >= REGISTRY_REMOVED
               ? LOCK_BROKEN
               : registry_put(t, r, (enum registry_state)r.state);
}

void registry_unbind_nodes(struct lock_table *t)
{
    for (struct registry_entry *e = first(t), *following; e != NULL; e = following) {
        following = next(e);
        if (has_prefix(e->record.name, "node/") && e->record.state < REGISTRY_REMOVED)
            drop(t, e);
    }
}

/* ---- Snapshots ---- */

int registry_export(const struct lock_table *t,
                    int (*visit)(void *arg, const struct lock_row *row),
                    void *arg)
{
    int rv = 0;
    for (struct registry_entry *e = first(t); e != NULL && rv == 0; e = next(e))
        rv = visit(arg, &(struct lock_row){.type = LOCK_ROW_RECORD, .record = e->record});
    return rv;
}

int registry_import(struct lock_table *t, const struct lock_row *row)
{
    const struct registry_record r = row->record;
    if (!is_valid(t, r) || r.state == REGISTRY_UNKNOWN || r.state > REGISTRY_REVOKED ||
        find(t, r.name, r.key) != NULL)
        return -EINVAL;
    return registry_put(t, r, (enum registry_state)r.state) == LOCK_OK ? 0 : -EINVAL;
}

void registry_digest(struct lock_table *sum, const struct lock_table *t)
{
    for (struct registry_entry *e = first(t); e != NULL; e = next(e))
        digest_record(sum, &e->record, true);
}

void registry_free(struct lock_table *t)
{
    while (!RB_EMPTY(&t->registry))
        drop(t, RB_ROOT(&t->registry));
}
