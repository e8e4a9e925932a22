/* Tree locks: one lock that covers everything below a directory.
 *
 * The tree lock of "a/b" is the directory entry "a/b/.holdfast".  It covers every lock below "a/b",
 * including nested tree locks, but not itself or the lock "a/b".  These rules apply between a tree
 * lock and the locks that it covers:
 *
 *  - They conflict, regardless of ranges, if their owners differ and one is exclusive (a semaphore
 *    slot is).  A request to acquire or upgrade a tree lock is also blocked by its owner's holds
 *    below, because the counters do not record owners.
 *  - A lock-delay on one blocks requests for the other.
 *  - Earlier requests go first, but a request never queues behind a waiter that it blocks.  It
 *    overtakes if its owner already holds or covers the lock, or holds another lock in the tree
 *    (WAITER_F_INSIDE).  From LOCK_LEVEL_FAIRNESS on, the latter applies only to requests that
 *    cannot wait (overtake.c).
 *
 * A check costs one walk to the root.  To allow this, every directory counts the holds below it
 * (struct covered) and lists the locks with waiters (struct awaited).  Both are derived state, and
 * the list order is not significant. */
#ifndef HOLDFAST_LOCK_TREE_LOCK_H
#define HOLDFAST_LOCK_TREE_LOCK_H

#include "raftstore/lock/table.h"

/* ---- tree_lock.c: holds above and below a lock ---- */

/* Is the node a tree lock? */
static inline bool node_is_tree_lock(const struct path_node *lock)
{
    return lock->parent != NULL && lock->parent->directory->tree_lock == lock;
}

/* Return the nearest directory whose tree lock would cover this lock, or NULL. */
static inline struct path_node *node_covering(const struct path_node *lock)
{
    return lock->name_size == 0 || node_is_tree_lock(lock) ? lock->parent->parent : lock->parent;
}

/* The position of an existing or future lock relative to tree locks and hard links. */
struct around {
    const struct path_node *above;  /* Nearest directory whose tree lock would cover the lock. */
    const struct path_node *below;  /* For a tree lock, its directory; else NULL. */
    const struct path_node *linked; /* The lock, if its file has other names; else NULL. */
    /* Ignore leases on the file's other names: the request ends or joins them. */
    bool skips_leases;
};
struct around node_around(const struct path_node *lock);
struct around place_around(const struct place *p);

/* Are the range, limit and kind valid for a tree lock? */
static inline bool tree_claim_valid(const struct claim *c, enum lock_kind kind)
{
    return c->start == 0 && c->end == LOCK_RANGE_END && c->limit == 0 && !kind_is_posix(kind) &&
           !kind_is_directory(kind);
}

/* Is either node a tree lock that covers the other? */
bool tree_lock_overlaps(const struct path_node *a, const struct path_node *b);

/* Widen a claim to the whole range and drop its limit, for comparison with other paths. */
static inline struct claim claim_on_all(const struct claim *c)
{
    return (struct claim){c->owner, 0, LOCK_RANGE_END, c->exclusive, 0};
}

/* Update the counters of all ancestors for a hold, a lock-delay or a lapsed session's holds. */
void covered_hold(struct lock_table *t, const struct hold *h, bool add);
void covered_delay(struct lock_table *t, const struct path_node *lock, bool add);
void covered_lapsed(const struct session *s, bool add);
/* Update the ancestors' counters after a directory moved from parent `from` to parent `to`. */
void covered_move(struct lock_table *t,
                  struct path_node *from,
                  struct path_node *to,
                  const struct directory *moved);

/* Does a hold in a tree conflict with a claim on that tree? */
bool hold_blocks_tree(const struct hold *h, const struct claim *c);

/* Does a hold above or below the lock, or on a hard link, conflict with the claim? */
bool around_holds_conflict(const struct around *x, const struct claim *c);

static inline bool tree_lock_conflicts(const struct path_node *lock, const struct claim *c)
{
    struct around x = node_around(lock);
    x.linked = NULL; /* Holds from an older level may conflict across a link. */
    return around_holds_conflict(&x, c);
}

/* Return the nearest conflicting hold above, or else the first below.  NULL if there is none or the
 * search limit is reached. */
struct hold *around_first_conflict(const struct around *x, const struct claim *c);
/* Does `owner` block another owner's claim with a hold on this lock or on a tree lock above it? */
bool owner_blocks(const struct path_node *lock, struct bytes owner, const struct claim *c);

/* Visit the entries below a directory in name order, except its own lock and its tree lock.
 * Subdirectories without holds or waiters are not entered.  Return: false if the visitor stopped.
 */
bool covered_visit(const struct path_node *directory,
                   bool (*visit)(void *arg, const struct path_node *n),
                   void *arg);

/* End the lapsed sessions that block the claim from above, and all that hold a lock below. */
bool around_evict(struct lock_table *t, const struct around *x, const struct claim *c);

/* Do the tree locks above a place allow a hold to move there from `from` (NULL for a new hold)?
 * Tree locks that cover both positions are ignored.
 * @ret_lapsed: set to a lapsed session that the caller must end first, if there is one.
 * Return: LOCK_OK or LOCK_EXISTS. */
enum lock_code place_admits(const struct place *p,
                            const struct path_node *from,
                            const struct claim *c,
                            struct session **ret_lapsed);

/* Verify the tree lock counters and lists.  Return: NULL, or an error message. */
const char *covered_check(const struct lock_table *t);

/* ---- tree_lock_wait.c: queue order and grants across tree locks ---- */

RB_PROTOTYPE(grant_candidate_tree, waiter, candidate_entry, numbers_order)

/* Call when a lock gets its first waiter or loses its last one. */
void awaited_enter(struct path_node *lock);
void awaited_leave(struct path_node *lock);

/* Return WAITER_F_KNOWN if the request's owner holds or waits for a tree lock above `p`, else 0. */
uint32_t around_priority_flags(const struct place *p, const struct acquisition *r);

/* Return true if a tree lock above `p` has waiters and the requester appears to hold another lock
 * in that tree.
 * @own: a hold that the client reports as the requester's, or NULL. */
bool around_is_inside(const struct place *p, const struct acquisition *r, const struct hold *own);

/* Does a tree lock above this position have waiters? */
bool around_is_awaited(const struct around *x);

/* Must a request queue behind this waiter, which waits above or below the requested lock?
 * @number: the request's queue number; UINT64_MAX for a new request. */
bool above_is_ahead(const struct link *l, const struct claim *c, uint32_t flags, uint64_t number);
bool below_is_ahead(const struct link *l, const struct claim *c, uint32_t flags, uint64_t number);

/* May a request with these flags overtake the waiter?  It may if it holds another lock in the tree
 * and the waiter is itself queued behind a request for the tree lock. */
bool waiter_is_passed(const struct link *l, uint32_t flags);

/* Check a claim against the holds, waiters and lock-delays above and below its lock.
 * Return: LOCK_OK, LOCK_CONFLICT or LOCK_DELAYED. */
enum lock_code
around_check(const struct around *x, const struct claim *c, uint32_t flags, uint64_t number);

/* Callbacks for deadlock detection: the holds and waiters above and below that block a waiter. */
struct obstacles {
    bool (*hold)(void *arg, const struct hold *h); /* Callbacks return false to stop. */
    bool (*waiter)(void *arg, struct waiter *w);   /* NULL: visit only holds. */
    void *arg;
    size_t *n_seen; /* Objects visited; the walk stops above LOCK_EDGES_MAX. */
};
/* Visit what blocks a waiter.  Return: false if a callback or the limit stopped the walk. */
bool obstacles_visit(const struct obstacles *o, const struct waiter *w, const struct around *x);

/* Return true if a waiter above or below the lock of `h`, a hold of an expired session, needs `h`
 * to be released. */
bool around_awaits(const struct hold *h);

/* Mark the waiters above and below a changed lock for a recheck by settle(). */
void tree_lock_recheck(struct lock_table *t, struct path_node *lock);
void tree_lock_recheck_at(struct lock_table *t, struct path_node *lock);
void tree_lock_recheck_above(struct lock_table *t, const struct path_node *directory);

static inline bool tree_lock_needs_recheck(const struct lock_table *t)
{
    return t->n_recheck > 0 || !RB_EMPTY(&t->grant_candidates);
}

/* Grant the oldest marked waiter that is grantable.  Return: false if there is none. */
bool tree_lock_settle(struct lock_table *t);
void grant_candidates_remove(struct lock_table *t, struct waiter *w);

#endif
