/* Verifies a flock or fcntl grant on a cluster without file IDs (below feature level 4).
 *
 * Such a cluster locks paths, not files, so a grant protects the open file only if the locked path
 * is its only name.  The file's names cannot change while the lock is held. */
#ifndef HOLDFAST_FS_COMPAT_FLOCK_PATH_CHECK_H
#define HOLDFAST_FS_COMPAT_FLOCK_PATH_CHECK_H

#include <stdbool.h>

struct lock_request;

/* Return true if the request has locked a stored file by path, and has not checked that path in
 * the current session. */
bool path_check_is_needed(const struct lock_request *r);

/* Complete a granted request if the locked path is the open file's only name.  Otherwise roll the
 * grant back and reply ESTALE.  May free `r`. */
void path_check_start(struct lock_request *r);

#endif
