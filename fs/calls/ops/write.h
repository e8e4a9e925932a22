/* WRITE: file contents, or the commands and notes of a lease (write_lines.h). */
#ifndef HOLDFAST_FS_CALLS_OPS_WRITE_H
#define HOLDFAST_FS_CALLS_OPS_WRITE_H

#include "fs/locks/file/handle.h"

/* End the descriptor's open line for FSYNC, or for a FLUSH by the kernel's lock owner `closer`.
 * Return: false if nothing waited to take effect; the caller must then reply. */
bool write_on_fsync(fuse_req_t req, struct handle *h);
bool write_on_flush(fuse_req_t req, struct handle *h, uint64_t closer);

#endif
