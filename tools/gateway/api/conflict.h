/* Answers that a lock can't be had since somebody holds it, or another one that is in its way. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_CONFLICT_H
#define HOLDFAST_TOOLS_GATEWAY_API_CONFLICT_H

#include "tools/gateway/http/request.h"

struct taken {
    struct bytes lock_id; /* That was asked for. */
    struct bytes holder;  /* Empty: nobody that is known. */
    uint64_t holder_deadline_ns;
    struct bytes blocker; /* What he holds, if it is another lock; else empty. */
    bool names_lock;      /* The answer has `lock_id`. */
};

void taken_answer(struct call *call, const struct taken *t);

#endif
