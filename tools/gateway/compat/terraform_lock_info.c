#include "tools/gateway/compat/terraform_lock_info.h"

#include "raftstore/base/json_size.h"
#include "raftstore/base/protocol.h"
#include "raftstore/base/text_file.h"
#include "tools/gateway/codec/json_write.h"

#include <jansson.h>

/* LockInfo members stored in the lock's note, most useful first.  Members that do not fit are
 * omitted.  The cluster records the creation time itself. */
static const char *const members[] = {"Who", "Operation", "Version", "Info", "Path"};
#define MEMBERS (sizeof members / sizeof members[0])

static const char *parse_id(struct terraform_lock_info *info)
{
    const json_t *id = json_object_get(info->root, "ID");
    if (!json_is_object(info->root))
        return "the body must be a Terraform LockInfo JSON object";
    if (id != NULL && !json_is_string(id))
        return "ID must be a string";
    info->id = bytes_of(json_string_value(id), json_string_length(id));
    return info->id.size > TERRAFORM_ID_BYTES_MAX ? "ID must have at most 64 bytes" : NULL;
}

const char *terraform_lock_info_read(struct buf *body, struct terraform_lock_info *ret)
{
    struct terraform_lock_info info = {0};
    const char *error = text_file_clean(body);
    if (error == NULL && json_is_too_large(buf_bytes(body)))
        error = JSON_TOO_LARGE;
    if (error == NULL && body->size > 0) {
        info.root = json_loadb((const char *)body->data, body->size, JSON_REJECT_DUPLICATES, NULL);
        error = parse_id(&info);
    }
    if (error != NULL)
        terraform_lock_info_deinit(&info);
    else
        *ret = info;
    return error;
}

void terraform_lock_info_deinit(struct terraform_lock_info *info)
{
    json_decref(info->root);
    info->root = NULL;
}

void terraform_lock_info_note(const struct terraform_lock_info *info, struct buf *out)
{
    struct buf o = json_begin();
    for (unsigned i = 0; i < MEMBERS; i++) {
        const json_t *value = json_object_get(info->root, members[i]);
        size_t before = o.size;
        if (json_string_length(value) > 0)
            (void)json_add_bytes(&o, members[i],
                                 bytes_of(json_string_value(value), json_string_length(value)));
        if (o.size + 1 > LOCK_NOTE_BYTES_MAX)
            o.size = before;
    }
    json_close(&o, '}');
    buf_add(out, o.data, o.size);
    buf_deinit(&o);
}

void terraform_lock_info_add(struct buf *object, struct bytes note)
{
    json_t *root = note.size > 0 ? json_loadb(note.data, note.size, 0, NULL) : NULL;
    for (unsigned i = 0; i < MEMBERS && json_is_object(root); i++) {
        const json_t *value = json_object_get(root, members[i]);
        (void)json_add_bytes(object, members[i],
                             bytes_of(json_string_value(value), json_string_length(value)));
    }
    if (!json_is_object(root))
        (void)json_add_bytes(object, "Info", note);
    json_decref(root);
}
