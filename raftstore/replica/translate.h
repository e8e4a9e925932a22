/* Converts protocol messages to lock table commands, and lock table results and effects to
 * messages. */
#ifndef HOLDFAST_REPLICA_TRANSLATE_H
#define HOLDFAST_REPLICA_TRANSLATE_H

#include "raftstore/lock/lock.h"
#include "raftstore/lock/view.h"
#include "raftstore/wire/pack.h"

#include "holdfast.pb-c.h"

/* Convert a Command message. `ret` borrows bytes from the message; stamp_ns is left 0.
 * Return: 0, or -EINVAL for an unknown op or too many paths. lock_step() validates the other
 * fields. */
int translate_command(const Hf__Command *command, struct lock_command *ret);

/* Return the maximum number of paths for a command with this op and flags. */
unsigned translate_paths_max(uint32_t op, uint32_t flags);

/* Initialize a message from the limits of a lock table. */
void translate_limits_out(const struct lock_limits *in, Hf__Limits *ret);

/* Parse a packed Command. `ret` borrows bytes from `in` or from the arena.
 * Return: 0; -EINVAL if it is malformed, has an unknown op or too many paths; -ENOTSUP if it has an
 * unknown field. */
int translate_parse(struct arena *a, struct bytes in, struct lock_command *ret);

/* Parse a packed Command that has only known scalar and byte fields. This is the fast path of
 * translate_parse().
 * Return: false if protobuf-c must parse the bytes; `ret` is then undefined. */
bool translate_parse_plain(struct bytes in, struct lock_command *ret);

/* Append the response frame for a command to `out`.
 *
 * @index: the command's log index; 0 if it has none.
 * @frame_id: id of the client's request. */
void translate_result(const struct lock_result *result,
                      uint64_t index,
                      uint64_t frame_id,
                      struct buf *out);

/* Convert an effect to an Event, which the caller initializes with HF__EVENT__INIT. The event
 * borrows the effect's bytes. */
void translate_effect(const struct lock_effect *effect,
                      uint64_t index,
                      uint64_t stamp_ns,
                      Hf__Event *ret);

#endif
