#include "fs/locks/flock/wait_quota.h"

#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"

#include <stdlib.h>
#include <uthash.h>

struct wait_quota {
    uid_t uid; /* Hash key. */
    unsigned n_calls;
    bool is_logged;
    UT_hash_handle hh;
};

struct wait_quota *wait_quota_acquire(struct wait_quota **users, uid_t uid, bool is_replay)
{
    struct wait_quota *q;
    HASH_FIND(hh, *users, &uid, sizeof uid, q);
    if (q == NULL) {
        q = xcalloc(1, sizeof *q);
        q->uid = uid;
        HASH_ADD(hh, *users, uid, sizeof uid, q);
    }
    if (q->n_calls < WAIT_QUOTA_USER_MAX || is_replay) {
        q->n_calls++;
        return q;
    }
    if (!q->is_logged)
        LOG_WARN("blocking lock refused: too many calls of this user wait; stop its leak",
                 "uid=%u limit=%u", (unsigned)uid, WAIT_QUOTA_USER_MAX);
    q->is_logged = true;
    return NULL;
}

void wait_quota_release(struct wait_quota **users, struct wait_quota *q)
{
    if (q == NULL || --q->n_calls > 0)
        return;
    HASH_DEL(*users, q);
    free(q);
}
