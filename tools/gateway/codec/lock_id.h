/* Names of locks. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CODEC_LOCK_ID_H
#define HOLDFAST_TOOLS_GATEWAY_CODEC_LOCK_ID_H

#include "raftstore/base/bytes.h"

/* What is wrong with a lock_id, in a sentence that lives for ever; NULL: nothing. */
const char *lockid_problem(struct bytes id);

#endif
