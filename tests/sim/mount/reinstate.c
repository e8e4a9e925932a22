/* A creator that locks its lease before its first command (the option --lock-first).
 *
 * The lock replaces the lease, and `renew` or `keep` replaces the lock with a new lease: see
 * "Locking after O_EXCL" in holdfast-files(7).  The process relies on its lock throughout the
 * command, so the checks of belief.c find any instant at which it has neither. */
#include "tests/sim/mount/process.h"

#include <errno.h>
#include <string.h>

uint64_t process_lease_token(const struct process *p, fuse_ino_t ino)
{
    return p->new_token != 0 && ino == p->files[0].ino ? p->new_token : ino - LEASE_INODE;
}

bool process_locks_first(const struct process *p)
{
    return world_locks_first(p->mount->site.world) && !p->mount->options.files && !p->may_be_pinned;
}

void process_allow_reinstating(struct process *p)
{
    p->may_reinstate = true;
    p->lease_until_ns = UINT64_MAX; /* The lock does not depend on the TTL of the former lease. */
}

/* Return false if the locked file has been renamed, or the new lease has already ended. */
static bool is_lease_at_path(const struct process *p)
{
    const struct world *w = p->mount->site.world;
    struct facts now = timeline_at(w, timeline_now(w));
    for (const struct fact *f = now.begin; f != now.end; f++) {
        if (f->type == FACT_LEASE && f->id == p->new_token)
            return f->name == NAME_OF_PATH(p->path);
    }
    return false;
}

static void become_lessee(struct process *p)
{
    if (p->new_token == 0)
        process_fail(p, "the first command succeeds, but the cluster has granted no lease");
    p->mount->counts.reinstated++;
    if (!is_lease_at_path(p)) { /* The model knows a lease only by its path. */
        process_close_all(p);
        return;
    }
    p->flocked = UNLOCKED; /* The lease covers the whole file. */
    memset(p->parts, 0, sizeof p->parts);
    process_leased(p, false);
    p->is_pinned = p->may_be_pinned = true;
    if (p->ttl_ms == 0) /* Another client has renewed the lease, with any TTL. */
        p->lease_until_ns = 0;
    process_check_holds(p);
}

static void on_written(struct process *p, const struct answer *a)
{
    process_expects(p, "the first command", a->error, NULL);
    p->is_reinstating = p->may_reinstate = false;
    if (a->error == 0) {
        become_lessee(p);
    } else if (p->new_token != 0 || a->error == ETIMEDOUT || a->error == EIO) {
        /* The process cannot tell which of the two holds it has, so it gives up both. */
        buf_add(&p->mount->lost_leases, &p->new_token, sizeof p->new_token);
        p->has_orphans = p->has_orphaned_lease = true;
        if (p->new_token == 0 && a->error == ETIMEDOUT && process_confirms(p))
            process_fail(p, "fsync confirms a lock after its first command has timed out");
        process_close_all(p);
    } else if (a->error == EBUSY) {
        process_allow_reinstating(p);
        process_check_holds(p);
    }
}

void process_reinstate(struct process *p)
{
    struct mount *m = p->mount;
    struct file *f = &p->files[0];
    bool keeps = process_chance(p, 300);
    const char *text = keeps ? "keep" : "renew";
    p->must_exit |= keeps;
    p->is_lock_file = false;
    p->is_reinstating = true;
    p->ttl_ms = m->options.ttl_ms;
    /* The mount gives up the lock at its timeout, which is rounded to milliseconds, or after half the
     * TTL, well before the new lease can expire. */
    uint64_t timeout_ns = (m->options.timeout_ms - 1) * NS_PER_MS,
             half_ns = p->ttl_ms * NS_PER_MS / 2;
    p->lease_until_ns = mount_now_ns(m) + (timeout_ns < half_ns ? timeout_ns : half_ns);
    call_write(process_call(p, text, on_written), f->ino, text, 0, &f->fi);
}
