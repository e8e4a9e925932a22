/* POST /locks/acquire, and what POST /locks/acquire-any and protocols of others share with it. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_ACQUIRE_H
#define HOLDFAST_TOOLS_GATEWAY_API_ACQUIRE_H

#include "tools/gateway/api/request_body.h"
#include "tools/gateway/core/gateway.h"

/* What both know beside their locks and the owner. */
#define ACQUIRE_FIELDS                                                                             \
    (FIELD_BIT(FIELD_MODE) | FIELD_BIT(FIELD_WAIT) | FIELD_BIT(FIELD_LIMIT) |                      \
     FIELD_BIT(FIELD_LOCK_DELAY) | FIELD_BIT(FIELD_NOTE))

/* As what a lock is to be held. */
struct acquire_terms {
    uint64_t ttl_ms, lock_delay_ms;
    uint32_t mode, limit;
    struct bytes note; /* Of a buffer that lives as long. */
};

/* @note: a copy of fields.note. */
struct acquire_terms acquire_terms_of(const struct fields *f, struct bytes note);

/* Can that be asked for, and now?  False: the call is answered. */
bool acquire_check(struct call *call, const struct fields *f);

/* Answer that a lock can't be had.
 *
 * @holder: who has it; NULL: nobody any more, or `why` tells.
 * @why:    a reason that is no holder; NULL: there is none. */
typedef void (*acquire_refuse)(struct call *call, const Hf__Hold *holder, const char *why);

/* Take a lock without waiting for it, and answer the call: 200 with the token, a refusal, or a problem.
 * Who may do what has been asked before.  An owner that has the lock with another limit keeps it so, and
 * its lease runs anew. */
void acquire_begin(struct call *call,
                   struct bytes lock_id,
                   struct bytes owner_id,
                   const struct acquire_terms *terms,
                   acquire_refuse refuse);

/* Acquire one of `f->lock_ids` and answer the call.  The caller has checked the permissions. */
void acquire_pool_begin(struct call *call, const struct fields *f);

/* The same with a command for each lock, for clusters below feature level 5.
 *
 * @wait_end_ns: 0 if the request does not wait. */
void acquire_any_compat(struct call *call,
                        const struct buf *pool,
                        unsigned n,
                        struct bytes owner,
                        const struct acquire_terms *terms,
                        uint64_t wait_end_ns);

/* Request one lock, or any one of several.  Return: as client_command(). */
int acquire_send(const struct call *call,
                 const struct buf *paths,
                 unsigned n_paths,
                 struct bytes owner,
                 const struct acquire_terms *terms,
                 uint64_t wait_ms,
                 client_result_cb cb,
                 void *arg,
                 uint64_t *ret_handle);

/* Give back what was granted without anybody to tell, unless its owner has asked again since. */
void acquire_undo(struct gateway *gw, struct bytes path, uint64_t token);

/* Answer with what the cluster said of a lock; for all codes that don't tell of another holder.
 *
 * @names_lock: the answer has to say which lock it is about. */
void acquire_answer_code(struct call *call,
                         const Hf__Result *result,
                         struct bytes lock_id,
                         bool names_lock);

/* The gateway stops: answer everybody who waits for a lock with 503, and stop waiting for it. */
void acquire_stop_all(struct gateway *gw);
void acquire_any_stop_all(struct gateway *gw);

#endif
