#include "fs/calls/proxy/quota.h"

#include "raftstore/base/buf.h"

#include <assert.h>
#include <stdlib.h>
#include <uthash.h>

struct proxy_quota_user {
    uid_t uid; /* Hash key. */
    unsigned n;
    UT_hash_handle hh;
};

void proxy_quota_init(struct proxy_quota *q, uint64_t descriptors_max)
{
    unsigned total = descriptors_max / 4 < PROXY_QUOTA_TOTAL_MAX ? (unsigned)(descriptors_max / 4)
                                                                 : PROXY_QUOTA_TOTAL_MAX;
    *q = (struct proxy_quota){
        .total_max = total,
        .shared_max = total - total / 4,
        .user_max = total / 2 < PROXY_QUOTA_USER_MAX ? total / 2 : PROXY_QUOTA_USER_MAX,
    };
}

void proxy_quota_init_upkeep(struct proxy_quota *q, const struct proxy_quota *regular)
{
    unsigned total = regular->total_max / 8;
    *q = (struct proxy_quota){
        .total_max = total,
        .shared_max = total - total / 4,
        .user_max = total / 2 < PROXY_QUOTA_UPKEEP_MAX ? total / 2 : PROXY_QUOTA_UPKEEP_MAX,
    };
}

static char *refusal(const char *quota, unsigned limit, const char *remedy)
{
    return xasprintf("%s quota of %u connections to the mount's socket exceeded; %s", quota, limit,
                     remedy);
}

char *proxy_quota_acquire(struct proxy_quota *q, uid_t uid)
{
    struct proxy_quota_user *u;
    HASH_FIND(hh, q->users, &uid, sizeof uid, u);
    unsigned n = u != NULL ? u->n : 0;
    if (n >= q->user_max)
        return refusal("per-user", q->user_max, "run fewer holdfast commands concurrently");
    if (n >= PROXY_QUOTA_RESERVED && q->n_shared >= q->shared_max)
        return refusal("shared", q->shared_max, "run fewer holdfast commands concurrently");
    if (q->n_total >= q->total_max)
        return refusal("total", q->total_max, "retry later");
    if (u == NULL) {
        u = xcalloc(1, sizeof *u);
        u->uid = uid;
        HASH_ADD(hh, q->users, uid, sizeof uid, u);
    }
    q->n_shared += n >= PROXY_QUOTA_RESERVED;
    q->n_total++;
    u->n++;
    return NULL;
}

void proxy_quota_release(struct proxy_quota *q, uid_t uid)
{
    struct proxy_quota_user *u;
    HASH_FIND(hh, q->users, &uid, sizeof uid, u);
    assert(u != NULL);
    u->n--;
    q->n_total--;
    q->n_shared -= u->n >= PROXY_QUOTA_RESERVED;
    if (u->n == 0) {
        HASH_DEL(q->users, u);
        free(u);
    }
}

bool proxy_budget_spend(struct proxy_budget *all, struct proxy_budget *own, size_t size_bytes)
{
    size_t cost = size_bytes + PROXY_FRAME_OVERHEAD;
    if (own->turn != all->turn)
        *own = (struct proxy_budget){.turn = all->turn};
    if (all->spent_bytes >= PROXY_TURN_BYTES && own->spent_bytes + cost > PROXY_TURN_OWN_BYTES)
        return false;
    all->spent_bytes += cost;
    own->spent_bytes += cost;
    return true;
}
