/* A single-pass protobuf encoder and decoder for the common cases, used only by pack.c.
 *
 * protobuf-c makes two passes over a message and calls a function for each field, even an empty
 * one, which would be a mount's largest CPU cost.  This code produces the same bytes and messages.
 * It leaves rare cases, such as unknown, duplicate or out-of-order fields, to protobuf-c.
 *
 * With protobuf-c alone, an acquire and a release cost a mount 159k instructions instead of 128k,
 * and a node 106k instead of 102k (callgrind, version 1.0.0).  test_pack.c and tests/fuzz/log.c
 * compare this code with protobuf-c. */
#ifndef HOLDFAST_WIRE_MESSAGE_H
#define HOLDFAST_WIRE_MESSAGE_H

#include "raftstore/wire/pack.h"

/* Wire types: the low three bits of a tag. */
enum { MESSAGE_VARINT, MESSAGE_FIXED64, MESSAGE_SIZED };

/* Append a packed message.  Return: false, with `out` unchanged, if protobuf-c must pack it. */
[[nodiscard]] bool message_write(struct buf *out, const ProtobufCMessage *message);

/* Unpack a message into an arena.  Return: NULL if protobuf-c must parse and validate it instead.
 */
ProtobufCMessage *
message_read(struct arena *a, const ProtobufCMessageDescriptor *descriptor, struct bytes in);

#endif
