/* What several handlers share. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_LOCK_QUERY_H
#define HOLDFAST_TOOLS_GATEWAY_API_LOCK_QUERY_H

#include "tools/gateway/codec/buf_view.h"
#include "tools/gateway/http/request.h"

/* Add "owner_id": an owner as a caller may see it; an empty one is null. */
void add_owner(struct buf *o, struct bytes owner);

/* Add "expires_at": a deadline in cluster time as an instant of this machine's wall clock.  Null: it
 * is 0, or nothing is known of cluster time yet, as this gateway's first session is still being
 * opened. */
void add_expiry(struct buf *o, const struct gateway *gw, uint64_t deadline_ns);

/* For add_expiry(): one that hangs on a session has no deadline, 0. */
uint64_t hold_deadline_ns(const Hf__Hold *h);

/* Does another owner's hold surely keep a lock from who wants it in this mode, and with this limit?  (One that has
 * lapsed ends when somebody asks; who may have a place in a semaphore, the cluster says.) */
bool hold_excludes(const Hf__Hold *h, uint32_t mode, uint32_t limit);

/* How long a hold that was granted or renewed for this call can be relied on: adds expires_at,
 * expires_in_ms and expires_from_request_ms (openapi.json tells what they mean).
 *
 * Return: false: no longer, as the cluster's answer came too late.  Nothing was added, and the
 * caller must not be told that the hold is its own: it may be another's. */
bool add_validity(struct buf *o, const struct call *call, uint64_t deadline_boot_ns);

/* What is left of a wait, rounded up; 0: nothing. */
uint64_t wait_left_ms(uint64_t end_boot_ns);

/* Answer so: 503, to be asked again. */
void answer_too_late(struct call *call);

/* Ask for all about one path (of very many holds, for the first thousand), for a call. Return: as
 * client_query(). */
int query_lock(const struct call *call, struct bytes path, client_reply_cb cb, void *arg);

/* The same, with this owner's holds only. */
int query_own(
    const struct call *call, struct bytes path, struct bytes owner, client_reply_cb cb, void *arg);

/* The node of such a reply, be it a file or a directory that stands for a lock; NULL: there is none,
 * or no hold to tell of. */
const Hf__Node *reply_lock(const struct client_reply *reply);

void buf_set(struct buf *b, struct bytes content);

#endif
