/* Counts the connections of each client process against the quota (quota.h).
 *
 * A client must reconnect after each change of the leader and each restart of the daemon.  A process
 * with an open session therefore counts as one connection even while it has none, and has a saved
 * record.  Otherwise its user's other processes could fill the quota in that moment, and the session
 * would expire.
 *
 * A connection beyond the quota waits in the reserve for upkeep clients until its hello shows whether
 * it is one. */
#include "fs/calls/proxy/proxy_internal.h"

#include "raftstore/base/log.h"
#include "raftstore/wire/pack.h"

#include "saved.pb-c.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>

struct proxy_process {
    struct saved saved; /* Must be first.  Has a record only if `has_session` is set. */
    uint64_t key;       /* Hash key: the uid and the pid. */
    uid_t uid;
    pid_t pid; /* 0 for all processes of the user that are outside the mount's PID namespace. */
    unsigned n_connections;
    bool has_session;
    UT_hash_handle hh;
};

/* ---- Processes ---- */

static void pack_process(const struct saved *saved, struct buf *out)
{
    const struct proxy_process *p = (const struct proxy_process *)saved;
    Saved__Session m = SAVED__SESSION__INIT;
    m.id = UINT64_MAX;
    m.uid = p->uid;
    m.pid = (uint32_t)p->pid;
    pack_add(out, &m.base);
}

static const struct saved_type process_type = {.kind = SAVED_SESSION, .pack = pack_process};

static struct proxy_process *process_find(const struct proxy *r, uid_t uid, uint32_t pid)
{
    struct proxy_process *p;
    uint64_t key = (uint64_t)uid << 32 | pid;
    HASH_FIND(hh, r->processes, &key, sizeof key, p);
    return p;
}

static struct proxy_process *process_new(struct proxy *r, uid_t uid, uint32_t pid)
{
    struct proxy_process *p = xmalloc(sizeof *p);
    *p = (struct proxy_process){.key = (uint64_t)uid << 32 | pid, .uid = uid, .pid = (pid_t)pid};
    HASH_ADD(hh, r->processes, key, sizeof p->key, p);
    return p;
}

static void process_drop(struct proxy *r, struct proxy_process *p)
{
    proxy_quota_release(&r->quota, p->uid);
    saved_end(&r->fs->saved, &p->saved);
    HASH_DEL(r->processes, p);
    free(p);
}

void proxy_admission_restore(struct proxy *r, uid_t uid, uint32_t pid, uint64_t place)
{
    /* The quota refuses a process only if the daemon's descriptor limit has been lowered. */
    char *refusal = proxy_quota_acquire(&r->quota, uid);
    if (refusal != nullptr) {
        records_remove(r->fs->saved.records, &place);
        free(refusal);
        return;
    }
    struct proxy_process *p = process_new(r, uid, pid);
    p->has_session = true;
    saved_begin(&r->fs->saved, &p->saved, &process_type, place);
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

void proxy_admission_set_session(struct proxy_connection *l, bool has_session)
{
    struct proxy_process *p = l->process;
    if (p == nullptr || p->pid == 0 || p->has_session == has_session)
        return;
    p->has_session = has_session;
    if (has_session)
        saved_begin(&l->proxy->fs->saved, &p->saved, &process_type, 0);
    else
        saved_end(&l->proxy->fs->saved, &p->saved);
}

/* ---- The reserve for upkeep clients ---- */

void proxy_admission_refuse(struct proxy_connection *l, const char *refusal)
{
    LOG_WARN_LIMITED("connection to the mount's socket refused", "uid=%u pid=%u why=%s",
                     (unsigned)l->user.uid, l->user.pid, log_quote(bytes_str(refusal)));
    proxy_fail(l, 0, HF__FAILURE__CODE__BUSY, refusal);
    proxy_connection_close(l);
}

static bool acquire_upkeep(struct proxy *r, uid_t uid)
{
    char *refusal = proxy_quota_acquire(&r->upkeep, uid);
    bool is_admitted = refusal == nullptr;
    free(refusal);
    return is_admitted;
}

/* Refuse the user's oldest connection that waits in the reserve, so that connections which never
 * send a hello cannot keep an upkeep client out. */
static void displace_silent(struct proxy *r, uid_t uid)
{
    struct proxy_connection *l;
    TAILQ_FOREACH(l, &r->in_reserve, in_reserve) {
        if (l->user.uid == uid && l->hello.size == 0) {
            proxy_admission_refuse(l, l->refusal);
            return;
        }
    }
}

static bool enter_reserve(struct proxy_connection *l)
{
    struct proxy *r = l->proxy;
    if (!acquire_upkeep(r, l->user.uid)) {
        displace_silent(r, l->user.uid);
        if (!acquire_upkeep(r, l->user.uid))
            return false;
    }
    TAILQ_INSERT_TAIL(&r->in_reserve, l, in_reserve);
    return true;
}

/* ---- Connections ---- */

static char *acquire(struct proxy *r, uid_t uid)
{
    char *refusal = proxy_quota_acquire(&r->quota, uid);
    if (refusal == NULL)
        return NULL;
    free(refusal);
    proxy_admission_sweep(r);
    return proxy_quota_acquire(&r->quota, uid);
}

bool proxy_admission_begin(struct proxy_connection *l)
{
    struct proxy *r = l->proxy;
    struct proxy_process *p = process_find(r, l->user.uid, l->user.pid);
    char *refusal = p != NULL && p->n_connections == 0 ? NULL : acquire(r, l->user.uid);
    if (refusal == nullptr) {
        l->process = p != nullptr ? p : process_new(r, l->user.uid, l->user.pid);
        l->process->n_connections++;
        return true;
    }
    if (enter_reserve(l)) {
        l->refusal = refusal;
        return true;
    }
    proxy_admission_refuse(l, refusal);
    free(refusal);
    return false;
}

void proxy_admission_end(struct proxy_connection *l)
{
    struct proxy_process *p = l->process;
    if (l->refusal != nullptr) {
        TAILQ_REMOVE(&l->proxy->in_reserve, l, in_reserve);
        proxy_quota_release(&l->proxy->upkeep, l->user.uid);
        free(l->refusal);
        l->refusal = nullptr;
    }
    if (p == NULL)
        return;
    l->process = NULL;
    if (--p->n_connections > 0)
        proxy_quota_release(&l->proxy->quota, p->uid);
    else if (!p->has_session)
        process_drop(l->proxy, p);
}
