/* Checks the table of Command fields against holdfast.proto and the mount's socket. */
#include "fs/calls/proxy/permissions.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/command_fields.h"
#include "tests/unit/support/test.h"

#include <string.h>

#define TYPE_U32    PROTOBUF_C_TYPE_UINT32
#define TYPE_U64    PROTOBUF_C_TYPE_UINT64
#define TYPE_BYTES  PROTOBUF_C_TYPE_BYTES
#define TYPE_PATHS  PROTOBUF_C_TYPE_BYTES
#define TYPE_LIMITS PROTOBUF_C_TYPE_MESSAGE

#define ROW(number, type, name, member, level, sender) {#name, number, TYPE_##type, sender},

static const struct row {
    const char *name;
    unsigned number;
    ProtobufCType type;
    enum { ANY_USER, PRIVILEGED } sender;
} rows[] = {COMMAND_FIELDS(ROW)};

#define N_ROWS (sizeof rows / sizeof rows[0])

TEST(test_each_field_has_a_matching_row)
{
    for (unsigned i = 0; i < hf__command__descriptor.n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &hf__command__descriptor.fields[i];
        if (i >= N_ROWS || rows[i].number != field->id || rows[i].type != field->type ||
            strcmp(rows[i].name, field->name) != 0)
            fail_msg("row %u of COMMAND_FIELDS must describe Command.%s", i + 1, field->name);
    }
    assert_int_equal(N_ROWS, hf__command__descriptor.n_fields);
}

TEST(test_users_may_set_exactly_the_unprivileged_fields)
{
    static uint8_t text[] = "a";
    for (const struct row *row = rows; row < rows + N_ROWS; row++) {
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field(&hf__command__descriptor, row->number);
        Hf__Command command = HF__COMMAND__INIT;
        void *value = (char *)&command + field->offset;
        const char *why;
        if (field->type == PROTOBUF_C_TYPE_UINT32)
            *(uint32_t *)value = 1;
        else if (field->type == PROTOBUF_C_TYPE_UINT64)
            *(uint64_t *)value = UINT64_C(1) << 32;
        else if (field->type == PROTOBUF_C_TYPE_BYTES && field->label != PROTOBUF_C_LABEL_REPEATED)
            *(ProtobufCBinaryData *)value = (ProtobufCBinaryData){1, text};
        command.op = LOCK_OP_SESSION_KEEPALIVE;
        if (proxy_allows_command(&command, &why) != (row->sender == ANY_USER))
            fail_msg("the socket does not follow the row of Command.%s", row->name);
    }
}
