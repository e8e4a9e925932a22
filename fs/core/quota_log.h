/* Log the quota that refused a request, because an errno cannot name it. */
#ifndef HOLDFAST_FS_CORE_QUOTA_LOG_H
#define HOLDFAST_FS_CORE_QUOTA_LOG_H

#include "fs/core/fs.h"

/* Does nothing for other results, and writes at most one line per second. */
void quota_log(struct fs *fs, const struct client_result *r);

#endif
