/* WRITE: file contents, or the commands and notes of a lease (write_lines.h). */
#ifndef HOLDFAST_FS_OPS_WRITE_H
#define HOLDFAST_FS_OPS_WRITE_H

#include "fs/file/handle.h"

struct fuse_request;

/* End the descriptor's open line for FSYNC, or for a FLUSH by the kernel's lock owner `closer`.
 * Return: false if nothing waited to take effect; the caller must then reply. */
bool write_on_fsync(fuse_req_t req, struct handle *h);
bool write_on_flush(fuse_req_t req, struct handle *h, uint64_t closer);

/* Log that a former holder's text found no file at the name, and drop it from the open line. */
void write_on_late_text_refused(struct handle *h, const struct fuse_request *r);

#endif
