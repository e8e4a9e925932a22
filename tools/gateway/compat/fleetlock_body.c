#include "tools/gateway/compat/fleetlock_body.h"

#include "raftstore/base/json_size.h"
#include "raftstore/base/text_file.h"
#include "tools/gateway/config/fleetlock_slots.h"

#include <jansson.h>

/* Return a string member, or an empty value if the member is missing or not a string. */
static struct bytes text_of(const json_t *object, const char *name)
{
    const json_t *value = json_object_get(object, name);
    return bytes_of(json_string_value(value), json_string_length(value));
}

static const char *parse_params(struct fleetlock_body *b)
{
    const json_t *machine = json_object_get(b->root, "client_params");
    if (b->root == NULL)
        return "the body is not valid JSON";
    if (!json_is_object(machine))
        return "the body must be {\"client_params\": {\"id\": ..., \"group\": ...}}";
    b->id = text_of(machine, "id");
    b->group = text_of(machine, "group");
    if (b->id.size == 0 || b->id.size > FLEETLOCK_ID_BYTES_MAX)
        return "client_params.id must be a string of 1 to 1024 bytes";
    if (!fleetlock_group_valid(b->group))
        return "client_params.group must be a string of letters, digits, dots and hyphens";
    return NULL;
}

const char *fleetlock_body_read(struct buf *body, struct fleetlock_body *ret)
{
    struct fleetlock_body b = {0};
    const char *error = text_file_clean(body);
    if (error != NULL)
        return error;
    if (json_is_too_large(buf_bytes(body)))
        return JSON_TOO_LARGE;
    if (body->size > 0)
        b.root = json_loadb((const char *)body->data, body->size, JSON_REJECT_DUPLICATES, NULL);
    error = parse_params(&b);
    if (error != NULL)
        fleetlock_body_deinit(&b);
    else
        *ret = b;
    return error;
}

void fleetlock_body_deinit(struct fleetlock_body *b)
{
    json_decref(b->root);
    b->root = NULL;
}
