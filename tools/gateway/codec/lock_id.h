/* Validates the lock names (lock_id) in HTTP requests. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CODEC_LOCK_ID_H
#define HOLDFAST_TOOLS_GATEWAY_CODEC_LOCK_ID_H

#include "raftstore/base/bytes.h"

/* Return NULL if the lock_id is valid, or a static error message. */
const char *lock_id_validate(struct bytes id);

#endif
