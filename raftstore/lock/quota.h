/* Per-user quotas on the resources of the lock table, from LOCK_LEVEL_FAIRNESS on.
 *
 * Every hold, waiter, file and directory is charged to the account of the user who created it.  A
 * user is a uid on a host ("web1:1000") or a subject of the gateway ("http/alice").  Objects that
 * were created at an older level have no account and count only toward the totals.
 *
 * From LOCK_LEVEL_SESSION_QUOTA on, sessions are charged too.  Mounts, gateways and `holdfast break`
 * send neither a uid nor a pid, and are charged to their host's system account ("web1:system").
 * Only system accounts may use the reserve of sessions, so no job can exclude those clients.
 *
 * An account is derived state: snapshots store its name with each object, and import adds up the
 * usage again.  Only raftstore/lock includes this header. */
#ifndef HOLDFAST_LOCK_QUOTA_H
#define HOLDFAST_LOCK_QUOTA_H

#include "raftstore/lock/table.h"

struct account {
    RB_ENTRY(account) entry; /* Link in the table's tree of accounts, ordered by name. */
    /* Link in the list of accounts to free if unused; valid while may_be_idle is set. */
    SLIST_ENTRY(account) idle_entry;
    uint64_t used[LOCK_RESOURCES];
    uint64_t n_lapsed; /* Expired sessions, which refer to the account but use no quota. */
    bool may_be_idle;
    uint8_t name_size;
    char name[];
};

/* The name of an account; empty for NULL. */
struct bytes account_name(const struct account *a);

/* Return the host in an account's name; empty for NULL and for a subject of the gateway. */
struct bytes account_host(const struct account *a);

/* Find or create an account; NULL for an empty name.  A new account is not freed before the next
 * accounts_sweep(). */
struct account *account_need(struct lock_table *t, struct bytes name);

/* Return the quota account of the user who sent a command; NULL if the command creates nothing that
 * counts toward a quota. */
struct account *account_of_command(const struct op *o);

/* Add to or subtract from the usage of an account.  NULL is accepted. */
void account_charge(
    struct lock_table *t, struct account *a, enum lock_resource resource, uint64_t n, bool add);

/* Add a session in its current state, expired or not, to its account, or subtract it. */
void account_charge_session(struct lock_table *t, const struct session *s, bool add);

/* Free the accounts that own nothing.  Call this at the end of a step or an import. */
void accounts_sweep(struct lock_table *t);
void accounts_free(struct lock_table *t);
const char *accounts_check(const struct lock_table *t);

/* Return the limit on a resource for all users together. For LOCK_RESOURCE_SESSION_HOLDS, return
 * the limit for one session. */
uint64_t quota_total(const struct lock_table *t, enum lock_resource resource);

/* Return the total that follows from a quota, for any resource but LOCK_RESOURCE_SESSIONS. */
uint64_t quota_total_of(const struct lock_limits *l, enum lock_resource resource);

/* Return the quota that each user keeps when other users have filled the table (budget.c). */
uint64_t quota_reserved(enum lock_resource resource);

/* The room_for_*() functions return false if a quota would be exceeded, and record that quota in
 * t->exceeded.
 *
 * @for_lock: a lock needs the resource, so the request may exceed the user's quota and the
 * cluster's limit by a reserve of one quarter. */

/* Return true if the quotas allow `n` more holds.
 * @s: the session that the holds are bound to or wait on; NULL for leases. */
bool room_for_holds(struct lock_table *t,
                    const struct account *a,
                    const struct session *s,
                    uint64_t n);
bool room_for_files(struct lock_table *t, const struct account *a, uint64_t n, bool for_lock);
bool room_for_file_bytes(struct lock_table *t, const struct account *a, uint64_t n, bool for_lock);
bool room_for_directories(struct lock_table *t, const struct account *a, uint64_t n, bool for_lock);

/* Return true if the quotas allow one more session that has not expired. */
bool room_for_session(struct lock_table *t, const struct account *a);

/* Return true if the quotas allow the current command to create `n` parent directories for `p`. */
bool room_for_parents(struct lock_table *t, const struct place *p, uint64_t n, bool for_lock);

#endif
