/* Derives the per-user quotas from what is left of the limits that all users share: the memory of
 * the nodes, the totals and the number of waiters.
 *
 * A user may have three times the free part of each limit.  One user therefore stops at 3/4 of it,
 * the next at 3/4 of the rest, and so on.  A reserve keeps the quotas from falling below
 * quota_reserved(), so a user with few locks is not refused.
 *
 * The leader replicates the derived quotas like configured ones (replica/replica_quota.c).  No result
 * depends on the sizes in this file, so they may differ between versions. */
#include "raftstore/lock/view.h"

#include "raftstore/lock/layer_api.h"

/* Sizes of the objects of one table, including their indexes and the allocator's overhead. */
#define NODE_BYTES      64u  /* Without the name. */
#define FILE_NAME_BYTES 480u /* With the node, without the name and the contents. */
#define DIRECTORY_BYTES 528u
#define SESSION_BYTES   640u /* With a few cached results, and an account. */
#define DELAY_BYTES     256u
#define RECEIPT_BYTES   64u
/* Averages include this many imaginary short leases, so a small table does not move the quotas. */
#define PRIOR_HOLDS 4096u

#define FREE_FACTOR         3u
#define MEMORY_RESERVE_PART 8u  /* The reserve of memory is 1/8 of the budget, in addition to it. */
#define TOTAL_RESERVE_PART  32u /* The last 1/32 of a total is its reserve. */

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

uint64_t lock_table_bytes(const struct lock_table *t)
{
    return t->n_hold_bytes + t->n_name_bytes + t->n_locks * NODE_BYTES +
           t->n_file_names * FILE_NAME_BYTES + t->n_file_bytes +
           t->n_directories * DIRECTORY_BYTES + t->n_sessions * SESSION_BYTES +
           t->n_delays * DELAY_BYTES + t->n_receipts * RECEIPT_BYTES;
}

/* The usage of a resource by all users together. */
struct usage {
    uint64_t n;
    uint64_t unit_bytes; /* Average memory of one unit; 0 if the quota is never derived. */
};

static struct usage usage_of(const struct lock_table *t, enum lock_resource resource)
{
    uint64_t name = t->n_name_bytes / (t->n_locks + t->n_file_names + PRIOR_HOLDS);
    uint64_t n_holds = t->n_holds + t->n_reserved;
    uint64_t bytes = t->n_hold_bytes + t->n_locks * (NODE_BYTES + name) +
                     PRIOR_HOLDS * (HOLD_BYTES_MIN + NODE_BYTES);
    /* Session holds also count as holds.  The quota of sessions is small, and a lower one would keep
     * a lapsed session from resuming, which would cost its client the locks. */
    const struct usage all[LOCK_RESOURCES] = {
        [LOCK_RESOURCE_HOLDS] = {n_holds, bytes / (n_holds + PRIOR_HOLDS)},
        [LOCK_RESOURCE_FILES] = {t->n_file_names, FILE_NAME_BYTES + name},
        [LOCK_RESOURCE_FILE_BYTES] = {t->n_file_bytes, 1},
        [LOCK_RESOURCE_DIRECTORIES] = {t->n_directories, DIRECTORY_BYTES},
    };
    return all[resource];
}

/* Return the quota that the free memory allows. */
static uint64_t
quota_by_memory(const struct lock_table *t, enum lock_resource resource, uint64_t budget_bytes)
{
    uint64_t free_bytes = budget_bytes - smaller(lock_table_bytes(t), budget_bytes);
    uint64_t share_bytes = smaller(free_bytes, budget_bytes / (FREE_FACTOR + 1)) * FREE_FACTOR;
    return share_bytes / larger(usage_of(t, resource).unit_bytes, 1);
}

static uint64_t share_of_total(uint64_t total, uint64_t used)
{
    uint64_t unreserved = total - total / TOTAL_RESERVE_PART;
    return (unreserved - smaller(used, unreserved)) * FREE_FACTOR;
}

/* Return the quota that the limits for all users together allow. */
static uint64_t quota_by_totals(const struct lock_table *t,
                                const struct lock_limits *configured,
                                enum lock_resource resource)
{
    uint64_t quota = share_of_total(quota_total_of(configured, resource), usage_of(t, resource).n);
    /* Waiters count as holds.  Their limit is below one user's quota of holds, so it applies only
     * when it is within reach. */
    if (resource == LOCK_RESOURCE_HOLDS && t->n_waiters > configured->waiters_max / 2)
        return smaller(quota, share_of_total(configured->waiters_max, t->n_waiters));
    return quota;
}

static bool reserve_has_room(const struct lock_table *t, uint64_t budget_bytes)
{
    uint64_t bytes = 0;
    for (enum lock_resource r = 0; r < LOCK_RESOURCES; r++)
        bytes += t->used_by_small[r] * usage_of(t, r).unit_bytes;
    return bytes < budget_bytes / MEMORY_RESERVE_PART;
}

/* Return the lowest quota whose total leaves 1/16 of the usage free, or 0 if every quota's does.
 *
 * A quota above the default raises the total, so lowering it could refuse every user.  The result
 * never exceeds the current quota: otherwise the total would grow with the usage. */
static uint64_t quota_keeping_total(const struct lock_table *t, enum lock_resource resource)
{
    const struct lock_limits defaults = lock_limits_default();
    uint64_t base = lock_limits_quota(&defaults, resource), used = usage_of(t, resource).n;
    uint64_t needed = (used + used / 16) / (quota_total_of(&defaults, resource) / base);
    uint64_t quota = smaller(needed, lock_limits_quota(&t->limits, resource));
    return quota > base ? quota : 0;
}

static uint64_t quota_derive(const struct lock_table *t,
                             const struct lock_limits *configured,
                             enum lock_resource resource,
                             uint64_t budget_bytes)
{
    uint64_t quota = smaller(quota_by_memory(t, resource, budget_bytes),
                             quota_by_totals(t, configured, resource));
    if (quota < quota_reserved(resource) && reserve_has_room(t, budget_bytes))
        quota = quota_reserved(resource);
    quota = larger(quota, quota_keeping_total(t, resource));
    return smaller(quota, lock_limits_quota(configured, resource));
}

struct lock_limits lock_limits_within(const struct lock_table *t,
                                      const struct lock_limits *configured,
                                      uint64_t budget_bytes)
{
    struct lock_limits l = *configured;
    l.holds_max = quota_derive(t, configured, LOCK_RESOURCE_HOLDS, budget_bytes);
    l.directories_max = quota_derive(t, configured, LOCK_RESOURCE_DIRECTORIES, budget_bytes);
    /* In a LEVEL command, 0 would leave these two quotas unchanged. */
    l.files_max = larger(1, quota_derive(t, configured, LOCK_RESOURCE_FILES, budget_bytes));
    l.file_bytes_max =
        larger(1, quota_derive(t, configured, LOCK_RESOURCE_FILE_BYTES, budget_bytes));
    return l;
}

bool lock_quota_is_by_memory(const struct lock_table *t,
                             const struct lock_limits *configured,
                             enum lock_resource resource,
                             uint64_t budget_bytes)
{
    uint64_t limit = lock_limits_quota(configured, resource);
    if (usage_of(t, resource).unit_bytes == 0 || lock_limits_quota(&t->limits, resource) >= limit)
        return false;
    uint64_t quota = quota_by_memory(t, resource, budget_bytes);
    return quota < limit && quota <= quota_by_totals(t, configured, resource);
}
