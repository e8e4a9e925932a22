/* Reports the owner and the expiry of a hold in JSON responses and events.  Each add_*() function
 * appends members to the JSON object that is being written to `o` (codec/json_write.h). */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_HOLD_JSON_H
#define HOLDFAST_TOOLS_GATEWAY_API_HOLD_JSON_H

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

/* Add the validity of a granted or renewed hold: expires_at, expires_in_ms and
 * expires_from_request_ms (see openapi.json).
 *
 * Return: false, adding nothing, if the lease may already have expired.  The client must then not
 * receive a success response, because another owner may hold the lock. */
bool add_validity(struct buf *o, const struct http_request *request, uint64_t deadline_boot_ns);

/* Respond with 503 because the lease may have expired before the cluster's response arrived. */
void respond_lease_expired(struct http_request *request);

#endif
