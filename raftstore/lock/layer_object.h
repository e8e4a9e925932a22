/* Layer 4 of the lock table (see table.h): create, move and remove nodes, holds, waiters and
 * files, and keep the indexes and records consistent with them.  These files never grant a
 * waiter. */
#ifndef HOLDFAST_LOCK_LAYER_OBJECT_H
#define HOLDFAST_LOCK_LAYER_OBJECT_H

#include "raftstore/lock/layer_record.h"

/* contention.c */

struct contention *contention_need(struct path_node *n);
/* Free a lock's queues and counters if the lock no longer needs them. */
void contention_drop(struct path_node *n);
void contention_add_hold(struct path_node *n, struct hold *h);
void contention_remove_hold(struct path_node *n, struct hold *h);
void contention_add_link(struct path_node *n, struct link *l);
void contention_remove_link(struct path_node *n, struct link *l);

/* path_node.c: locks and directories. */

struct path_node *node_alloc(struct bytes name);
struct path_node *node_root_new(struct lock_table *t);
struct path_node *
node_new(struct lock_table *t, struct path_node *parent, struct bytes name, bool directory);
void node_free(struct path_node *n);
enum lock_code
place_find(const struct lock_table *t, struct bytes path, bool parents, struct place *ret);
struct path_node *place_make(struct lock_table *t, const struct place *p, bool directory);
struct path_node *node_find(const struct lock_table *t, struct bytes path);
struct path_node *node_at(const struct lock_table *t, struct bytes path);
void node_touch(struct lock_table *t, struct path_node *n, uint64_t start, uint64_t end);
/* Return the first touched lock from index `from` on that has a changed range, wrapping around; NULL
 * if there is none. */
struct path_node *node_next_dirty(struct lock_table *t, size_t from);
void node_clear_dirty(struct lock_table *t, struct path_node *n);
void node_prune(struct lock_table *t, struct path_node *n);
/* Remove a node from its directory and free it. Parent directories stay even if they become
 * empty. */
void node_remove(struct lock_table *t, struct path_node *n);
void directory_changed(struct lock_table *t, struct path_node *directory);

/* removed.c */

void removed_init(struct lock_table *t);
void removed_deinit(struct lock_table *t);

/* Return the lock node of an unlinked file, creating the node if necessary. */
struct path_node *removed_lock_need(struct lock_table *t, uint64_t file_id);

/* Cache the contents of a file whose last name is being unlinked, so that processes that still have
 * the file open can read it. */
void removed_remember(struct lock_table *t, const struct file_name *name);

/* delay.c */

/* Give the lock a lock-delay with the end, token and account of `like`.  If it has one with that
 * token, such as for another byte range of the same lease, extend that one if necessary. */
void delay_begin(struct lock_table *t,
                 struct path_node *lock,
                 const struct delay *like,
                 struct bytes owner);
/* End and free a lock-delay.  After the lock's last one, settle() grants the waiters. */
void delay_end(struct lock_table *t, struct path_node *lock, struct delay *d);
/* Add a lock-delay to the digest and to its user's usage, or subtract it. */
void delay_count(struct lock_table *t,
                 const struct path_node *lock,
                 const struct delay *d,
                 bool add);

/* hold.c */

struct hold *
hold_new(struct lock_table *t, struct path_node *n, const struct acquisition *r, uint64_t token);
void hold_charge(struct lock_table *t, const struct hold *h, bool add);
void hold_link(struct lock_table *t, struct hold *h);
void hold_link_piece(struct lock_table *t, struct hold *h, struct hold *twin);
void hold_unlink(struct lock_table *t, struct hold *h);
void hold_replace(struct lock_table *t, struct hold *h, struct hold *d);

/* waiter.c */

void link_charge(struct lock_table *t, const struct link *l, bool add);
void waiter_join_queue(struct lock_table *t, struct waiter *w, unsigned i, struct path_node *n);
void waiter_leave_queues(struct lock_table *t, struct waiter *w);
void waiter_enqueue(struct lock_table *t, struct waiter *w, struct path_node *const *nodes);
void waiter_dequeue(struct lock_table *t, struct waiter *w);
void waiter_refuse(struct lock_table *t, struct waiter *w, enum lock_code code);
/* Schedule a recheck of the waiters that are queued behind `w`. */
void waiter_touch(struct lock_table *t, const struct waiter *w);
struct waiter *waiter_find(const struct session *s, uint64_t seq);
struct acquisition waiter_request(const struct waiter *w);
void waiters_refuse_converts(struct lock_table *t,
                             struct path_node *n,
                             uint64_t token,
                             uint64_t start);
void waiters_follow_convert(struct lock_table *t, const struct hold *h, uint64_t token);

/* small_file.c */

struct lock_file_view view_file(const struct file_name *name);

struct small_file *small_file_find(const struct lock_table *t, uint64_t id);

/* small_file_new() creates a file that has no name yet. file_name_add() gives a file a name at the
 * node `n`, which must not have a file already. */
struct small_file *
small_file_new(struct lock_table *t, uint64_t id, const struct file_attributes *a);
struct file_name *
file_name_add(struct lock_table *t, struct path_node *n, struct small_file *f, uint64_t hold_token);

/* Remove a name.  Removing the last name frees the file. */
void file_name_drop(struct lock_table *t, struct file_name *name);

/* Update the ctime of a file and the times of the directory in which it gains or loses `name`. */
void file_name_changed(struct lock_table *t, const struct file_name *name);

/* Move a name to a node that has none, without emitting an effect. */
void file_name_move(struct lock_table *t, struct file_name *name, struct path_node *to);

/* Bind a file name to a lease, so that the name is unlinked when the lease is released or expires.
 * Token 0 unbinds the name. */
void file_name_bind(struct lock_table *t, struct file_name *name, uint64_t hold_token);

/* Emit LOCK_EFFECT_FILE or LOCK_EFFECT_REMOVED for a file name. */
void file_emit_effect(struct lock_table *t,
                      enum lock_effect_type type,
                      const struct file_name *name);

/* A write to a small file. */
struct file_text {
    struct bytes text;
    uint64_t at; /* Offset; a gap after the end of the file is filled with zeros. */
    bool cut;    /* Truncate the file after the written data. */
};

/* Can the text be written without exceeding the maximum file size or a quota?
 *
 * @f: NULL for a new file, which is charged to `new_account`.
 * @is_locked: the file's lock is held, so a short file may use the reserve above the quota. */
bool small_file_fits(struct lock_table *t,
                     const struct small_file *f,
                     const struct account *new_account,
                     struct file_text x,
                     bool is_locked);
void small_file_write(struct lock_table *t, struct small_file *f, struct file_text x);

/* small_file_free() frees a file without updating the table. small_files_check() verifies all files
 * and returns NULL, or a message that names the violated invariant. */
void small_file_free(struct small_file *f);
const char *small_files_check(const struct lock_table *t);

/* file_lock.c */

/* Return the node that stores the lock of the file at `n`; `n` itself if the lock is idle. */
struct path_node *node_home(const struct lock_table *t, const struct path_node *n);

/* Return the id of the file that a lock on `n` locks, or 0 if `n` is a path without a file. */
uint64_t node_file_id(const struct path_node *n);

/* Is the file at `n` locked or awaited under any of its names? */
bool file_is_in_use(const struct lock_table *t, const struct path_node *n);

/* Return true if the file at `n` is locked through another of its hard links. A lease that created
 * that link does not count. */
bool file_is_held_elsewhere(const struct lock_table *t, const struct path_node *n);

/* What happens to the locks on a name that a command takes from its file. */
struct name_change {
    struct bytes unlocker; /* This owner's holds are released; may be empty. */
    /* This session's flock and fcntl holds, and all mounts' waiters, stay with the file; or NULL. */
    const struct session *follower;
};

/* Return the change of a command that removes or replaces `n`, which may be NULL (LOCK_F_FOLLOW). */
struct name_change name_change_of(const struct op *o, const struct path_node *n);

/* Return true if the name `n` of a hard-linked file must not be removed.  A client that locks by
 * path may have used any of the file's names, so all of them stay while it holds or waits. */
bool file_name_is_pinned(const struct lock_table *t,
                         const struct path_node *n,
                         struct name_change change);

/* Turn the lock of a name that is not pinned into its file's lock, if `change` has a follower. */
void file_lock_follow(struct lock_table *t, struct path_node *n, struct name_change change);

/* Return true if `n` has a lock-delay (a pause in grants after a lease expired), or a hold or
 * waiter that locks the path instead of the file. These stay at `n` when the file is unlinked. */
bool node_keeps_users(const struct path_node *n, struct name_change change);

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

/* lease_file.c: the file that represents a lease */

/* Count the paths of a lease and its hard links that have no stored file yet. lease_file_make()
 * adds a file name for each. */
unsigned lease_file_names(const struct lock_table *t, const struct hold *h);

/* lease_file_account() returns the quota account that is charged for a lease's file.
 * lease_file_has_room() returns true if that account's quota allows the file's missing names. */
struct account *lease_file_account(const struct lock_table *t, const struct hold *h);
bool lease_file_has_room(struct lock_table *t, const struct hold *h);

/* Create a lease's file if necessary, with the inode number that stat(2) showed for the lease, and
 * add the missing names of the lease and its hard links.
 * @text: contents of a new file; dropped if they exceed a limit. */
void lease_file_make(struct lock_table *t, const struct hold *h, struct bytes text);

/* Set the modification time of a lease's file, if it has one. */
void lease_file_touch(struct lock_table *t, const struct hold *h, uint64_t mtime_ns);
/* Keep a lease from becoming an ordinary file (LOCK_F_PIN). */
void lease_pin(struct lock_table *t, struct hold *h);
void lease_remove_lock_delay(struct lock_table *t, struct hold *h);
/* Return true if the lease, or one that is linked to it, is pinned. */
bool lease_is_pinned(const struct lock_table *t, const struct hold *h);
/* Make the file at a new lease's name end with that lease.  Return: the reallocated lease. */
struct hold *lease_file_take(struct lock_table *t, struct hold *h, bool empties);

/* Record that file `id` was unlinked from `n` while leases remain there. If those leases later
 * write a file, it gets a new id, because descriptors may still refer to the unlinked one. */
void file_id_retire(struct lock_table *t, struct path_node *n, uint64_t id);

/* Update the file name bound to a hold after the hold ended, got a new token, or moved. */
void file_hold_ended(struct lock_table *t, const struct path_node *n, uint64_t token);
void file_hold_renumbered(struct lock_table *t, const struct hold *h, uint64_t token);
void file_hold_moved(struct lock_table *t, const struct path_node *from, const struct hold *h);

/* Keep the file of a hold that is about to be released as an ordinary file, if the quota allows it.
 * Return: the file name that was created or detached from the hold, or NULL. */
struct file_name *file_left_behind(struct lock_table *t, const struct hold *h);

/* lock_directory.c: leases created by mkdir(2).  The lock on a directory's own path is stored among
 * its entries, under the empty name. */

/* Return the lock on the directory's own path, creating it if necessary. */
struct path_node *directory_lock_need(struct path_node *directory);
/* Does the directory have no entries other than its own lock? */
bool lock_directory_is_empty(const struct path_node *directory);
/* Is the lock a lease that is shown as an empty directory? */
bool lock_is_directory(const struct lock_table *t, const struct path_node *lock);
/* Does the lock have a lease created by mkdir(2)?  False for NULL. */
bool lock_has_mkdir_lease(const struct path_node *lock);
/* Turn a mkdir lease into a real directory so that it can get entries.  Return: the directory. */
struct path_node *lock_directory_open(struct lock_table *t, struct path_node *lock);
/* Remove an empty directory, and put the lock on the directory's path back in its place in the
 * tree. */
void lock_directory_close(struct lock_table *t, struct path_node *directory);
/* After a directory was renamed to `moved`, move the lock on the directory's path back to the old
 * path, because that lock belongs to the name.
 * @left: the empty placeholder directory at the old path, which the lock replaces. */
void lock_directory_part(struct lock_table *t, struct path_node *moved, struct path_node *left);
/* After the lease that mkdir(2) created is released or expires, remove the unlocked files in its
 * directory, and mark the directory for removal once it is empty. */
void lock_directory_ended(struct lock_table *t, const struct path_node *lock);
/* If the file at `lock` is no longer held or awaited, unlink its names in directories whose
 * mkdir(2) lease is over. */
void lock_directory_sweep(struct lock_table *t, const struct path_node *lock);

static inline bool place_is_abandoned(const struct place *p)
{
    return p->parent->is_directory && p->parent->directory->abandoned;
}

/* Turn the directory of a mkdir(2) lease that is about to be released into an ordinary directory,
 * so that it outlives the lease. */
void lock_directory_left_behind(struct lock_table *t, struct hold *h);
/* Does the lock's path have a file or directory that is not bound to a lease?  If so, locking by
 * creation (open(2) with O_EXCL, mkdir(2), symlink(2)) fails. */
bool node_has_persistent_entry(const struct path_node *lock);

/* Defined in grant.c.  This is the only call to a higher layer: creating the first entry in a
 * plain directory releases the lease that represented it (lock_directory_open()). */
void hold_end_now(struct lock_table *t, struct hold *h, enum lock_code code);

#endif
