#include "tools/gateway/token/cluster_users.h"

#include "raftstore/base/buf.h"

#include <assert.h>
#include <stdlib.h>

static const json_t *find(const struct cluster_users *users, struct bytes name)
{
    return name.size > 0 ? json_object_getn(users->copy, name.data, name.size) : NULL;
}

const json_t *
cluster_users_paths(const struct cluster_users *users, struct bytes name, const char *digest)
{
    const json_t *user = find(users, name);
    if (json_object_get(json_object_get(user, "digests"), digest) == NULL)
        return NULL;
    return json_object_get(user, "paths");
}

struct bytes cluster_users_find_name(const struct cluster_users *users, struct bytes name)
{
    if (find(users, name) == NULL)
        return bytes_of(NULL, 0);
    char *key = xasprintf("%.*s", (int)name.size, (const char *)name.data);
    const char *found = json_object_iter_key(json_object_iter_at(users->copy, key));
    free(key);
    return bytes_str(found != NULL ? found : "");
}

void cluster_users_replace(struct cluster_users *users, json_t *copy)
{
    json_decref(users->copy);
    users->copy = copy;
}

bool cluster_users_await(struct cluster_users *users, struct auth_waiter *waiter)
{
    assert(!waiter->waits);
    if (users->n_waiters >= users->waiters_max)
        return false;
    users->n_waiters++;
    waiter->waits = true;
    LIST_INSERT_HEAD(&users->next, waiter, entry);
    users->on_wait(users->arg);
    return true;
}

bool cluster_users_need_read(const struct cluster_users *users)
{
    return !LIST_EMPTY(&users->next);
}

/* Each move reverses the list, so `current` is in the order of arrival. */
static void advance_waiters(struct cluster_users *users)
{
    for (struct auth_waiter *w; (w = LIST_FIRST(&users->next)) != NULL;) {
        LIST_REMOVE(w, entry);
        LIST_INSERT_HEAD(&users->current, w, entry);
    }
}

void cluster_users_begin_read(struct cluster_users *users)
{
    assert(LIST_EMPTY(&users->current));
    advance_waiters(users);
}

void cluster_users_end_read(struct cluster_users *users, bool has_succeeded)
{
    if (!has_succeeded)
        advance_waiters(users);
    for (struct auth_waiter *w; (w = LIST_FIRST(&users->current)) != NULL;) {
        LIST_REMOVE(w, entry);
        users->n_waiters--;
        w->waits = false;
        w->read = has_succeeded ? AUTH_READ_SUCCEEDED : AUTH_READ_FAILED;
        w->fn(w);
    }
}
