/* Parses a packed Command directly into struct lock_command.
 *
 * Every command is decoded once by the listener and twice on each node (for the lock table and its
 * copy for snapshots). protobuf-c allocates and copies; this parser borrows the bytes. Anything
 * unusual (an unknown field, a submessage, an oversized number) falls back to protobuf-c, which
 * decides what is malformed.
 *
 * Together with replica_entry.c, this saves a third of the CPU time of applying a command (commit
 * 8d02b782).  test_translate.c and tests/fuzz/log.c compare this parser with protobuf-c. */
#include "raftstore/replica/translate.h"

#include "raftstore/wire/command_fields.h"
#include "raftstore/wire/varint.h"

#include <errno.h>

enum { WIRE_VARINT = 0, WIRE_BYTES = 2 };

/* Type of the struct lock_command member that a protobuf field maps to. */
enum member_type { MEMBER_NONE, MEMBER_U64, MEMBER_U32, MEMBER_BYTES, MEMBER_PATHS, MEMBER_LIMITS };

#define MEMBER(number, type, name, member, level, sender)                                          \
    [number] = {MEMBER_##type, offsetof(struct lock_command, member)},

static const struct command_member {
    uint8_t type;
    uint16_t at; /* Offset in struct lock_command. */
} members[] = {COMMAND_FIELDS(MEMBER)};

/* The parser writes through offsets, where the compiler cannot check a member's type. */
#define SIZE_U32    sizeof(uint32_t)
#define SIZE_U64    sizeof(uint64_t)
#define SIZE_BYTES  sizeof(struct bytes)
#define SIZE_PATHS  sizeof(struct bytes[LOCK_POOL_MAX])
#define SIZE_LIMITS sizeof(struct lock_limits)
#define CHECK_SIZE(number, type, name, member, level, sender)                                      \
    static_assert(sizeof(((struct lock_command *)0)->member) == SIZE_##type,                       \
                  #name " has the wrong type");
COMMAND_FIELDS(CHECK_SIZE)

static bool put_number(struct lock_command *c, const struct command_member *m, uint64_t v)
{
    void *member = (uint8_t *)c + m->at;
    if (m->type == MEMBER_U64)
        *(uint64_t *)member = v;
    else if (m->type == MEMBER_U32 && v <= UINT32_MAX)
        *(uint32_t *)member = (uint32_t)v;
    else
        return false;
    return true;
}

static bool put_bytes(struct lock_command *c, const struct command_member *m, struct bytes b)
{
    if (m->type == MEMBER_BYTES)
        *(struct bytes *)(void *)((uint8_t *)c + m->at) = b;
    else if (m->type == MEMBER_PATHS && c->n_paths < LOCK_POOL_MAX)
        c->paths[c->n_paths++] = b;
    else
        return false;
    return true;
}

bool translate_parse_plain(struct bytes in, struct lock_command *ret)
{
    const uint8_t *p = in.data;
    const uint8_t *end = p + in.size;
    *ret = (struct lock_command){0};
    while (p < end) {
        uint64_t tag, v;
        p = varint_read(p, end, &tag);
        if (p == NULL || tag >> 3 >= sizeof members / sizeof members[0] ||
            (p = varint_read(p, end, &v)) == NULL)
            return false;
        const struct command_member *m = &members[tag >> 3];
        if ((tag & 7) == WIRE_VARINT) {
            if (!put_number(ret, m, v))
                return false;
        } else if ((tag & 7) == WIRE_BYTES && v <= (uint64_t)(end - p)) {
            if (!put_bytes(ret, m, bytes_of(p, (size_t)v)))
                return false;
            p += v;
        } else {
            return false;
        }
    }
    ret->end = UINT64_MAX - ret->end;
    return lock_op_info(ret->op) != NULL &&
           ret->n_paths <= translate_paths_max(ret->op, ret->flags);
}

int translate_parse(struct arena *a, struct bytes in, struct lock_command *ret)
{
    if (translate_parse_plain(in, ret))
        return 0;
    const Hf__Command *message =
        (const Hf__Command *)(const void *)pack_parse(a, &hf__command__descriptor, in);
    if (message != NULL && message->base.n_unknown_fields > 0)
        return -ENOTSUP; /* Ignoring unknown fields would change the command's meaning. */
    return message == NULL ? -EINVAL : translate_command(message, ret);
}
