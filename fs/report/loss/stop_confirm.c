#include "fs/report/loss/stop_confirm.h"

#include "fs/locks/cluster/cluster_rpc.h"
#include "fs/locks/flock/lock_command.h"
#include "fs/report/loss/job_signal.h"
#include "raftstore/base/protocol.h"
#include "raftstore/wire/pack.h"

#include <errno.h>
#include <stdlib.h>

#define IN_FLIGHT_MAX 256u
#define CHECKS_PER_MS 1024u /* Limits the share of the daemon's time that the checks take. */
#define RETRY_MS      200u

/* What would show that the holder no longer relies on the lock.  The values are saved. */
enum evidence {
    EVIDENCE_PRESENT,
    EVIDENCE_LAST_CLOSE, /* Two owners have shared the hold, so one unlock proves nothing. */
    EVIDENCE_UNLOCK,     /* Or the last close. */
    EVIDENCE_OWN_CLOSE,  /* Or one of the above.  That close detaches an fcntl owner. */
    EVIDENCE_LEASE,      /* A search that finds the job, or a release. */
};

struct broken_lock {
    struct saved saved; /* Must be first. */
    struct fs *fs;
    struct target target; /* Owns its path. */
    uint32_t flags;       /* How the command finds a file that has been removed. */
    char *owner;     /* The owner string; owned.  NULL for a lease, which `token` identifies. */
    uint64_t lease;  /* The lease's original token, or 0. */
    uint64_t token;  /* Its newest token. */
    uint64_t handle; /* With `kind` and `kernel_owner`, this identifies the lock owner. */
    enum lock_owner_kind kind;
    uint64_t kernel_owner;
    struct job_mark mark;
    enum evidence evidence;
    bool is_sent;
    LIST_ENTRY(broken_lock) link;
    UT_hash_handle hh;
};

struct stop_confirm {
    LIST_HEAD(, broken_lock) all;
    struct broken_lock *by_owner, *by_lease; /* uthash. */
    unsigned n_in_flight;
    struct boot_timer timer;
};

static void pack(const struct saved *s, struct buf *out)
{
    const struct broken_lock *b = (const struct broken_lock *)s;
    Saved__PendingKill record = SAVED__PENDING_KILL__INIT;
    Saved__BrokenLock m = SAVED__BROKEN_LOCK__INIT;
    m.path = pack_binary(bytes_str(b->target.path));
    m.parent_id = b->target.parent_id;
    m.file_id = b->target.file_id;
    m.flags = b->flags;
    m.owner = pack_binary(bytes_str(b->owner != NULL ? b->owner : ""));
    m.lease = b->lease;
    m.token = b->token;
    m.handle = b->handle;
    m.kind = (uint32_t)b->kind;
    m.kernel_owner = b->kernel_owner;
    m.job = b->mark.job;
    m.evidence = (uint32_t)b->evidence;
    record.broken_lock = &m;
    pack_add(out, &record.base);
}

static const struct saved_type saved_type = {.kind = SAVED_PENDING_KILL, .pack = pack};

static struct broken_lock *find(const struct fs *fs, struct bytes owner, uint64_t lease)
{
    struct broken_lock *b;
    if (owner.size > 0)
        HASH_FIND(hh, fs->stop_confirm->by_owner, owner.data, owner.size, b);
    else
        HASH_FIND(hh, fs->stop_confirm->by_lease, &lease, sizeof lease, b);
    return b;
}

/* Add a copy of `lock`, whose `owner` must be NULL.  @place: its record, or 0.
 * Return: false if the lock is already listed or needs no confirmation. */
static bool add(struct fs *fs, const struct broken_lock *lock, struct bytes owner, uint64_t place)
{
    struct stop_confirm *c = fs->stop_confirm;
    /* An older cluster has freed the lock, and a mount of its version could not read the record. */
    if (fs->closed || !client_has_stop_holds(fs->client) || find(fs, owner, lock->lease) != NULL)
        return false;
    struct broken_lock *b = xmemdup(lock, sizeof *lock);
    b->fs = fs;
    b->target = target_copy(&lock->target);
    if (place == 0)
        (void)stopping_unmark(&fs->jobs.stopping, &b->mark);
    LIST_INSERT_HEAD(&c->all, b, link);
    if (owner.size > 0) {
        b->owner = pack_text(pack_binary(owner));
        HASH_ADD_KEYPTR(hh, c->by_owner, b->owner, owner.size, b);
    } else {
        HASH_ADD(hh, c->by_lease, lease, sizeof b->lease, b);
    }
    saved_begin(&fs->saved, &b->saved, &saved_type, place);
    stop_confirm_check(fs);
    return true;
}

static void forget(struct broken_lock *b)
{
    struct stop_confirm *c = b->fs->stop_confirm;
    if (b->owner != NULL)
        HASH_DEL(c->by_owner, b);
    else
        HASH_DEL(c->by_lease, b);
    LIST_REMOVE(b, link);
    saved_end(&b->fs->saved, &b->saved);
    target_free(&b->target);
    free(b->owner);
    free(b);
}

/* ---- Evidence ---- */

/* `b` may be NULL. */
static void note_evidence(struct broken_lock *b)
{
    if (b == NULL || b->evidence == EVIDENCE_PRESENT)
        return;
    b->evidence = EVIDENCE_PRESENT;
    saved_changed(&b->fs->saved, &b->saved);
    stop_confirm_check(b->fs);
}

static enum evidence missing_evidence(const struct lock_owner *l)
{
    if (l->covers != NULL && l->covers->ranges.n > 0)
        return EVIDENCE_LAST_CLOSE;
    if (l->is_unlocked || l->is_closed)
        return EVIDENCE_PRESENT;
    /* The loss itself detaches an owner that has a request in flight. */
    return l->kind == LOCK_OWNER_FCNTL && TAILQ_EMPTY(&l->requests) ? EVIDENCE_OWN_CLOSE
                                                                    : EVIDENCE_UNLOCK;
}

static bool is_given_up(const struct broken_lock *b)
{
    const struct handle *h = handle_find(b->fs, b->handle);
    const struct lock_owner *l;
    if (h == NULL || h->closed || h->awaits_job)
        return true;
    if (b->evidence == EVIDENCE_LAST_CLOSE)
        return false;
    FOREACH_LINKED_OWNER(l, h) {
        if (l->kind == b->kind && l->kernel_owner == b->kernel_owner)
            return l->is_unlocked || l->is_closed;
    }
    return b->evidence == EVIDENCE_OWN_CLOSE;
}

void stop_confirm_add_lock(const struct lock_owner *l)
{
    Hf__Command command;
    ProtobufCBinaryData path;
    const struct lock_owner *holder = l->covered_by != NULL ? l->covered_by : l;
    if (holder->ranges.n > 0) /* The owners that share a hold lose it together. */
        l = holder;
    if (l->handle == NULL)
        return;
    lock_command_fill(&command, &path, holder, LOCK_OP_CONFIRM_STOP, 0, RANGE_END);
    struct broken_lock b = {.target = lock_owner_target(holder),
                            .flags = command.flags,
                            .handle = l->handle->number,
                            .kind = l->kind,
                            .kernel_owner = l->kernel_owner,
                            .mark = l->mark,
                            .evidence = missing_evidence(l)};
    (void)add(l->file->fs, &b, bytes_str(l->text), 0);
}

void stop_confirm_add_lease(struct fs *fs, const struct lease_effect *loss, bool was_reached)
{
    const struct lease *h = loss->lease;
    const struct lock_owner *l;
    uint64_t newest_token = loss->cause.newest_token;
    struct broken_lock b = {.target.path = loss->path,
                            .lease = h->token,
                            .token = newest_token != 0 ? newest_token : h->token,
                            .mark = h->job.mark,
                            .evidence = was_reached ? EVIDENCE_PRESENT : EVIDENCE_LEASE};
    LIST_FOREACH(l, &h->lockers, in_lease) /* Their jobs also work under the lease. */
        stopping_mark(&fs->jobs.stopping, &b.mark, l->mark.job);
    (void)add(fs, &b, bytes_str(""), 0);
}

void stop_confirm_add_released(struct fs *fs, const Hf__Event *event)
{
    char *path = pack_text(event->path);
    struct broken_lock b = {.target.path = path, .evidence = EVIDENCE_PRESENT};
    (void)add(fs, &b, pack_bytes(event->owner), 0);
    free(path);
}

void stop_confirm_add_token(struct fs *fs, const char *path, uint64_t token)
{
    struct broken_lock b = {
        .target.path = path, .lease = token, .token = token, .evidence = EVIDENCE_PRESENT};
    (void)add(fs, &b, bytes_str(""), 0);
}

void stop_confirm_on_jobs_ended(struct fs *fs)
{
    struct broken_lock *b;
    LIST_FOREACH(b, &fs->stop_confirm->all, link) {
        if (stopping_unmark(&fs->jobs.stopping, &b->mark))
            saved_changed(&fs->saved, &b->saved);
    }
    /* The release of such a lock does not show whether a break has overtaken it. */
    for (const struct lock_file *f = fs->flock->lock_files; f != NULL; f = f->hh.next) {
        FOREACH_OWNER(l, f) {
            bool is_shared = l->covers != NULL || l->covered_by != NULL;
            if (l->is_closed && !is_shared && lock_owner_holds(l) && !lock_owner_awaits_job(l))
                stop_confirm_add_lock(l);
        }
    }
    stop_confirm_check(fs);
}

void stop_confirm_on_found(struct fs *fs, uint64_t token)
{
    note_evidence(find(fs, bytes_str(""), token));
}

void stop_confirm_on_release(const struct fuse_request *r,
                             const char *path,
                             const struct handle *handle)
{
    for (struct broken_lock *b = r->fs->stop_confirm->by_lease; b != NULL; b = b->hh.next) {
        const struct lease *h = leases_find(&r->fs->leases, b->lease);
        bool is_by_descriptor = handle != NULL && handle->lease == h;
        if (h != NULL &&
            (is_by_descriptor || (strcmp(b->target.path, path) == 0 && fuse_request_owns(r, h))))
            note_evidence(b);
    }
}

/* ---- Sending ---- */

static void check_after(struct fs *fs, uint64_t ms)
{
    struct stop_confirm *c = fs->stop_confirm;
    if (!fs->closed && !LIST_EMPTY(&c->all) && !c->timer.armed)
        boot_timer_set(client_timers(fs->client), &c->timer,
                       clock_boot_ns(clock_system()) + ms * NS_PER_MS);
}

void stop_confirm_check(struct fs *fs)
{
    const struct stop_confirm *c = fs->stop_confirm;
    check_after(fs, 1 + (HASH_COUNT(c->by_owner) + HASH_COUNT(c->by_lease)) / CHECKS_PER_MS);
}

static void on_result(void *arg, const struct client_result *result)
{
    struct broken_lock *b = arg;
    struct fs *fs = b->fs;
    b->is_sent = false;
    fs->stop_confirm->n_in_flight--;
    if (result->status != 0 && result->status != -EACCES && result->status != -EOPNOTSUPP) {
        check_after(fs, RETRY_MS);
        return;
    }
    forget(b); /* After a denial, the lock moves at its expiry.  Older nodes have freed it. */
    stop_confirm_check(fs);
}

static void confirm(struct broken_lock *b)
{
    Hf__Command command = HF__COMMAND__INIT;
    ProtobufCBinaryData path;
    target_command(&b->target, &command, &path);
    command.op = LOCK_OP_CONFIRM_STOP;
    command.flags = b->flags;
    command.owner = pack_binary(bytes_str(b->owner != NULL ? b->owner : ""));
    command.token = b->token;
    b->is_sent = cluster_command(b->fs, &command, CLIENT_NO_TIMEOUT, on_result, b) == 0;
    b->fs->stop_confirm->n_in_flight += b->is_sent;
    if (!b->is_sent)
        check_after(b->fs, RETRY_MS);
}

static void on_timer(struct boot_timer *timer)
{
    struct fs *fs = timer->arg;
    struct broken_lock *b, *next;
    if (fs->closed)
        return;
    stopping_sync(&fs->jobs.stopping);
    LIST_FOREACH_SAFE(b, &fs->stop_confirm->all, link, next) {
        if (b->evidence != EVIDENCE_PRESENT && b->owner != NULL && is_given_up(b))
            note_evidence(b);
        if (b->is_sent || stopping_keeps(&fs->jobs.stopping, &b->mark))
            continue;
        if (b->evidence == EVIDENCE_LEASE && leases_find(&fs->leases, b->lease) == NULL)
            forget(b); /* The mount would not recognize the holder's release. */
        else if (b->evidence == EVIDENCE_PRESENT && fs->stop_confirm->n_in_flight < IN_FLIGHT_MAX)
            confirm(b);
    }
}

/* ---- Setup ---- */

struct stop_confirm *stop_confirm_new(struct fs *fs)
{
    struct stop_confirm *c = xcalloc(1, sizeof *c);
    c->timer = (struct boot_timer){.cb = on_timer, .arg = fs};
    return c;
}

void stop_confirm_free(struct fs *fs)
{
    struct broken_lock *b, *next;
    LIST_FOREACH_SAFE(b, &fs->stop_confirm->all, link, next)
        forget(b);
    free(fs->stop_confirm);
}

static bool restore_one(void *arg, const ProtobufCMessage *message, uint64_t place)
{
    const Saved__BrokenLock *m = ((const Saved__PendingKill *)message)->broken_lock;
    if (m == NULL || m->evidence > EVIDENCE_LEASE || m->kind > LOCK_OWNER_FCNTL)
        return false;
    char *path = pack_text(m->path);
    struct broken_lock b = {.target = {path, m->parent_id, m->file_id, false},
                            .flags = m->flags,
                            .lease = m->lease,
                            .token = m->token,
                            .handle = m->handle,
                            .kind = (enum lock_owner_kind)m->kind,
                            .kernel_owner = m->kernel_owner,
                            .mark.job = m->job,
                            .evidence = (enum evidence)m->evidence};
    bool is_added = add(arg, &b, pack_bytes(m->owner), place);
    free(path);
    return is_added;
}

void stop_confirm_restore(struct fs *fs)
{
    saved_restore(&fs->saved, SAVED_PENDING_KILL, &saved__pending_kill__descriptor, restore_one,
                  fs);
}
