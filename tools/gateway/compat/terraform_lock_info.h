/* Converts between Terraform's LockInfo and a lock's owner_id and note:
 *
 *     LOCK body  {"ID": "8a1b...", "Operation": "OperationTypeApply", "Who": "ann@web1", ...}
 *     owner_id   8a1b...
 *     note       {"Who":"ann@web1","Operation":"OperationTypeApply",...}, as much as fits
 *
 * This module does no I/O. */
#ifndef HOLDFAST_TOOLS_GATEWAY_COMPAT_TERRAFORM_LOCK_INFO_H
#define HOLDFAST_TOOLS_GATEWAY_COMPAT_TERRAFORM_LOCK_INFO_H

#include "raftstore/base/buf.h"

/* Maximum length of a Terraform lock ID.  The ID becomes the owner_id, and must be short enough to
 * be stored without truncation. */
#define TERRAFORM_ID_BYTES_MAX 64u

struct terraform_lock_info {
    /* The parsed JSON, which owns the memory of `id`. */
    struct json_t *root;
    /* Terraform's lock ID, up to TERRAFORM_ID_BYTES_MAX bytes; empty if absent. */
    struct bytes id;
};

/* Parse a LockInfo request body, which text_file_clean() modifies in place.  An empty body has no
 * ID.
 *
 * Return: NULL, and the caller must call terraform_lock_info_deinit(); or a static error
 * message. */
const char *terraform_lock_info_read(struct buf *body, struct terraform_lock_info *ret);
void terraform_lock_info_deinit(struct terraform_lock_info *info);

/* Append the note to store with a Terraform lock: a JSON object with as many LockInfo members as
 * fit in LOCK_NOTE_BYTES_MAX bytes. */
void terraform_lock_info_note(const struct terraform_lock_info *info, struct buf *out);

/* Add the LockInfo members stored in a note to an open JSON object.  The note may be arbitrary
 * text, because other programs can hold the lock. */
void terraform_lock_info_add(struct buf *object, struct bytes note);

#endif
