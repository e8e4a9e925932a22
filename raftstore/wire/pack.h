/* Pack and unpack protobuf messages, using an arena for cheap allocation.
 *
 * An arena is a bump allocator: free is a no-op, and arena_reset() releases everything.  An
 * unpacked message is valid until that reset.  Its bytes fields are copies, so the caller may free
 * the input.  An arena is not thread-safe. */
#ifndef HOLDFAST_WIRE_PACK_H
#define HOLDFAST_WIRE_PACK_H

#include "raftstore/base/buf.h"
#include "raftstore/base/bytes.h"

#include "holdfast.pb-c.h"

struct arena {
    ProtobufCAllocator allocator; /* To be passed to any protobuf-c unpack function. */
    struct arena_block *blocks;   /* List of allocated blocks, newest first. */
    uint8_t *next;                /* Where the next allocation goes. */
    uint8_t *end;                 /* End of the newest block. */
};

void arena_init(struct arena *a);
void arena_deinit(struct arena *a);

/* Free all allocations of the arena.  One block is kept for reuse. */
void arena_reset(struct arena *a);

/* Allocate uninitialized memory from the arena, aligned for any type. */
void *arena_alloc(struct arena *a, size_t size);

/* Unpack a message of the given type.
 * Return: the message, valid until arena_reset(); NULL if the input is malformed. */
ProtobufCMessage *
pack_parse(struct arena *a, const ProtobufCMessageDescriptor *descriptor, struct bytes in);

/* Append the packed message. */
void pack_add(struct buf *out, const ProtobufCMessage *message);

/* Append the packed message as one frame. */
void pack_add_frame(struct buf *out, const ProtobufCMessage *message);

/* Convert between ProtobufCBinaryData and struct bytes without copying. */
static inline struct bytes pack_bytes(ProtobufCBinaryData d)
{
    return (struct bytes){d.data, d.len};
}

static inline ProtobufCBinaryData pack_binary(struct bytes b)
{
    return (ProtobufCBinaryData){b.size, (uint8_t *)(uintptr_t)b.data};
}

/* Return a NUL-terminated copy, which the caller must free. */
char *pack_text(ProtobufCBinaryData d);

/* The token to show for a Hold or an Event: a renamed hold has a newer one than `token`. */
#define WIRE_SHOWN_TOKEN(m) ((m)->fencing_token != 0 ? (m)->fencing_token : (m)->token)

/* The node at the other end of the connection on which a NodeHello has arrived. */
#define WIRE_HELLO_SENDER(m) ((m)->forwarded_by != 0 ? (m)->forwarded_by : (m)->node_id)

#endif
