/* Caches the names of local users without blocking the event loop on a directory service.
 *
 * The first lookup of a uid reads /etc/passwd.  If the uid is not listed there, a thread queries
 * NSS, and the number serves as the name until that query returns.  The cache is not thread-safe.
 */
#ifndef HOLDFAST_FS_HOST_SYS_USER_NAMES_H
#define HOLDFAST_FS_HOST_SYS_USER_NAMES_H

#include <stdint.h>

struct user_names;

struct user_names *user_names_new(void);

/* Free the cache without waiting for a running NSS query.  NULL is accepted. */
void user_names_free(struct user_names *names);

/* Return the name of a user, truncated to LOCK_NAME_BYTES_MAX, or the uid in decimal.  The string
 * is valid until the next call. */
const char *user_names_get(struct user_names *names, uint32_t uid);

#endif
