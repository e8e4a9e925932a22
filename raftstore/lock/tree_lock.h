/* Tree locks: one lock for all that is below a directory.
 *
 * The tree lock of "a/b" is the lock "a/b/.holdfast", an entry of that directory.  It covers every lock
 * below "a/b", the tree locks of directories below included; not itself, and not the lock "a/b", which
 * a directory may have of its own.  Between it and what it covers:
 *
 *  - They conflict as two claims on one lock do, whatever their ranges: if their owners differ and one
 *    is exclusive (a semaphore is).  Who asks for a tree lock, or for more of it, is also kept out by
 *    what he holds below: counters can't tell whose it is.
 *  - A lock-delay keeps out who asks for the other.
 *  - Earlier requests go first.  But nobody waits for one who waits for him: who holds or covers the
 *    lock already, or holds something else in the tree (WAITER_F_INSIDE), goes ahead.  From
 *    LOCK_LEVEL_FAIRNESS on, the latter applies only to requests that cannot wait (overtake.c).
 *
 * The cost is that of the way up.  For that each directory counts what its tree lock covers
 * (struct covered), whether it has one or not, and lists where somebody waits (struct awaited).  Both
 * follow from the rest, and the lists' order means nothing. */
#ifndef HOLDFAST_LOCK_TREE_LOCK_H
#define HOLDFAST_LOCK_TREE_LOCK_H

#include "raftstore/lock/table.h"

/* ---- tree_lock.c: where locks stand, and what is held there ---- */

/* Is it a tree lock? */
static inline bool node_is_subtree(const struct path_node *lock)
{
    return lock->parent != NULL && lock->parent->directory->subtree == lock;
}

/* The next directory above whose tree lock covers this lock, or would; NULL: none. */
static inline struct path_node *node_covering(const struct path_node *lock)
{
    return lock->name_size == 0 || node_is_subtree(lock) ? lock->parent->parent : lock->parent;
}

/* Where a lock stands, or will. */
struct around {
    const struct path_node *above;  /* node_covering() */
    const struct path_node *below;  /* Of a tree lock: its directory.  NULL: nothing is below it. */
    const struct path_node *linked; /* The lock, if its file has other names; else NULL. */
    bool skips_leases;              /* The request ends or joins the leases on those names. */
};
struct around node_around(const struct path_node *lock);
struct around place_around(const struct place *p);

/* Can a tree lock be held or asked for like this? */
static inline bool tree_claim_valid(const struct claim *c, enum lock_kind kind)
{
    return c->start == 0 && c->end == LOCK_RANGE_END && c->limit == 0 && !kind_is_posix(kind) &&
           !kind_is_directory(kind);
}

/* Is one of them a tree lock that covers the other? */
bool subtree_overlaps(const struct path_node *a, const struct path_node *b);

/* A claim as those above and below see it: on the whole. */
static inline struct claim claim_on_all(const struct claim *c)
{
    return (struct claim){c->owner, 0, LOCK_RANGE_END, c->exclusive, 0};
}

/* A hold, a lock-delay, or an absent session's hold was added or is to go. */
void covered_hold(struct lock_table *t, const struct hold *h, bool add);
void covered_delay(struct lock_table *t, const struct path_node *lock, bool add);
void covered_lapsed(const struct session *s, bool add);
/* A directory has moved from one to the other, with all that is in it. */
void covered_move(struct lock_table *t,
                  struct path_node *from,
                  struct path_node *to,
                  const struct directory *moved);

/* Does a hold in a tree conflict with a claim on that tree? */
bool hold_blocks_tree(const struct hold *h, const struct claim *c);

/* Is something held, above or below, in the way of a claim? */
bool around_holds_conflict(const struct around *x, const struct claim *c);

static inline bool subtree_conflicts(const struct path_node *lock, const struct claim *c)
{
    struct around x = node_around(lock);
    x.linked = NULL; /* Holds from an older level may conflict across a link. */
    return around_holds_conflict(&x, c);
}

/* The hold that is, the nearest above or the first below; NULL: none, or it is not found soon. */
struct hold *around_first_conflict(const struct around *x, const struct claim *c);
/* Does the owner hold, on this lock or on all above it, what is in the way of another's claim? */
bool owner_blocks(const struct path_node *lock, struct bytes owner, const struct claim *c);

/* Visit all entries below a directory, by name, but its own two locks.  Directories in which nobody
 * holds or awaits anything are not entered.  Return: false when the visitor said so. */
bool covered_visit(const struct path_node *directory,
                   bool (*visit)(void *arg, const struct path_node *n),
                   void *arg);

/* End the absent sessions that hold what this claim wants above, and all that do below it. */
bool around_evict(struct lock_table *t, const struct around *x, const struct claim *c);

/* May a hold that stood at `from` (NULL: nowhere) stand at this place?  Tree locks that cover both are
 * no matter.
 *
 * Return: LOCK_OK; LOCK_EXISTS.  @ret_lapsed: an absent session that has to end first, or NULL. */
enum lock_code place_admits(const struct place *p,
                            const struct path_node *from,
                            const struct claim *c,
                            struct session **ret_lapsed);

/* For lock_check(). */
const char *covered_check(const struct lock_table *t);

/* ---- tree_lock_wait.c: who goes first, and who may go now ---- */

RB_PROTOTYPE(hopeful_tree, waiter, hopeful_entry, numbers_order)

/* Somebody waits at a lock, or nobody any more. */
void awaited_enter(struct path_node *lock);
void awaited_leave(struct path_node *lock);

/* WAITER_F_KNOWN if the request's owner holds or awaits a tree above the place, else 0. */
uint32_t around_standing(const struct place *p, const struct acquisition *r);

/* Does the caller appear to hold another lock in an awaited tree above the place?
 *
 * @own: a hold that the client names as the caller's; NULL: none. */
bool around_is_inside(const struct place *p, const struct acquisition *r, const struct hold *own);

/* Is somebody above in line? */
bool around_is_awaited(const struct around *x);

/* Must who asks for a covering lock, or for a covered one, yield to this waiter?
 *
 * @number: of the one who asks, in the queue; UINT64_MAX: the last. */
bool above_is_ahead(const struct link *l, const struct claim *c, uint32_t flags, uint64_t number);
bool below_is_ahead(const struct link *l, const struct claim *c, uint32_t flags, uint64_t number);

/* Does who holds something else in a tree go ahead of this waiter, which waits for one who waits for
 * the tree? */
bool waiter_is_passed(const struct link *l, uint32_t flags);

/* May a claim be granted, as far as those above and below are concerned?
 *
 * Return: LOCK_OK, LOCK_CONFLICT, LOCK_DELAYED. */
enum lock_code
around_judge(const struct around *x, const struct claim *c, uint32_t flags, uint64_t number);

/* For the search of deadlocks: whom a waiter waits for above and below a lock. */
struct obstacles {
    bool (*hold)(void *arg, const struct hold *h); /* Both: false: stop. */
    bool (*waiter)(void *arg, struct waiter *w);   /* NULL: visit only holds. */
    void *arg;
    size_t *n_seen; /* Holds and waiters looked at; ends beyond LOCK_EDGES_MAX. */
};
/* Return: false when it was stopped or came to its end too early. */
bool obstacles_visit(const struct obstacles *o, const struct waiter *w, const struct around *x);

/* Does somebody above or below wait for what an absent session holds? */
bool around_awaits(const struct hold *h);

/* Something changed at a lock that those who wait above and below it may have waited for. */
void subtree_stir(struct lock_table *t, struct path_node *lock);
void subtree_stir_at(struct lock_table *t, struct path_node *lock);
void subtree_stir_above(struct lock_table *t, const struct path_node *directory);

static inline bool subtree_is_stirred(const struct lock_table *t)
{
    return t->n_stirred > 0 || !RB_EMPTY(&t->hopeful);
}

/* Grant the first request that became grantable so.  Return: false when there is none. */
bool subtree_settle(struct lock_table *t);
void hopeful_remove(struct lock_table *t, struct waiter *w);

#endif
