/* Parses a packed Command directly into struct lock_command.
 *
 * Every command is decoded once by the listener and twice on each node (for the lock table and its
 * copy for snapshots). protobuf-c allocates and copies; this parser borrows the bytes. Anything
 * unusual (an unknown field, a submessage, an oversized number) falls back to protobuf-c, which
 * decides what is malformed. */
#include "raftstore/replica/translate.h"

#include "raftstore/wire/varint.h"

#include <errno.h>

enum { WIRE_VARINT = 0, WIRE_BYTES = 2 };

/* Type of the struct lock_command member that a protobuf field maps to. */
enum member_type { MEMBER_NONE, MEMBER_U64, MEMBER_U32, MEMBER_BYTES, MEMBER_PATH };

#define MEMBER(type, member) {MEMBER_##type, offsetof(struct lock_command, member)}

static const struct command_member {
    uint8_t type;
    uint16_t at; /* Offset in struct lock_command. */
} members[] = {
    [1] = MEMBER(U32, op),
    [2] = MEMBER(U32, flags),
    [3] = MEMBER(U64, session_id),
    [4] = MEMBER(U64, seq),
    [5] = MEMBER(U64, ack_seq),
    [6] = MEMBER(PATH, paths),
    [7] = MEMBER(BYTES, owner),
    [8] = MEMBER(U64, token),
    [9] = MEMBER(U32, mode),
    [10] = MEMBER(U32, kind),
    [11] = MEMBER(U64, start),
    [12] = MEMBER(U64, end), /* Sent as UINT64_MAX - end. */
    [13] = MEMBER(U64, ttl_ms),
    [14] = MEMBER(U64, wait_ms),
    [15] = MEMBER(U64, lock_delay_ms),
    [16] = MEMBER(U64, agent),
    [17] = MEMBER(U64, cancel_seq),
    [18] = MEMBER(BYTES, note),
    [19] = MEMBER(BYTES, host),
    [20] = MEMBER(U32, pid),
    [21] = MEMBER(U32, uid),
    [22] = MEMBER(U32, gid),
    [23] = MEMBER(U32, perm),
    [24] = MEMBER(U64, term),
    [25] = MEMBER(U64, node_id),
    [27] = MEMBER(U64, epoch),
    [28] = MEMBER(U32, limit),
    [29] = MEMBER(U64, mtime_ns),
    [30] = MEMBER(U32, level),
    [31] = MEMBER(U64, parent_id),
    [32] = MEMBER(U64, parent2_id),
    [33] = MEMBER(U64, file_id),
    [34] = MEMBER(U64, replaced_token),
    [35] = MEMBER(BYTES, subject),
    [36] = MEMBER(BYTES, names.user),
    [37] = MEMBER(BYTES, names.program),
    [38] = MEMBER(BYTES, wait_id),
    [39] = MEMBER(U64, ticket),
    [40] = MEMBER(U64, wait_ttl_ms),
    [41] = MEMBER(U64, cursor),
    [45] = MEMBER(BYTES, fences),
    [46] = MEMBER(BYTES, absent_owners),
    [47] = MEMBER(U32, count),
    [49] = MEMBER(U64, target_session),
    [50] = MEMBER(U64, session_number),
    [51] = MEMBER(U64, after_seq),
    [52] = MEMBER(U64, known_index),
    [53] = MEMBER(BYTES, held_by),
    [54] = MEMBER(U64, held_token),
    [55] = MEMBER(U64, entry_id),
    [56] = MEMBER(U64, entry2_id),
    [57] = MEMBER(BYTES, credentials),
    [58] = MEMBER(U32, needs),
    [59] = MEMBER(U32, job),
    [60] = MEMBER(U32, outcome),
    [61] = MEMBER(U64, run_ms),
    [62] = MEMBER(U32, handover),
    [63] = MEMBER(BYTES, adopter),
    [64] = MEMBER(BYTES, request_id),
};

_Static_assert(sizeof(enum lock_op) == 4 && sizeof(enum lock_mode) == 4 &&
                   sizeof(enum lock_kind) == 4,
               "the parser stores these enums as 32-bit integers");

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
    else if (m->type == MEMBER_PATH && c->n_paths < LOCK_POOL_MAX)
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
