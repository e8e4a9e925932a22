/* Implements write, truncate, chmod and touch for small files (files whose content is
 * stored in the cluster), and their creation on close. */
#ifndef HOLDFAST_FS_CALLS_COMMAND_SMALL_FILE_OPS_H
#define HOLDFAST_FS_CALLS_COMMAND_SMALL_FILE_OPS_H

#include "fs/locks/cluster/target.h"
#include "fs/locks/file/handle.h"

struct file_change;

/* Write to an open file, creating it in the cluster if it is not stored there yet.
 *
 * @is_append: write at the file's current end, ignoring `off`.
 * @is_late:   the caller has lost a lease at this name, so fail with ESTALE instead of creating the file. */
void small_file_ops_write(fuse_req_t req,
                          struct handle *handle,
                          struct bytes text,
                          off_t off,
                          bool is_append,
                          bool is_late);

/* Handle OPEN with O_TRUNC of a file that has content; replies after the truncation.
 *
 * @fi: the file info for the reply.
 * Return: false if there is nothing to truncate; the caller must reply. */
bool small_file_ops_truncate(fuse_req_t req,
                             struct handle *handle,
                             const struct fuse_file_info *fi);

/* Handle SETATTR of a file stored in the cluster.
 *
 * Return: false if the request is not handled here, for example because it sets a lease's times;
 * the caller must then reply. */
bool small_file_ops_setattr(fuse_req_t req,
                            struct inode *inode,
                            struct handle *handle,
                            const struct stat *attr,
                            int to_set);

/* The completion callback of a SETATTR: on success, update the inode and reply with its attributes. */
void small_file_ops_setattr_done(struct file_change *c, int error);

/* Handle FLUSH: store an empty file in the cluster if the open created the name and never locked
 * it.
 *
 * Return: false if no file is created; the caller must reply. */
bool small_file_ops_flush(fuse_req_t req, struct handle *handle);

/* On the last close, store the newly created empty file if small_file_ops_flush() skipped it
 * because another descriptor was still open. Does not wait for the result. */
void small_file_ops_release(const struct handle *handle);

/* Return the mtime that a SETATTR request sets, or 0 if it sets none. */
uint64_t small_file_ops_mtime(const struct stat *attr, int to_set);

#endif
