/* Takes a snapshot of a lock's status report when the lock file is opened, so that sendfile(2) and
 * splice(2) can read it (fs/state/inode/report_snapshot.h). */
#ifndef HOLDFAST_FS_CALLS_COMMAND_REPORT_OPEN_H
#define HOLDFAST_FS_CALLS_COMMAND_REPORT_OPEN_H

#include "fs/locks/file/handle.h"

/* If this is a read-only open of a file that shows a lock's status report, fetch the report and
 * reply to @req. The function then owns the kernel's reference to @handle.
 *
 * Return: false if no snapshot is needed; the caller must reply. */
bool snapshot_open(fuse_req_t req, struct handle *handle, const struct fuse_file_info *fi);

struct fuse_request;

/* Return true if the caller reads the report of `node`, and false if it reads the file, which may
 * be empty or missing.  @flags: those of the descriptor. */
bool report_is_read(const struct fuse_request *r,
                    const struct handle *h,
                    int flags,
                    const Hf__Node *node);

#endif
