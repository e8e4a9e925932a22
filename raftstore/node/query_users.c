#include "raftstore/node/query_users.h"

#include "raftstore/base/json_set.h"
#include "raftstore/lock/registry_users.h"

static json_t *user_json(const struct registry_record *r)
{
    json_t *paths = json_loadb(r->value.data, r->value.size, 0, NULL);
    json_t *user = json_pack("{s:o, s:{}, s:I}", "paths", paths != NULL ? paths : json_array(),
                             "digests", "serial", (json_int_t)r->serial);
    if (r->state == REGISTRY_RECORDED)
        json_set(user, "newest", json_stringn(r->key.data, r->key.size));
    return user;
}

static void add_password(json_t *users, const struct lock_table *t, const struct registry_record *r)
{
    const char *name = (const char *)r->name.data + strlen(LOCK_USER_RECORD);
    size_t size = r->name.size - strlen(LOCK_USER_RECORD);
    if (json_object_getn(users, name, size) == NULL)
        (void)json_object_setn_new(users, name, size, user_json(registry_users_find(t, r->name)));
    json_t *digests = json_object_get(json_object_getn(users, name, size), "digests");
    (void)json_object_setn_new(digests, r->key.data, r->key.size, json_true());
}

void query_users(const struct lock_table *t,
                 struct arena *arena,
                 const Hf__Query *q,
                 Hf__QueryReply *reply)
{
    reply->users_version = registry_users_version(t);
    if (reply->users_version == q->token)
        return;
    json_t *users = json_object();
    for (const struct registry_record *r = NULL; (r = registry_users_next(t, r)) != NULL;)
        add_password(users, t, r);
    reply->users.len = json_dumpb(users, NULL, 0, JSON_COMPACT);
    reply->users.data = arena_alloc(arena, reply->users.len);
    (void)json_dumpb(users, (char *)reply->users.data, reply->users.len, JSON_COMPACT);
    json_decref(users);
}
