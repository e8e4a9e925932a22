/* Take the snapshot of a lock's report (fs/core/report_snapshot.h) when the lock file is opened. */
#ifndef HOLDFAST_FS_OPS_REPORT_OPEN_H
#define HOLDFAST_FS_OPS_REPORT_OPEN_H

#include "fs/file/handle.h"

/* If this is a read-only open of a file that shows a report, query the report and respond to @req.
 * The function then owns the kernel's reference to @handle.
 *
 * Return: false if no snapshot is needed; the caller must respond. */
bool snapshot_open(fuse_req_t req, struct handle *handle, const struct fuse_file_info *fi);

#endif
