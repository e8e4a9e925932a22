/* Counts the connections of each client process against the quota (quota.h).
 *
 * A client must reconnect after each change of the leader.  A process with an open session
 * therefore counts as one connection even while it has none.  Otherwise a leak of its user's other
 * processes could fill the quota in that moment, and the session would expire. */
#include "fs/proxy/proxy_internal.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>

struct proxy_process {
    uint64_t key; /* Hash key: the uid and the pid. */
    uid_t uid;
    pid_t pid; /* 0 for all processes of the user that are outside the mount's PID namespace. */
    unsigned n_connections;
    bool has_session;
    UT_hash_handle hh;
};

static void process_drop(struct proxy *r, struct proxy_process *p)
{
    proxy_quota_release(&r->quota, p->uid);
    HASH_DEL(r->processes, p);
    free(p);
}

void proxy_admission_sweep(struct proxy *r)
{
    struct proxy_process *p, *next;
    HASH_ITER(hh, r->processes, p, next)
    {
        if (p->n_connections == 0 && (r->closed || (kill(p->pid, 0) < 0 && errno == ESRCH)))
            process_drop(r, p);
    }
}

static char *acquire(struct proxy *r, uid_t uid)
{
    char *refusal = proxy_quota_acquire(&r->quota, uid);
    if (refusal == NULL)
        return NULL;
    free(refusal);
    proxy_admission_sweep(r);
    return proxy_quota_acquire(&r->quota, uid);
}

char *proxy_admission_begin(struct proxy_connection *l)
{
    struct proxy *r = l->proxy;
    struct proxy_process *p;
    uint64_t key = (uint64_t)l->user.uid << 32 | l->user.pid;
    HASH_FIND(hh, r->processes, &key, sizeof key, p);
    char *refusal = p != NULL && p->n_connections == 0 ? NULL : acquire(r, l->user.uid);
    if (refusal != NULL)
        return refusal;
    if (p == NULL) {
        p = xmalloc(sizeof *p);
        *p = (struct proxy_process){.key = key, .uid = l->user.uid, .pid = (pid_t)l->user.pid};
        HASH_ADD(hh, r->processes, key, sizeof key, p);
    }
    p->n_connections++;
    l->process = p;
    return NULL;
}

void proxy_admission_set_session(struct proxy_connection *l, bool has_session)
{
    l->process->has_session = has_session && l->process->pid != 0;
}

void proxy_admission_end(struct proxy_connection *l)
{
    struct proxy_process *p = l->process;
    if (p == NULL)
        return;
    l->process = NULL;
    if (--p->n_connections > 0)
        proxy_quota_release(&l->proxy->quota, p->uid);
    else if (!p->has_session)
        process_drop(l->proxy, p);
}
