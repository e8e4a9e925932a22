#include "raftstore/client/known_members.h"

#include "raftstore/base/buf.h"

#include <jansson.h>

static void append(char **list, const char *address)
{
    if (address == NULL || address[0] == '\0' || address_list_has(*list, address))
        return;
    char *longer = xasprintf("%s%s%s", *list, (*list)[0] != '\0' ? "," : "", address);
    free(*list);
    *list = longer;
}

struct known_members known_members_read(const char *tls_dir)
{
    struct known_members k = {.current = xstrdup(""), .former = xstrdup("")};
    if (tls_dir == NULL)
        return k;
    char *path = xasprintf("%s/" KNOWN_MEMBERS_FILE, tls_dir);
    json_t *state = json_load_file(path, 0, NULL), *value;
    const char *address, *id = json_string_value(json_object_get(state, "cluster"));
    size_t i;
    json_array_foreach(json_object_get(state, "members"), i, value) {
        append(&k.current, json_string_value(json_object_get(value, "client")));
    }
    json_object_foreach(json_object_get(state, "former"), address, value) {
        append(&k.former, address);
    }
    k.cluster_id = id != NULL ? strtoull(id, NULL, 16) : 0;
    k.era = (uint64_t)json_integer_value(json_object_get(state, "era"));
    json_decref(state);
    free(path);
    return k;
}

char *known_members_extend(const char *tls_dir, const char *configured)
{
    struct known_members k = known_members_read(tls_dir);
    char *all = xstrdup(configured), *copy = xstrdup(configured);
    bool applies = false;
    for (char *rest = copy; rest != NULL;)
        applies |= known_members_include(&k, strsep(&rest, ","));
    for (char *rest = k.current; applies && rest != NULL;)
        append(&all, strsep(&rest, ","));
    free(copy);
    known_members_deinit(&k);
    return all;
}
