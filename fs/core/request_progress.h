/* Requests of the kernel whose first step is done, and the second under way.
 *
 * Another daemon in our place is asked for the same again.  It must not take the first step once more, as that finds its
 * work done: mkdir(2) would be told EEXIST, and unlink(2) ENOENT.  So what came of it has a record until the request
 * has its answer. */
#ifndef HOLDFAST_FS_CORE_REQUEST_PROGRESS_H
#define HOLDFAST_FS_CORE_REQUEST_PROGRESS_H

#include <stdint.h>

struct fs;
struct half_done;

/* Before the second step is begun.
 *
 * @unique: the kernel's number of the request.  @what: not 0; whatever its operation makes of it. */
void half_done_set(struct fs *fs, uint64_t unique, uint64_t what);

/* Of the request at hand, while the kernel's old ones are carried out again (pending_commands.h).  Return: 0: it begins. */
uint64_t half_done(const struct fs *fs);

/* A request has its answer; one that has no such record is ignored. */
void half_done_end(struct fs *fs, uint64_t unique);

/* Forget them; the mount ends. */
void half_done_free(struct fs *fs);

/* Those of another daemon, from its records.  Return: 0. */
int half_done_restore(struct fs *fs);

#endif
