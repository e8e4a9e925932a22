/* Checks whether this version of the daemon can read a mount's saved state, without restoring it.
 */
#ifndef HOLDFAST_FS_HOST_SAVED_SAVED_COMPAT_H
#define HOLDFAST_FS_HOST_SAVED_SAVED_COMPAT_H

#include "raftstore/base/records.h"

/* Check that every record has a known kind and can be parsed, and that the mount's last daemon was
 * of version 1.0.0 or later.  The client library's records are skipped.  Every daemon that resumes
 * a mount runs this check, also after a crash, and a refusal then ends the mount.
 *
 * Return: 0, or -EBADMSG after logging the reason. */
[[nodiscard]] int saved_check_compat(const struct records *r);

/* Like saved_check_compat(), before a live upgrade.  A refusal then leaves the old program running,
 * so this also refuses two leftovers of version 1.0.0 that cannot be restored unchanged:
 *
 * - A flock or fcntl lock that was requested below feature level 4 would be reported as lost.
 * - A file that was opened under version 0.2.0 would get another inode number. */
int saved_check_upgrade(const struct records *r);

#endif
