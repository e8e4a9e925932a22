/* Helpers for request handlers: querying a lock, and reporting its owner and expiry as JSON. */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_LOCK_QUERY_H
#define HOLDFAST_TOOLS_GATEWAY_API_LOCK_QUERY_H

#include "raftstore/base/buf.h"
#include "tools/gateway/http/request.h"

/* Add "owner_id" to a JSON object: the cluster's owner string in the form shown to API clients, or
 * null if `owner` is empty. */
void add_owner(struct buf *o, struct bytes owner);

/* Add "subject" if `owner` is the owner string of an authenticated HTTP client.
 *
 * Return: true if `owner` is the owner string of any HTTP client. */
bool add_subject(struct buf *o, struct bytes owner);

/* Add "expires_at", converting a deadline in cluster time to local wall-clock time.  The value is
 * null if the deadline is 0, or if cluster time is unknown because the gateway's first session is
 * still opening. */
void add_expiry(struct buf *o, const struct gateway *gw, uint64_t deadline_ns);

/* Return when the hold's lease expires, in cluster time, or 0 if the hold has no lease and lasts as
 * long as its session. */
uint64_t hold_deadline_ns(const Hf__Hold *h);

/* Return true if another owner's hold definitely conflicts with a request of this mode and limit.
 * A lapsed (expired but not yet removed) hold does not, because the next acquire ends it.  Only the
 * cluster can decide whether a semaphore has a free slot. */
bool hold_excludes(const Hf__Hold *h, uint32_t mode, uint32_t limit);

/* Add the validity of a granted or renewed hold: expires_at, expires_in_ms and
 * expires_from_request_ms (see openapi.json).
 *
 * Return: false, adding nothing, if the lease may already have expired.  The client must then not
 * receive a success response, because another owner may hold the lock. */
bool add_validity(struct buf *o, const struct http_request *request, uint64_t deadline_boot_ns);

/* Return the milliseconds until the deadline, rounded up, or 0 if it has passed. */
uint64_t wait_left_ms(uint64_t end_boot_ns);

/* Respond with 503 because the lease may have expired before the cluster's response arrived. */
void respond_lease_expired(struct http_request *request);

/* Return a query whose response may be shown to clients.  Without authentication, the response
 * omits the contents and notes that are not world-readable. */
Hf__Query query_for_clients(const struct gateway *gw, Hf__Query__What what);

/* Query the state of one lock for a request.  The reply lists about a thousand holds at most.
 * `cb` receives the reply.  Returns 0 or a negative errno. */
int query_lock(const struct http_request *request,
               struct bytes path,
               client_reply_cb cb,
               void *arg);

/* Query the state of one lock for a request, listing only the holds of `owner`.  `cb` receives the
 * reply.  Returns 0 or a negative errno. */
int query_own(const struct http_request *request,
              struct bytes path,
              struct bytes owner,
              client_reply_cb cb,
              void *arg);

/* Return the lock's entry in the reply to a single-lock query, or NULL if the reply lists no
 * holds. */
const Hf__Node *reply_lock(const struct client_reply *reply);

/* Return the named metric of a status response, or `absent` if the node does not report it. */
uint64_t node_status_metric(const Hf__Status *status, const char *name, uint64_t absent);

#endif
