/* Saves the progress of two-step FUSE requests, so that a restarted daemon does not repeat the
 * first step.
 *
 * A repeated first step would find its work already done: mkdir(2) would fail with EEXIST, and
 * unlink(2) with ENOENT.  The result of the first step is therefore saved until the request has its
 * reply. */
#ifndef HOLDFAST_FS_STATE_FUSE_REQUEST_PROGRESS_H
#define HOLDFAST_FS_STATE_FUSE_REQUEST_PROGRESS_H

#include <stdint.h>

struct fs;
struct request_progress;

/* Save the result of a request's latest step.  Call before starting the next step.
 *
 * @unique: the FUSE request ID.
 * @what: a non-zero value whose meaning the operation defines. */
void request_progress_set(struct fs *fs, uint64_t unique, uint64_t what);

/* Return the saved result for the request being replayed after a restart (pending_commands.h), or 0
 * if the request must start from the beginning. */
uint64_t request_progress(const struct fs *fs);

/* Discard the saved progress of a request, if any, when it gets its reply. */
void request_progress_end(struct fs *fs, uint64_t unique);

/* Discard the progress of all requests at unmount. */
void request_progress_free(struct fs *fs);

/* Restore the progress that the previous daemon saved.  Return: 0. */
int request_progress_restore(struct fs *fs);

#endif
