/* Between the wire and the lock table: Command -> struct lock_command, and lock results, effects
 * and views -> messages. */
#ifndef HOLDFAST_REPLICA_TRANSLATE_H
#define HOLDFAST_REPLICA_TRANSLATE_H

#include "raftstore/lock/lock.h"
#include "raftstore/lock/view.h"
#include "raftstore/wire/pack.h"

#include "holdfast.pb-c.h"

/* Fill `ret` from a message; its bytes are borrowed from the message. stamp_ns is left 0.
 *
 * Return: 0; -EINVAL for an unknown op or too many paths (everything else is judged
 * by lock_step()). */
int translate_command(const Hf__Command *command, struct lock_command *ret);

/* How many paths a command may have. */
unsigned translate_paths_max(uint32_t op, uint32_t flags);

/* Initialize a message from the limits of a table. */
void translate_limits_out(const struct lock_limits *in, Hf__Limits *ret);

/* The same from a packed Command, and cheaply; its bytes are borrowed from `in` or from the arena.
 *
 * Return: 0; -EINVAL as above, or malformed; -ENOTSUP: it has a field that this program does not
 * know. */
int translate_parse(struct arena *a, struct bytes in, struct lock_command *ret);

/* Its fast way: only for what has nothing out of the ordinary in it.
 *
 * Return: false: the bytes must be judged by protobuf-c; `ret` is undefined. */
bool translate_parse_plain(struct bytes in, struct lock_command *ret);

/* May a client send this op?  (TICK, TERM_START, NODE_INFO and EPOCH are the nodes' own.) */
bool translate_op_is_client(uint32_t op);

/* Append the frame that answers a command.
 *
 * @index:    of its log entry; 0: it has none.
 * @frame_id: of the client's request. */
void translate_result(const struct lock_result *result,
                      uint64_t index,
                      uint64_t frame_id,
                      struct buf *out);

/* Fill a message, which must be initialised (HF__EVENT__INIT); its bytes are borrowed. */
void translate_effect(const struct lock_effect *effect,
                      uint64_t index,
                      uint64_t stamp_ns,
                      Hf__Event *ret);

#endif
