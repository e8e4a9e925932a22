/* Formats the report that `cat LOCK` prints: key=value lines, one block per hold. Performs no I/O.
 */
#ifndef HOLDFAST_FS_REPORT_ATTR_LOCK_REPORT_H
#define HOLDFAST_FS_REPORT_ATTR_LOCK_REPORT_H

#include "raftstore/base/buf.h"

#include "holdfast.pb-c.h"

#include <stdint.h>

/* Append the report for a lock; a free lock adds nothing. Blocks are separated by an empty line.
 * "holders=" is the number of holders, and "limit=" is a semaphore's capacity. */
void lock_report_add(const Hf__Node *node, struct buf *out);

#endif
