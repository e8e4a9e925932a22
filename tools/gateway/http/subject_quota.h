/* Limits each subject's in-flight requests, including waiters and event streams, to half of the
 * gateway's connections, and its event streams to a quarter of the gateway's.  With --no-auth, there
 * is no limit. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_SUBJECT_QUOTA_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_SUBJECT_QUOTA_H

#include "tools/gateway/core/gateway.h"

/* Count a new request against the authenticated subject's limit on requests in flight.
 *
 * @ret_quota: set to the entry to release when the request ends; unchanged if there is no limit.
 * Return: false, leaving *ret_quota unchanged, if the quota is exhausted. */
bool subject_quota_acquire(struct gateway *gw,
                           struct bytes subject,
                           struct subject_quota **ret_quota);

/* Return the limit on the event streams of all subjects together. */
static inline unsigned gateway_streams_max(const struct gateway *gw)
{
    return gw->options->connections_max / 2;
}

/* Count a request as an event stream too.  Returns false if the subject has its share of them. */
bool subject_quota_acquire_stream(const struct gateway *gw, struct subject_quota *s);

/* Remove a finished request from its subject's counts.  Does nothing if `s` is NULL. */
void subject_quota_release(struct gateway *gw, struct subject_quota *s, bool is_stream);

#endif
