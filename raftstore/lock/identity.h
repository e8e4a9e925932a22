/* File and directory identity in the lock table, from LOCK_LEVEL_IDENTITY on.
 *
 * A lock is stored at a node of the tree.  This module keeps a file's lock at the right node:
 *
 * - A file's lock is kept at one of the file's names, its home.  Requests through any other name
 *   or through the file's id are sent there (resolve.c).
 * - Holds and waiters that follow the file move when that name is renamed or removed
 *   (file_lock.c).  All others belong to the name and stay.
 * - The lock of a file without names is kept in a hidden directory (removed.c).
 * - A hold that gets a new name gets a new fencing token (fencing.c).
 *
 * Only raftstore/lock includes this header. */
#ifndef HOLDFAST_LOCK_IDENTITY_H
#define HOLDFAST_LOCK_IDENTITY_H

#include "raftstore/lock/restore.h"
#include "raftstore/lock/small_file.h"
#include "raftstore/lock/table.h"
#include "raftstore/lock/tree_lock.h"

static inline bool table_has_identity(const struct lock_table *t)
{
    return t->level >= LOCK_LEVEL_IDENTITY;
}

/* Return true if the command names its target by file and directory ids. Older mounts, gateways and
 * the CLI use the path alone. */
static inline bool command_has_identity(const struct lock_command *c)
{
    return c->parent_id != 0;
}

/* ---- directory_index.c ---- */

void directory_index_add(struct lock_table *t, struct path_node *directory);
void directory_index_remove(struct lock_table *t, struct path_node *directory);

/* Look up a directory by id.
 * Return: the directory; for an empty directory that exists only as a lease created by mkdir(2),
 * the node of that lease; NULL if the id is unknown. */
struct path_node *directory_find(const struct lock_table *t, uint64_t id);

/* When a real directory replaces the lease that mkdir(2) created, give the directory the id that
 * clients already use for that lease. `token` is the lease's token. */
void directory_take_lease_id(struct lock_table *t, struct path_node *directory, uint64_t token);

/* ---- file_lock.c ---- */

static inline bool node_is_in_use(const struct path_node *n)
{
    return n->holds != NULL || (n->contention != NULL &&
                                (n->contention->n_links > 0 || n->contention->delay_until_ns != 0));
}

/* Is the lock held by a lease that created its name (O_EXCL, mkdir, symlink, link)? */
static inline bool node_is_created_lease(const struct path_node *n)
{
    return n->holds != NULL && kind_makes((enum lock_kind)n->holds->kind);
}

/* Return the file at `n` if it has several hard links, which share one lock; else NULL. */
struct small_file *node_linked_file(const struct lock_table *t, const struct path_node *n);

/* Return the node that stores the lock of the file at `n`; `n` itself if the lock is idle. */
struct path_node *node_home(const struct lock_table *t, const struct path_node *n);

/* Return the id of the file that a lock on `n` locks, or 0 if `n` is a path without a file. */
uint64_t node_file_id(const struct path_node *n);

/* Is the file at `n` locked or awaited under any of its names? */
bool file_is_in_use(const struct lock_table *t, const struct path_node *n);

/* Return true if the file at `n` is locked through another of its hard links. A lease that created
 * that link does not count. */
bool file_is_held_elsewhere(const struct lock_table *t, const struct path_node *n);

/* Return true if the name `n` of a hard-linked file must not be removed.  A client that locks by
 * path may have used any of the file's names, so all of them stay while it holds or waits. */
bool file_name_is_pinned(const struct lock_table *t, const struct path_node *n);
/* The same, as if `owner` had released its holds. */
bool file_name_is_pinned_by_others(const struct lock_table *t,
                                   const struct path_node *n,
                                   struct bytes owner);

/* Return true if `n` has a lock-delay (a pause in grants after a lease expired), or a hold or
 * waiter that locks the path instead of the file. These stay at `n` when the file is unlinked. */
bool node_keeps_users(const struct path_node *n);

/* Return true if any request that waits for the lock `n` would move with the file on a rename. */
bool node_has_moving_waiters(const struct path_node *n);

/* Return true if `n` has a flock or fcntl waiter from an older mount, which cannot follow a renamed
 * file. */
bool node_has_old_waiters(const struct path_node *n);

/* Move a hold to the lock `to` and emit LOCK_EFFECT_RENAMED.
 * @follows: also bind the hold to the file instead of the path.
 * Return: the hold, which has been reallocated. */
struct hold *hold_move(struct lock_table *t, struct hold *h, struct path_node *to, bool follows);

/* The file at `from` is renamed to `to`: move its waiters.  Call this before moving its holds. */
void file_waiters_move(struct lock_table *t, struct path_node *from, struct path_node *to);

/* Linked leases have become one ordinary file: merge the queues of its names into that of `home`,
 * in request order. */
void file_waiters_gather(struct lock_table *t, struct path_node *home);

/* `name` is about to be removed: move the file's holds and waiters to another of its names, or to
 * the hidden directory that stores the locks of unlinked files. */
void file_lock_vacate(struct lock_table *t, const struct file_name *name);

/* End the lapsed (expired but resumable) sessions that hold the file at `n`.
 * Return: true if there were any. settle() has then run and may have freed nodes, so the caller
 * must look them up again. */
bool file_evict_lapsed(struct lock_table *t, const struct path_node *n);

/* ---- linked_trees.c: holds at, and tree locks above, the other names of a file ---- */

/* Return a hold that conflicts with the claim through a hard link, or NULL. */
struct hold *linked_first_conflict(const struct around *x, const struct claim *c);
/* Does `h` block the claim on `lock` through a hard link? True for every result of
 * linked_first_conflict(). */
bool linked_hold_blocks(const struct lock_table *t,
                        const struct hold *h,
                        const struct path_node *lock,
                        const struct claim *c);
bool linked_evict(struct lock_table *t, const struct around *x, const struct claim *c);

/* After `lock` has changed, schedule a recheck of the waiters that it can block through a hard
 * link. */
void linked_recheck(struct lock_table *t, const struct path_node *lock);

/* Return true if `h` might block a request that waits under another hard link of a file, or for a
 * tree lock above such a link. */
bool linked_may_await(const struct lock_table *t, const struct hold *h);

/* ---- removed.c ---- */

void removed_init(struct lock_table *t);
void removed_deinit(struct lock_table *t);

static inline bool node_is_removed(const struct path_node *n)
{
    return n->parent != NULL && n->parent->directory->id == LOCK_REMOVED_DIRECTORY_ID;
}

/* Write "/removed/ID", the path at which an unlinked file is locked, to `to` and return it. `to`
 * must have room for LOCK_PATH_BYTES_MAX bytes. */
struct bytes removed_path(uint64_t file_id, char *to);

/* Parse the file id from the path "/removed/ID" of an unlinked file's lock, or from its last
 * component. Return: 0 if the argument does not have that form. */
uint64_t removed_path_id(struct bytes path);
uint64_t removed_name_id(struct bytes name);

/* Return the lock node of an unlinked file, creating the node if necessary. */
struct path_node *removed_lock_need(struct lock_table *t, uint64_t file_id);

/* Cache the contents of a file whose last name is being unlinked, so that processes that still have
 * the file open can read it. */
void removed_remember(struct lock_table *t, const struct file_name *name);

/* ---- fencing.c ---- */

/* Map a reissued fencing token to the hold's first token, under which the table stores the hold. */
uint64_t token_canonical(const struct lock_table *t, uint64_t token);

/* Return the newest fencing token of the hold whose original token is `token`, or 0 if no token has
 * been reissued for that hold. */
uint64_t token_newest(const struct lock_table *t, uint64_t token);

/* Issue a new fencing token for a hold, or for every hold of a lock. */
void token_reissue(struct lock_table *t, uint64_t token);
void node_reissue_tokens(struct lock_table *t, const struct path_node *n);

/* After a hold has ended or changed its mode, discard the fencing tokens that were reissued for it.
 * They stay if another byte range with the same token is still held. */
void token_forget(struct lock_table *t, uint64_t token);

int aliases_export(const struct lock_table *t,
                   int (*visit)(void *arg, const struct lock_row *row),
                   void *arg);
int alias_import(struct lock_table *t, const struct lock_row *row);
void aliases_digest(struct lock_table *sum, const struct lock_table *t);
const char *aliases_check(const struct lock_table *t);
void aliases_free(struct lock_table *t);

#endif
