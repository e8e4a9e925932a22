/* Can this version of the daemon go on with these records?  Pure: nothing of what they tell is done. */
#ifndef HOLDFAST_FS_STATE_RECORD_COMPAT_H
#define HOLDFAST_FS_STATE_RECORD_COMPAT_H

#include "raftstore/base/records.h"

/* Those of the client library are left out.
 *
 * Return: 0; -EBADMSG: there is something of a newer version, or damaged; what it is stands in the log. */
int saved_judge(const struct records *r);

#endif
