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

/* Return: the directory, or the lock of a mkdir lease that is still empty; NULL if it is gone. */
struct path_node *directory_find(const struct lock_table *t, uint64_t id);

/* Give a directory that replaces a mkdir lease the id that clients already use for the lease. */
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

/* The file at a node if it has several names that share one lock, else NULL. */
struct small_file *node_linked_file(const struct lock_table *t, const struct path_node *n);

/* Return the node that stores the lock of the file at `n`; `n` itself if the lock is idle. */
struct path_node *node_home(const struct lock_table *t, const struct path_node *n);

/* The id of the file whose lock is at a node; 0 if the lock is only a name. */
uint64_t node_file_id(const struct path_node *n);

/* Is the file at `n` locked or awaited under any of its names? */
bool file_is_in_use(const struct lock_table *t, const struct path_node *n);

/* Is the file at `n` held under another name, other than by a linked lease? */
bool file_is_held_elsewhere(const struct lock_table *t, const struct path_node *n);

/* Return true if the name `n` of a hard-linked file must not be removed.  A client that locks by
 * path may have used any of the file's names, so all of them stay while it holds or waits. */
bool file_name_is_pinned(const struct lock_table *t, const struct path_node *n);

/* Return true if `n` has a lock-delay, or a hold or waiter that belongs to the name instead of the
 * file. These stay at `n` when the file is unlinked. */
bool node_keeps_users(const struct path_node *n);

/* Does any waiter move with the file when it is renamed? */
bool node_has_moving_waiters(const struct path_node *n);

/* Return true if `n` has a flock or fcntl waiter from an older mount, which cannot follow a renamed
 * file. */
bool node_has_old_waiters(const struct path_node *n);

/* Move a hold to another lock and report it.  Return: the hold at its new address. */
struct hold *hold_move(struct lock_table *t, struct hold *h, struct path_node *to, bool follows);

/* The file at `from` is renamed to `to`: move its waiters.  Call this before moving its holds. */
void file_waiters_move(struct lock_table *t, struct path_node *from, struct path_node *to);

/* `name` is about to be removed: move the file's holds and waiters to another of its names, or to
 * the hidden directory. */
void file_lock_vacate(struct lock_table *t, const struct file_name *name);

/* End the lapsed (expired but resumable) sessions that hold the file at `n`.
 * Return: true if there were any. settle() has then run and may have freed nodes, so the caller
 * must look them up again. */
bool file_evict_lapsed(struct lock_table *t, const struct path_node *n);

/* ---- linked_trees.c: holds at, and tree locks above, the other names of a file ---- */

bool linked_holds_conflict(const struct around *x, const struct claim *c);
bool linked_evict(struct lock_table *t, const struct around *x, const struct claim *c);

/* A lock changed: reconsider the waiters that it can affect through a hard link. */
void linked_recheck(struct lock_table *t, const struct path_node *lock);

/* Can a request that waits through a hard link depend on this hold? */
bool linked_may_await(const struct lock_table *t, const struct hold *h);

/* ---- removed.c ---- */

void removed_init(struct lock_table *t);
void removed_deinit(struct lock_table *t);

static inline bool node_is_removed(const struct path_node *n)
{
    return n->parent != NULL && n->parent->directory->id == LOCK_REMOVED_DIRECTORY_ID;
}

/* Write the path of a removed file's lock, at most LOCK_PATH_BYTES_MAX bytes. */
struct bytes removed_path(uint64_t file_id, char *to);

/* The file id in such a path or in its last component; 0 if it is neither. */
uint64_t removed_path_id(struct bytes path);
uint64_t removed_name_id(struct bytes name);

/* The lock of a removed file, created if necessary. */
struct path_node *removed_lock_need(struct lock_table *t, uint64_t file_id);

/* Keep the last contents of a file whose last name is being removed. */
void removed_remember(struct lock_table *t, const struct file_name *name);

/* ---- fencing.c ---- */

/* Map a reissued fencing token to the hold's first token, under which the table stores the hold. */
uint64_t token_canonical(const struct lock_table *t, uint64_t token);

/* The newest token of a hold; 0 if it still has only its first one. */
uint64_t token_newest(const struct lock_table *t, uint64_t token);

/* Issue a new fencing token for a hold, or for every hold of a lock. */
void token_reissue(struct lock_table *t, uint64_t token);
void node_reissue_tokens(struct lock_table *t, const struct path_node *n);

/* A hold has ended or was converted: forget its later tokens unless a piece of it remains. */
void token_forget(struct lock_table *t, uint64_t token);

int aliases_export(const struct lock_table *t,
                   int (*visit)(void *arg, const struct lock_row *row),
                   void *arg);
int alias_import(struct lock_table *t, const struct lock_row *row);
void aliases_digest(struct lock_table *sum, const struct lock_table *t);
const char *aliases_check(const struct lock_table *t);
void aliases_free(struct lock_table *t);

#endif
