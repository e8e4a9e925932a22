/* The users of the gateways, as records of the registry (registry.h).
 *
 * A user has one record for each password, and exists while one of them is valid:
 *
 *   name    "user/NAME"
 *   key     the digest of the password (auth/login.h)
 *   value   the user's paths, as a JSON array; empty once the password is revoked
 *   state   RECORDED: the newest password; EXCLUDED: an older, valid one; REVOKED
 *   serial  when the paths were set or the password was revoked; it rises with each such change
 *
 * A removal revokes every password, and leaves a revoked record with the empty key.
 *
 * A command for an existing user carries the serial that the caller has read.  A command that is
 * delayed or retried therefore cannot affect a later user of the same name, or undo newer paths.
 *
 *   action           key            value  serial  fails with
 *   ADD_USER         new password   paths          LOCK_NOT_OWNER if the name is taken
 *   ADD_PASSWORD     new password          yes
 *   FINISH_ROTATION  newest                yes     LOCK_CONFLICT if the key is not the newest
 *   SET_PATHS                       paths  yes     LOCK_CONFLICT if other paths were set since
 *   REMOVE_USER                            yes     nothing: a user that is gone stays removed
 *   REVOKE           any, or empty                 nothing: it is unconditional
 *
 * The other failures are LOCK_NOT_FOUND if the user is gone, LOCK_CONFLICT if a new password has
 * been revoked since an earlier attempt, and LOCK_TOO_BIG at REGISTRY_PASSWORDS_MAX. */
#ifndef HOLDFAST_LOCK_REGISTRY_USERS_H
#define HOLDFAST_LOCK_REGISTRY_USERS_H

#include "raftstore/lock/registry.h"

/* These two limits keep the list of all users within one frame. */
#define REGISTRY_PASSWORDS_MAX   1000u
#define REGISTRY_PATHS_BYTES_MAX 2048u
/* Revoked records only keep a restore from reviving a password, so the oldest can be deleted. */
#define REGISTRY_REVOKED_PASSWORDS_MAX 20000u

/* Return true if a name in the registry is a user's. */
bool registry_is_user(struct bytes name);

/* Return the first valid password after `r`, or the first of all if `r` is NULL; NULL at the end. */
const struct registry_record *registry_users_next(const struct lock_table *t,
                                                  const struct registry_record *r);

/* Return the valid record whose paths and serial apply to a user, or NULL if there is no such user. */
const struct registry_record *registry_users_find(const struct lock_table *t, struct bytes name);

/* Return a number, never 0, that identifies the valid passwords and their paths.  It is equal on all
 * nodes and costs nothing to read. */
uint64_t registry_users_version(const struct lock_table *t);

/* For registry.c: apply an action (enum registry_action) to a user. */
enum lock_code
registry_users_apply(struct lock_table *t, uint32_t action, struct registry_record r);

#endif
