/* Limits each subject's in-flight requests, including waiters and event streams, to half of the
 * gateway's connections.  There is no limit with --no-auth. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_SUBJECT_QUOTA_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_SUBJECT_QUOTA_H

#include "tools/gateway/core/gateway.h"

/* Count a new request against the subject's quota.
 *
 * @ret_share: set to the entry to release when the request ends; unchanged if there is no limit.
 * Return: false, leaving *ret_share unchanged, if the quota is exhausted. */
bool share_take(struct gateway *gw, struct bytes subject, struct share **ret_share);
void share_give(struct gateway *gw, struct share *s); /* Accepts NULL. */

#endif
