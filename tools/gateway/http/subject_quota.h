/* No subject takes all of a gateway: of the connections that there may be, the requests of one
 * subject that are under way (those that wait for a lock, event streams) get half at most.  Without
 * tokens there is one subject, and no bound. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_SUBJECT_QUOTA_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_SUBJECT_QUOTA_H

#include "tools/gateway/core/gateway.h"

/* A call of this subject begins.
 *
 * @ret_share: to be given back when it ends; NULL: there is no bound.
 * Return: false: there are too many of this subject, and *ret_share is as it was. */
bool share_take(struct gateway *gw, struct bytes subject, struct share **ret_share);
void share_give(struct gateway *gw, struct share *s); /* Fine with NULL. */

#endif
