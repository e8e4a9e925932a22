/* Log the quota that refused a request, because an errno cannot name it. */
#ifndef HOLDFAST_FS_LOCKS_CLUSTER_QUOTA_LOG_H
#define HOLDFAST_FS_LOCKS_CLUSTER_QUOTA_LOG_H

#include "fs/state/core/fs.h"

/* Log a result that reports an exceeded quota, at most once per second.  Other results are ignored.
 */
void quota_log(struct fs *fs, const struct client_result *r);

#endif
