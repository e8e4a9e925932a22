/* Format the error message for a request that exceeded a quota or limit (LOCK_LIMIT). The CLI,
 * mounts and gateways share this text. */
#ifndef HOLDFAST_WIRE_QUOTA_H
#define HOLDFAST_WIRE_QUOTA_H

#include "raftstore/wire/pack.h"

#define QUOTA_MESSAGE_BYTES 288u

/* Write the error message for a result with LOCK_LIMIT: the limit that was reached and the
 * remedy, as one line of printable ASCII. */
void quota_message(const Hf__Result *result, char out[QUOTA_MESSAGE_BYTES]);

#endif
