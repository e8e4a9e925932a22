/* Releasing locks for calls, whatever protocol they speak. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_RENEW_RELEASE_H
#define HOLDFAST_TOOLS_GATEWAY_API_RENEW_RELEASE_H

#include "tools/gateway/http/request.h"

/* Answer that nothing was released; and tell the audit, if the hold that was meant is another subject's.
 *
 * @p:      PROBLEM_NO_LOCK, or PROBLEM_OTHER_SUBJECT: the hold that is meant was made by another one.
 * @holder: that hold, or any that is in the way; NULL: nobody holds the lock.
 * @why:    the same in a sentence. */
typedef void (*change_refuse)(struct call *call,
                              const struct problem *p,
                              const Hf__Hold *holder,
                              const char *why);

/* Release a lock of the caller's, and answer the call: 200, a refusal, or a problem.  Who may do what has
 * been asked before.
 *
 * @owner_id: empty: whichever the caller's subject has (of up to 78 plain bytes: tools/gateway/codec/owner_id.h). */
void release_begin(struct call *call,
                   struct bytes lock_id,
                   struct bytes owner_id,
                   change_refuse refuse);

#endif
