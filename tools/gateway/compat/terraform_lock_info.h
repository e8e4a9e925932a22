/* What Terraform tells of whoever locks a state (its LockInfo), and how a lock remembers it:
 *
 *     the body of LOCK     {"ID": "8a1b...", "Operation": "OperationTypeApply", "Who": "ann@web1", ...}
 *     the lock's owner_id  8a1b...
 *     its note             {"Who":"ann@web1","Operation":"OperationTypeApply",...}, as far as it fits
 *
 * Pure. */
#ifndef HOLDFAST_TOOLS_GATEWAY_COMPAT_TERRAFORM_LOCK_INFO_H
#define HOLDFAST_TOOLS_GATEWAY_COMPAT_TERRAFORM_LOCK_INFO_H

#include "raftstore/base/buf.h"

#define STATE_ID_BYTES_MAX                                                                         \
    64u /* Such an owner_id is shown as it is (tools/gateway/codec/owner_id.h). */

struct state_info {
    struct json_t *root; /* Owns the ID. */
    struct bytes id;     /* Up to STATE_ID_BYTES_MAX bytes; empty: none was given. */
};

/* Read the body of a request; it is changed (text_file.h).  An empty one has no ID.
 *
 * Return: NULL, and state_info_deinit() frees *ret; or what is wrong, in a sentence that lives for
 * ever. */
const char *state_info_read(struct buf *body, struct state_info *ret);
void state_info_deinit(struct state_info *info);

/* Append the note, of at most WIRE_NOTE_BYTES_MAX bytes. */
void state_info_note(const struct state_info *info, struct buf *out);

/* Add what a note tells to an object that is open.  It may be anything: others hold locks, too. */
void state_info_add(struct buf *object, struct bytes note);

#endif
