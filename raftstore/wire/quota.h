/* Describe a refusal with WIRE_CODE_LIMIT, in the same words for the CLI, mounts and gateways. */
#ifndef HOLDFAST_WIRE_QUOTA_H
#define HOLDFAST_WIRE_QUOTA_H

#include "raftstore/wire/pack.h"

#define QUOTA_MESSAGE_BYTES 288u

/* Write the cause and the remedy as one line of printable ASCII. */
void quota_message(const Hf__Result *result, char out[QUOTA_MESSAGE_BYTES]);

#endif
