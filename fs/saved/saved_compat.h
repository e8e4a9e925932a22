/* Checks whether this version of the daemon can read a mount's saved state, without restoring it.
 */
#ifndef HOLDFAST_FS_SAVED_SAVED_COMPAT_H
#define HOLDFAST_FS_SAVED_SAVED_COMPAT_H

#include "raftstore/base/records.h"

/* Check that every record has a known kind and can be parsed.  The client library's records are
 * skipped.
 *
 * Return: 0, or -EBADMSG if a record is corrupt or from a newer version.  The record is logged. */
int saved_check_compat(const struct records *r);

#endif
