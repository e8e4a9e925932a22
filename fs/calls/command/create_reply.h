/* The reply to CREATE, for a lease, a small file or a free name. */
#ifndef HOLDFAST_FS_CALLS_COMMAND_CREATE_REPLY_H
#define HOLDFAST_FS_CALLS_COMMAND_CREATE_REPLY_H

#include "fs/locks/file/handle.h"

/* Reply to CREATE with a new handle, whose attributes the kernel may cache for `timeout_s`.
 * Return: false if the kernel no longer waits for the reply; the handle is then freed. */
bool create_reply(fuse_req_t req, struct handle *h, struct fuse_file_info fi, double timeout_s);

#endif
