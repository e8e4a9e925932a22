/* Maps an authenticated subject and an owner_id to the owner string stored in the cluster:
 *
 *     http/SUBJECT/OWNER_ID
 *
 * The mapping is deterministic, distinct pairs give distinct strings, and the result fits the
 * cluster's length limit.  Bytes other than letters, digits and some punctuation are
 * percent-encoded.  An overlong part is truncated and followed by '~' and the SHA-256 of the whole
 * part; '~' occurs nowhere else.  SUBJECT is empty with --no-auth. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CODEC_OWNER_ID_H
#define HOLDFAST_TOOLS_GATEWAY_CODEC_OWNER_ID_H

#include "raftstore/base/buf.h"
#include "raftstore/base/protocol.h"

/* Append "http/SUBJECT/OWNER_ID", the owner string that the cluster stores for an HTTP client, to
 * `out`.  The string has 1 to LOCK_OWNER_BYTES_MAX bytes. */
void owner_make(struct bytes subject, struct bytes owner_id, struct buf *out);

/* Append the subject in the form that the cluster uses for quota accounting. */
void owner_subject(struct bytes subject, struct buf *out);

/* Append the owner_id that API responses show for an owner string.  For a string from owner_make(),
 * this is the original owner_id, truncated if it was too long.  Any other string is appended whole.
 * The result may be invalid UTF-8. */
void owner_show(struct bytes owner, struct buf *out);

/* Return true if two owner strings ("http/SUBJECT/OWNER_ID") have the same OWNER_ID, whatever their
 * subjects. */
bool owner_same_id(struct bytes owner, struct bytes other);

/* Return true if the owner string consists of this subject and an untruncated owner_id. */
bool owner_is_of(struct bytes owner, struct bytes subject);

#endif
