/* Checks that each refusal of a call has a cause that holdfast-files(7) gives.
 *
 * The evidence is the cluster's state at the instants of the call (timeline.h), the caller's earlier
 * calls, and the injected faults.  Neither a result code nor a report of the daemon counts.
 *
 * A service that refuses every call never has two holders, so each refusal must be explained.
 * `timeline.c` records the names, holds and waiters after every command.  From feature level 8
 * on, it omits the holds of lapsed sessions.  `mount/referent.c` derives what a descriptor can
 * refer to, and this file searches the states from the call's first lookup to its return.  Each
 * operation has its own list of causes:
 *
 * - `ESTALE`: The file was removed, the lease has ended, or a break or outage can have cost the
 *   caller its lock.
 * - `EPERM`: The name had a hold that the caller does not control.
 * - `ENOENT`: The name was free, its entry was replaced, or its directory was removed.
 * - `EEXIST`: The name had an entry, a waiter or a lock-delay, or a tree lock covered it.  A
 *   successful lookup needs an entry too.
 * - `EAGAIN`: A hold, waiter or lock-delay conflicted in range and mode, or the caller lost a lock
 *   or its session during the call.
 * - `EBUSY`: A lock could not follow the change of a name, or a node sent a "busy" response.
 *
 * The trace of a failure ends with the facts in those states (`struct fact`).  The check accepts
 * every outcome that depends on what the mount has looked up, and does not verify that a busy node
 * was overloaded. */
#include "tests/sim/mount/process.h"

#include <errno.h>
#include <string.h>

/* A call that has been refused. */
struct refusal {
    const struct process *process;
    const struct call_record *call;
    const struct message *request;
    const struct world *world;
    struct referent object; /* The inode or name that the call acts on. */
    struct referent target; /* The new name of a rename or link. */
    bool has_lost_directory;
};

typedef bool (*fact_test)(const struct refusal *r, const struct fact *f);

/* ---- The states during the call ---------------------------------------------------------- */

static bool belongs_to(const struct fact *f, const struct referent *o)
{
    if (o->file_id != 0)
        return f->file_id == o->file_id || (o->ended != 0 && (f->name & o->names) != 0);
    return (f->name & o->names) != 0 || (f->name == 0 && (o->ended & FACT_FILE) != 0);
}

/* Return true if `o` had a fact of one of the `types` that passes `test`, which may be NULL. */
static bool had(const struct refusal *r, struct referent o, unsigned types, fact_test test)
{
    for (size_t i = r->call->since_state; i <= timeline_now(r->world); i++) {
        struct facts state = timeline_at(r->world, i);
        for (const struct fact *f = state.begin; f != state.end; f++) {
            if ((f->type & types) != 0 && belongs_to(f, &o) && (test == NULL || test(r, f)))
                return true;
        }
    }
    return false;
}

/* Return true if the process of the local lock `f` no longer has a lock of that name. */
static bool has_given_up_name(const struct refusal *r, const struct fact *f)
{
    struct facts now = timeline_at(r->world, timeline_now(r->world));
    for (const struct fact *g = now.begin; g != now.end; g++) {
        if (g->type == FACT_LOCK && g->mount == f->mount && g->pid == f->pid && g->name == f->name)
            return false;
    }
    return true;
}

/* Return true if `p` has unlocked the kind of its lock `f`, and the other kind has its own hold. */
static bool
has_given_up_kind(const struct refusal *r, const struct process *p, const struct fact *f)
{
    bool is_flock = f->kind == LOCK_KIND_FLOCK;
    for (unsigned i = 0; i < APP_PARTS; i++) {
        if ((is_flock ? p->flocked : p->parts[i]) != UNLOCKED)
            return false;
    }
    struct facts now = timeline_at(r->world, timeline_now(r->world));
    for (const struct fact *g = now.begin; g != now.end; g++) {
        if (g->type == FACT_LOCK && g->mount == f->mount && g->pid == f->pid &&
            (g->kind == LOCK_KIND_FLOCK) != is_flock)
            return true;
    }
    return false;
}

/* Return true if the mount may consider a hold of its own released or lost, although the cluster
 * still has it. */
static bool is_in_doubt(const struct refusal *r, const struct fact *f)
{
    const struct mount *m = r->process->mount;
    if (f->mount != m)
        return false;
    for (const struct process *p = m->processes; p < m->processes + MOUNT_PROCESSES; p++) {
        if (p->pid != f->pid || f->id <= p->first_token)
            continue;
        /* The mount may have released this hold and acquired another before it reported a grant. */
        if (f->type == FACT_LOCK)
            return !process_has_locks(p) || p->has_orphans || process_may_have_lost(p) ||
                   has_given_up_kind(r, p, f) ||
                   (p->granted_index > r->call->since_index && has_given_up_name(r, f));
        return p->is_lost || mount_now_ns(m) >= p->lease_until_ns ||
               (p != r->process && process_may_have_lost(p));
    }
    return true;
}

/* Return true if one of the names was without a fact of the `types` at some instant. */
static bool lacked(const struct refusal *r, uint64_t names, unsigned types)
{
    for (size_t i = r->call->since_state; i <= timeline_now(r->world); i++) {
        struct facts state = timeline_at(r->world, i);
        uint64_t missing = names;
        for (const struct fact *f = state.begin; f != state.end; f++)
            missing &= (f->type & types) != 0 && !is_in_doubt(r, f) ? ~f->name : UINT64_MAX;
        if (missing != 0)
            return true;
    }
    return false;
}

static struct referent named(uint64_t names)
{
    return (struct referent){.names = names};
}

/* ---- Tests of one fact ------------------------------------------------------------------- */

static bool is_remote(const struct refusal *r, const struct fact *f)
{
    return f->mount != r->process->mount;
}

/* Return true unless the caller has acquired the hold since it began to use its path. */
static bool is_foreign(const struct refusal *r, const struct fact *f)
{
    const struct process *p = r->process;
    return is_remote(r, f) || f->pid != p->pid || f->id <= p->first_token || p->has_orphans;
}

/* If the mount renews a lease, the holder's exit hides it before the release reaches the cluster. */
static bool has_exited_holder(const struct refusal *r, const struct fact *f)
{
    const struct buf *pids = &r->process->mount->exited_keepers;
    for (size_t at = 0; at < pids->size; at += sizeof f->pid) {
        if (memcmp(pids->data + at, &f->pid, sizeof f->pid) == 0)
            return !is_remote(r, f);
    }
    return false;
}

static bool is_stop_hold(const struct refusal *r, const struct fact *f)
{
    (void)r;
    return f->is_stop;
}

static bool is_uncontrolled(const struct refusal *r, const struct fact *f)
{
    return is_foreign(r, f) || (f->type == FACT_LOCK && !r->call->had_locks);
}

static bool is_by_name(const struct refusal *r, const struct fact *f)
{
    (void)r;
    return !f->follows;
}

static bool pins_directory(const struct refusal *r, const struct fact *f)
{
    (void)r;
    return f->type != FACT_LEASE || f->kind == LOCK_KIND_API;
}

static bool has_links(const struct refusal *r, const struct fact *f)
{
    (void)r;
    return f->has_links;
}

static bool is_directory(const struct refusal *r, const struct fact *f)
{
    (void)r;
    return f->type == FACT_DIRECTORY || f->kind == LOCK_KIND_MKDIR ||
           f->kind == LOCK_KIND_DIRECTORY;
}

static bool is_symlink(const struct refusal *r, const struct fact *f)
{
    (void)r;
    return f->kind == LOCK_KIND_SYMLINK;
}

/* Return true if a later state does not have the object under this name. */
static bool has_left(const struct refusal *r, const struct fact *f)
{
    struct facts now = timeline_at(r->world, timeline_now(r->world));
    for (const struct fact *g = now.begin; g != now.end; g++) {
        if (g->type == f->type && g->id == f->id && g->name == f->name)
            return false;
    }
    return true;
}

/* Return true if `f` may be the late grant of a failed call.  It exists until the mount releases it. */
static bool is_orphaned_lease(const struct refusal *r, const struct fact *f)
{
    const struct process *p = r->process;
    return f->type == FACT_LEASE && p->has_orphaned_lease && p->state == LOCKS && !p->was_lease;
}

static bool conflicts(const struct refusal *r, const struct fact *f)
{
    const struct want *want = &r->process->want;
    bool is_other_kind = (f->kind == LOCK_KIND_FLOCK) != (want->kind == BY_FLOCK) ||
                         r->process->asked[!want->kind]; /* The two kinds can share a hold. */
    return (is_foreign(r, f) || is_orphaned_lease(r, f) ||
            (f->type == FACT_LOCK && is_other_kind)) &&
           (!f->is_shared || want->mode == EXCLUSIVE) && f->start < part_start(want->to + 1) &&
           f->end >= part_start(want->from);
}

/* Return true if `f` conflicted with a request for a name before the name had a file. */
static bool conflicts_without_file(const struct refusal *r, const struct fact *f)
{
    return !r->call->had_file && f->file_id == 0 && conflicts(r, f);
}

/* ---- Causes ------------------------------------------------------------------------------ */

static bool was_tree_locked(const struct refusal *r, fact_test test)
{
    return had(r, named(NAME_OF_PATH(TREE)), FACT_HOLD | FACT_WAITER, test);
}

static bool was_taken(const struct refusal *r, struct referent name)
{
    return had(r, name, FACT_ENTRY | FACT_WAITER, NULL) || was_tree_locked(r, NULL);
}

/* Return true if the entry that had the name was removed or replaced during the call. */
static bool was_vacated(const struct refusal *r, struct referent name)
{
    return lacked(r, name.names, FACT_ENTRY) ||
           had(r, name, FACT_FILE | FACT_DIRECTORY | FACT_LEASE, has_left);
}

/* Return a name together with the other names that its entries had during the call. */
static struct referent with_links(const struct refusal *r, struct referent name)
{
    return process_follow(r->process, name.names, r->call->since_state);
}

static bool may_have_lost_lock(const struct refusal *r)
{
    return r->process->state == LOCKS && process_may_have_lost(r->process);
}

static bool holds_through_descriptor(const struct refusal *r)
{
    const struct file *f = &r->process->files[0];
    return r->call->had_locks && f->has_locked &&
           (f->has_used_fcntl || r->process->flocked != UNLOCKED);
}

/* A descriptor of a lease refers to the name while it holds a lock on it. */
static bool is_of_ended_lease(const struct refusal *r)
{
    return (r->object.ended & FACT_LEASE) != 0 && !holds_through_descriptor(r);
}

static bool bypasses_name_lock(const struct refusal *r)
{
    return r->object.is_lease && r->call->had_locks && !holds_through_descriptor(r);
}

static bool may_have_lost_lease(const struct refusal *r)
{
    return is_of_ended_lease(r) || had(r, r->object, FACT_LEASE, is_in_doubt);
}

/* Return true if the descriptor may have lost the lock or lease that was taken through it. */
static bool may_have_lost_hold(const struct refusal *r)
{
    return may_have_lost_lock(r) || (r->process->state == LEASE && may_have_lost_lease(r));
}

/* A descriptor of a lease follows a remote rename only after a lookup. */
static bool may_have_missed_rename(const struct refusal *r)
{
    return __builtin_popcountll(r->object.names) > 1 && r->object.is_lease && !r->call->had_locks;
}

static bool holds_removed_file(const struct refusal *r)
{
    const struct process *p = r->process;
    return r->call->had_locks && (process_referent(p, p->files[0].ino).ended & FACT_FILE) != 0;
}

static bool is_removed(const struct refusal *r)
{
    return (r->object.ended & FACT_FILE) != 0 || r->has_lost_directory ||
           may_have_missed_rename(r) ||
           had(r, r->object, FACT_DIRECTORY | FACT_LEASE, is_directory);
}

static bool is_local(const struct refusal *r, const struct fact *f)
{
    return !is_remote(r, f);
}

static bool is_of_caller(const struct refusal *r, const struct fact *f)
{
    return is_local(r, f) && f->pid == r->process->pid;
}

/* Return true if the name has had a lease of this mount, which the mount may still remember. */
static bool may_remember_lease(const struct refusal *r)
{
    struct refusal ever = *r;
    ever.call = &(struct call_record){.since_state = 0};
    return had(&ever, r->object, FACT_LEASE, is_local);
}

/* The former holder of a lost lease must not mistake a touch(1) of the name for a renewal. */
static bool touches_lost_lease(const struct refusal *r)
{
    return r->request->head.opcode == FUSE_SETATTR && r->request->number == FUSE_SET_ATTR_MTIME &&
           !r->call->had_locks && r->object.file_id == 0 && may_remember_lease(r);
}

/* Its late note at the free name must not become a file either. */
static bool writes_to_lost_lease(const struct refusal *r)
{
    return r->request->head.opcode == FUSE_WRITE && !r->process->mount->options.files &&
           r->process->files[0].is_creator && !holds_through_descriptor(r) &&
           r->object.file_id == 0 && may_remember_lease(r);
}

/* A holder's unlink detaches the mount's descriptors of a lock without contents. */
static bool may_be_detached(const struct refusal *r)
{
    const struct process *p = r->process;
    for (unsigned path = 0; path < ALL_PATHS && r->object.file_id == 0; path++) {
        size_t state = p->mount->unlinked_state[path];
        bool is_in_progress = (state == SIZE_MAX || p->mount->unlink_timed_out[path]) &&
                              had(r, r->object, FACT_LOCK, is_local);
        if ((r->object.names & NAME_OF_PATH(path)) != 0 && state >= r->object.since_state &&
            (is_in_progress || (r->object.ended & FACT_LOCK) != 0))
            return true;
    }
    return p->files[0].unlinker != NULL || p->files[0].is_detached;
}

static bool was_held_by_other(const struct refusal *r, struct referent o)
{
    return had(r, o, FACT_LEASE, is_foreign) || had(r, o, FACT_LEASE, is_in_doubt) ||
           had(r, o, FACT_LOCK, may_have_lost_lock(r) ? NULL : is_uncontrolled);
}

static bool was_linked_and_locked_by_name(const struct refusal *r, struct referent name)
{
    return had(r, name, FACT_FILE, has_links) &&
           had(r, with_links(r, name), FACT_HOLD | FACT_WAITER, is_by_name);
}

/* Return true if the new name of a file could not share the file's lock. */
static bool could_not_take_lock(const struct refusal *r, struct referent file)
{
    return (had(r, file, FACT_HOLD | FACT_WAITER, NULL) || had(r, file, FACT_FILE, has_links)) &&
           (had(r, r->target, FACT_HOLD | FACT_WAITER, is_by_name) || was_tree_locked(r, NULL));
}

/* Return true if a process on this mount has requested the name through a descriptor whose file has
 * left it. */
static bool is_locked_through_former_file(const struct refusal *r)
{
    const struct mount *m = r->process->mount;
    if (!had(r, with_links(r, r->object), FACT_HOLD | FACT_WAITER, NULL))
        return false;
    for (const struct process *p = m->processes; p < m->processes + MOUNT_PROCESSES; p++) {
        if (p->state != LOCKS || p->files[0].fi.fh == 0 || p->files[0].outlives_name)
            continue;
        struct referent o = process_referent(p, p->files[0].ino);
        if ((o.names & r->object.names) != 0 &&
            (o.names != r->object.names || (o.ended & FACT_FILE) != 0))
            return true;
    }
    return false;
}

/* Return true if the mount may still count a lock on the file that the cluster has already ended. */
static bool has_unreported_loss(const struct refusal *r, struct referent file)
{
    const struct mount *m = r->process->mount;
    for (const struct process *p = m->processes; p < m->processes + MOUNT_PROCESSES; p++) {
        if (p->state == LOCKS && p->files[0].fi.fh != 0 && !p->is_lost &&
            process_may_have_lost(p) &&
            (process_referent(p, p->files[0].ino).names & file.names) != 0)
            return true;
    }
    return false;
}

/* ---- Operations -------------------------------------------------------------------------- */

static bool explains_lookup(const struct refusal *r, int error)
{
    const struct process *p = r->process;
    switch (error) {
    case ENOENT:
        return lacked(r, r->object.names, FACT_ENTRY);
    case ESTALE: /* After a timed-out walk, this makes a real kernel resolve the path again. */
        return p->timed_out_until_ns != 0;
    case EEXIST:
        return had(r, r->object, FACT_ENTRY, NULL) ||
               ((!p->is_lookup_current || r->call->ends_late) && may_remember_lease(r));
    default:
        return false;
    }
}

static bool explains_creation(const struct refusal *r, int error)
{
    const struct message *m = r->request;
    /* Only the kernel can follow a symbolic link, and this error makes it resolve the path again. */
    if (error == ESTALE && m->head.opcode == FUSE_CREATE && (m->fi.flags & O_EXCL) == 0)
        return had(r, r->object, FACT_LEASE, is_symlink);
    return error == EEXIST && (m->head.opcode != FUSE_CREATE || (m->fi.flags & O_EXCL) != 0) &&
           was_taken(r, r->object);
}

/* Return true if a daemon may have granted a lock on a lease of its mount and died before its reply,
 * and that lease has ended since.  The reply is then lost with the lock. */
static bool may_have_lost_unreported_lock(const struct refusal *r)
{
    return r->object.is_lease &&
           r->process->mount->incidents.n_deaths != r->call->before.n_deaths &&
           had(r, r->object, FACT_LEASE, is_local) && may_have_lost_lease(r);
}

static bool explains_lock(const struct refusal *r, int error)
{
    const struct process *p = r->process;
    if (error == ESTALE)
        return may_have_lost_hold(r) || (!p->files[0].outlives_name && is_removed(r));
    if (error == ETIMEDOUT)
        return may_have_lost_unreported_lock(r);
    return error == EAGAIN && !r->call->is_blocking && p->want.mode != UNLOCKED &&
           (had(r, r->object, FACT_HOLD | FACT_WAITER, conflicts) ||
            had(r, named(r->object.names), FACT_HOLD | FACT_WAITER, conflicts_without_file) ||
            was_tree_locked(r, conflicts));
}

/* An open in a wait directory has no file yet, so only the loss of its directory makes it stale. */
static bool explains_wait(const struct refusal *r, int error)
{
    const struct process *p = r->process;
    if (error == ESTALE)
        return r->has_lost_directory || process_may_be_moved(p, p->path) ||
               p->timed_out_until_ns != 0;
    if (error == EISDIR)
        return had(r, r->object, FACT_DIRECTORY | FACT_LEASE, is_directory);
    return explains_lock(r, error);
}

/* `renew` and `keep` fail if the caller has a lock instead of its lease.  A creator avoids that only
 * while its file has just the name of that lease. */
static bool cannot_become_lease(const struct refusal *r)
{
    return r->process->is_reinstating && __builtin_popcountll(r->object.names) > 1;
}

static bool explains_write(const struct refusal *r, int error)
{
    switch (error) {
    case ESTALE:
        return may_have_lost_lock(r) || may_have_lost_lease(r) || is_removed(r) ||
               may_be_detached(r) || touches_lost_lease(r) || writes_to_lost_lease(r) ||
               bypasses_name_lock(r) || cannot_become_lease(r) || r->process->may_be_stopping;
    case EPERM:
        return was_held_by_other(r, r->object) ||
               (r->request->head.opcode == FUSE_SETATTR && is_of_ended_lease(r));
    case ENOENT:
        return may_have_lost_lease(r) || may_have_missed_rename(r);
    case EBUSY:
        return r->process->is_reinstating && had(r, r->object, FACT_HOLD, is_foreign);
    default:
        return false;
    }
}

static bool explains_removal(const struct refusal *r, int error)
{
    switch (error) {
    case ENOENT:
        return was_vacated(r, r->object) || may_have_lost_lease(r);
    case ESTALE:
        return may_have_lost_lock(r) || may_have_lost_lease(r) || r->process->may_be_stopping;
    case EPERM:
        return was_held_by_other(r, with_links(r, r->object));
    case EBUSY:
        return was_linked_and_locked_by_name(r, r->object) ||
               (had(r, r->object, FACT_FILE, has_links) && holds_removed_file(r) &&
                had(r, with_links(r, r->object), FACT_LOCK, is_of_caller));
    default:
        return false;
    }
}

static bool explains_rename(const struct refusal *r, int error)
{
    struct referent source = with_links(r, r->object);
    if (explains_removal(r, error))
        return true;
    switch (error) {
    case EEXIST:
        return was_taken(r, r->target);
    case EBUSY:
        return had(r, source, FACT_HOLD, is_remote) || had(r, source, FACT_LOCK, is_by_name) ||
               had(r, source, FACT_HOLD, is_in_doubt) || could_not_take_lock(r, source) ||
               is_locked_through_former_file(r) || was_linked_and_locked_by_name(r, r->target) ||
               has_unreported_loss(r, source) ||
               had(r, named(names_below(source.names, NULL)), FACT_HOLD | FACT_WAITER,
                   pins_directory);
    default:
        return false;
    }
}

static bool explains_link(const struct refusal *r, int error)
{
    switch (error) {
    case EEXIST:
        return was_taken(r, r->target);
    case EBUSY:
        return could_not_take_lock(r, r->object) || was_linked_and_locked_by_name(r, r->object);
    case EPERM:
        return was_held_by_other(r, r->object);
    case ENOENT:
        return is_removed(r) || may_have_lost_lease(r) || may_be_detached(r) ||
               (r->object.file_id == 0 && lacked(r, r->object.names, FACT_ENTRY));
    default:
        return explains_removal(r, error);
    }
}

static bool explains_operation(const struct refusal *r, int error)
{
    switch (r->request->head.opcode) {
    case FUSE_LOOKUP:
        return explains_lookup(r, error);
    case FUSE_CREATE:
    case FUSE_MKDIR:
    case FUSE_SYMLINK:
        return explains_creation(r, error);
    case FUSE_SETLK:
    case FUSE_SETLKW:
        return explains_lock(r, error);
    case FUSE_OPEN:
        if (error == ESTALE && (r->request->fi.flags & O_TRUNC) != 0 && r->process->may_be_stopping)
            return true;
        return r->process->wait.is_used && explains_wait(r, error);
    case FUSE_GETLK:
        return error == ESTALE && explains_lock(r, error);
    case FUSE_READ:
        if (error == ENOENT) /* The lock was released or renamed before the first read. */
            return (r->object.ended & (FACT_LEASE | FACT_LOCK)) != 0 ||
                   had(r, r->object, FACT_LEASE, has_exited_holder) ||
                   (r->object.file_id == 0 && __builtin_popcountll(r->object.names) > 1);
        return error == ESTALE && (may_have_lost_hold(r) || is_removed(r));
    case FUSE_WRITE:
    case FUSE_SETATTR:
        /* The lock table lets no command change a stop hold. */
        return explains_write(r, error) ||
               (error == EACCES && had(r, r->object, FACT_LEASE, is_stop_hold));
    case FUSE_UNLINK:
    case FUSE_RMDIR:
        return explains_removal(r, error);
    case FUSE_RENAME2:
        return explains_rename(r, error);
    case FUSE_LINK:
        return explains_link(r, error);
    default:
        return false;
    }
}

static bool is_change(const struct refusal *r)
{
    uint32_t op = r->request->head.opcode;
    return op != FUSE_LOOKUP && op != FUSE_READ && op != FUSE_FSYNC && op != FUSE_GETLK &&
           op != FUSE_SETLK && op != FUSE_SETLKW;
}

/* The ERRORS section of the manual allows these for any call that reaches the cluster. */
static bool explains_any_call(const struct refusal *r, int error)
{
    struct incidents now = mount_incidents(r->process->mount), before = r->call->before;
    switch (error) {
    case EBUSY:
        return now.n_busy != before.n_busy;
    case EAGAIN:
        return now.n_session_losses != before.n_session_losses ||
               (is_change(r) &&
                (r->process->broken_ns != 0 || (r->call->had_locks && may_have_lost_lock(r)))) ||
               (now.n_breaks != before.n_breaks && now.n_deaths != before.n_deaths);
    case ENOENT:
        return r->has_lost_directory;
    default:
        return false;
    }
}

/* ---- Entry point ------------------------------------------------------------------------- */

static struct referent resolve(struct refusal *r, fuse_ino_t parent, const char *name)
{
    r->has_lost_directory |= process_referent(r->process, parent).ended != 0;
    return named(process_names(r->process, parent, name));
}

static void find_operands(struct refusal *r)
{
    const struct process *p = r->process;
    const struct message *m = r->request;
    if (m->head.opcode == FUSE_LINK)
        r->target = resolve(r, m->head.nodeid, m->names[0]);
    if (m->head.opcode == FUSE_RENAME2)
        r->target = resolve(r, m->other, m->names[1]);
    if (m->names[0][0] != '\0' && m->head.opcode != FUSE_LINK) {
        r->object = resolve(r, m->head.nodeid, m->names[0]);
        if (p->source != 0 && m->head.opcode != FUSE_LOOKUP)
            r->object.ended = process_referent(p, p->source).ended & FACT_LEASE;
        return;
    }
    r->object = process_referent(p, m->head.opcode == FUSE_LINK ? m->other : m->head.nodeid);
    /* A lookup that returns before the waiter does can bind its inode after the refusal. */
    if (r->call->is_blocking && r->object.file_id != 0 && r->call->was_unbound)
        r->object.ended |=
            process_follow(p, r->object.names, r->call->since_state).ended & FACT_FILE;
    if (r->object.file_id != 0 || p->cwd == 0)
        return;
    /* A free name moves with its directory, and can get its file afterwards. */
    uint64_t moved = resolve(r, p->cwd, world_name(p->path)).names & ~r->object.names;
    struct referent later = process_follow(p, moved, r->object.since_state);
    r->object.names |= later.names;
    r->object.ended |= later.ended & (FACT_FILE | FACT_LOCK);
}

static void trace_facts(const struct refusal *r)
{
    world_trace(r->world, "names %llx, file %llu, ended %x, target %llx",
                (unsigned long long)r->object.names, (unsigned long long)r->object.file_id,
                r->object.ended, (unsigned long long)r->target.names);
    for (size_t i = r->call->since_state; i <= timeline_now(r->world); i++) {
        struct facts state = timeline_at(r->world, i);
        for (const struct fact *f = state.begin; f != state.end; f++) {
            if (belongs_to(f, &r->object) || belongs_to(f, &r->target))
                world_trace(r->world, "state %zu: type %x, name %llx, ID %llu, %s pid %u%s", i,
                            f->type, (unsigned long long)f->name, (unsigned long long)f->id,
                            is_remote(r, f) ? "remote" : "local", f->pid,
                            f->follows ? ", follows" : "");
        }
    }
}

bool process_name_was_taken(const struct process *p, const struct file *f)
{
    struct referent name = process_referent(p, f->ino);
    struct call_record since_open = {.since_state = name.since_state};
    return was_taken(&(struct refusal){p, &since_open, .world = p->mount->site.world}, name);
}

bool process_explains(const struct process *p, const struct call_record *call, int error)
{
    struct refusal r = {p, call, &call->request, .world = p->mount->site.world};
    find_operands(&r);
    if (explains_operation(&r, error) || explains_any_call(&r, error))
        return true;
    trace_facts(&r);
    return false;
}
