/* The locks that a simulated process relies on.
 *
 * A process keeps its own record of what its calls have granted.  If that record conflicts with
 * another client's, or the cluster has no such hold, the process calls fsync(2), which must then
 * report the loss.  A lease without a descriptor is valid for its TTL instead. */
#include "tests/sim/mount/process.h"

#include "tests/sim/outage.h"

#include <errno.h>

#define HEARD_NS                                                                                   \
    (1000 * NS_PER_MS)       /* How long a mount that reaches the cluster may miss a break. */
#define ANY_TOKEN UINT64_MAX /* A placeholder: simulated processes never read their tokens. */

uint64_t part_start(unsigned part)
{
    return part < APP_PARTS ? UINT64_C(10) * part : UINT64_MAX;
}

static enum mode mode_of_part(const struct process *p, unsigned part)
{
    return p->parts[part] > p->flocked ? p->parts[part] : p->flocked;
}

static bool relies_on_lease(const struct process *p)
{
    return p->state == LEASE && p->has_lease && !p->is_moving && !p->is_lost && !p->killed &&
           (p->made == 0 || mount_now_ns(p->mount) < p->lease_until_ns);
}

static bool relies_on_locks(const struct process *p)
{
    return p->state == LOCKS && !p->is_lost && process_has_locks(p);
}

static struct app_belief locks_belief(const struct process *p)
{
    struct app_belief b = {.token = ANY_TOKEN, .limit = p->wait.limit};
    for (unsigned i = 0; i < APP_PARTS; i++) {
        b.shared |= (unsigned)(mode_of_part(p, i) == SHARED) << i;
        b.exclusive |= (unsigned)(mode_of_part(p, i) == EXCLUSIVE) << i;
    }
    return b;
}

/* A holder learns of a broken lock only after a delay: see must_have_heard(). */
struct app_belief mount_believes(const struct mount *m, unsigned process, unsigned path)
{
    const struct process *p = &m->processes[process];
    if (p->broken_ns == 0 && relies_on_locks(p) && process_file_is_at(p, &p->files[0], path))
        return locks_belief(p);
    if (p->broken_ns == 0 && path == p->path && relies_on_lease(p) &&
        !process_may_be_moved(p, path))
        return app_belief_whole(ANY_TOKEN, LOCK_EXCLUSIVE, 0);
    return (struct app_belief){0};
}

struct app_belief
mount_believes_of_file(const struct mount *m, unsigned process, uint64_t *ret_file_id)
{
    const struct process *p = &m->processes[process];
    if (p->broken_ns != 0 || !relies_on_locks(p) || !p->files[0].outlives_name)
        return (struct app_belief){0};
    *ret_file_id = process_file_id(p, &p->files[0]);
    return locks_belief(p);
}

void process_believes(struct process *p)
{
    struct mount *m = p->mount;
    if (!relies_on_locks(p) && !relies_on_lease(p))
        return;
    for (unsigned path = 0; path < ALL_PATHS; path++)
        world_believed(m->site.world, m->site.number + p->slot, path);
    world_believed_of_file(m->site.world, m->site.number + p->slot);
}

/* ---- fsync ------------------------------------------------------------------------------- */

static bool has_rename_in_progress(const struct mount *m)
{
    for (unsigned i = 0; i < MOUNT_PROCESSES; i++) {
        const struct kernel_call *c = m->processes[i].call.pending;
        if (c != NULL && c->message.head.opcode == FUSE_RENAME2)
            return true;
    }
    return false;
}

/* The daemon may not have reported the expiry yet.  control_session() checks those that it has. */
static bool has_session_expired(const struct mount *m)
{
    return outage_may_expire(m->site.world, m->site.number, m->options.session_ttl_ms) &&
           daemon_session_remaining_ns(m) == 0;
}

bool process_may_have_lost(const struct process *p)
{
    const struct mount *m = p->mount;
    if (p->broken_ns != 0 || p->is_lost)
        return true;
    if (p->state == LEASE)
        return !p->has_lease || p->is_moving || mount_now_ns(m) >= p->lease_until_ns;
    return p->state == LOCKS && (m->incidents.n_session_losses != p->opened.n_session_losses ||
                                 has_session_expired(m) || has_rename_in_progress(m) ||
                                 m->incidents.n_unknown_renames != p->opened.n_unknown_renames ||
                                 (p->was_lease && mount_now_ns(m) >= p->lease_until_ns));
}

void mount_check_lock_loss(const struct mount *m, const char *owner)
{
    bool has_holder = false;
    for (const struct process *p = m->processes; p < m->processes + MOUNT_PROCESSES; p++) {
        if (process_may_have_lost(p))
            return;
        has_holder |= relies_on_locks(p);
    }
    if (has_holder && !outage_may_expire(m->site.world, m->site.number, m->options.session_ttl_ms))
        world_fail(m->site.world, "mount %u loses the lock of %s without a cause", m->site.number,
                   owner);
}

void mount_check_lease_loss(const struct mount *m, uint64_t token)
{
    for (const struct process *p = m->processes; p < m->processes + MOUNT_PROCESSES; p++) {
        if (relies_on_lease(p) &&
            process_lease_token(p, p->made != 0 ? p->made : p->files[0].ino) == token &&
            !process_may_have_lost(p))
            process_fail(p, "the mount reports its lease as lost without a cause");
    }
}

void process_take_fsync_result(struct process *p, struct file *f, int error)
{
    if (error == 0 && f->is_stale)
        process_fail(p, "fsync confirms a lock that it has reported as lost");
    if (error == 0 && p->wait.is_released)
        process_fail(p, "a descriptor from a wait directory confirms a released lock");
    if (error != ESTALE || p->wait.is_released)
        return;
    if (!process_may_have_lost(p))
        process_fail(p, "fsync reports a lost lock without a cause");
    p->is_lost = true;
    f->is_stale = !process_is_in_call(p);
}

/* Call fsync(2) in another thread.  Return: true if it succeeds immediately. */
static bool probe(struct process *p, struct file *f)
{
    struct kernel_call *c = kernel_call(&p->mount->kernel, p->pid | THREAD_BIT, NULL, NULL);
    call_fsync(c, f->ino, &f->fi);
    daemon_serve(p->mount);
    int error = c->state == CALL_ANSWERED ? c->answer.error : EINTR;
    world_trace(p->mount->site.world, "process %u.%u: fsync in another thread: result %d",
                p->mount->site.number, p->slot, error);
    process_take_fsync_result(p, f, error);
    return error == 0;
}

bool process_confirms(struct process *p)
{
    if (relies_on_lease(p) && p->made != 0)
        return true;
    if (p->mount->kernel.is_down || (!relies_on_lease(p) && !relies_on_locks(p)))
        return false;
    struct site *caller = site_visit(&p->mount->site);
    bool is_valid = true;
    for (unsigned i = 0; i < FILES && is_valid; i++)
        is_valid = p->files[i].fi.fh == 0 || probe(p, &p->files[i]);
    site_return(caller);
    p->mount->counts.confirmed++;
    return is_valid;
}

bool mount_confirms(struct mount *m, unsigned process)
{
    return process_confirms(&m->processes[process]);
}

static void on_synced(struct process *p, const struct answer *a)
{
    static const int expected[] = {ESTALE, 0};
    process_expects(p, "fsync", a->error, expected);
    if (p->made == 0) /* Otherwise the descriptor is that of the link's source. */
        process_take_fsync_result(p, &p->files[0], a->error);
    if (a->error == ESTALE && process_chance(p, 700))
        process_close_all(p);
}

void process_fsync(struct process *p)
{
    struct file *f = &p->files[0];
    call_fsync(process_call(p, "fsync", on_synced), f->ino, &f->fi);
}

/* ---- The cluster's holds ----------------------------------------------------------------- */

/* Collects the holds of one process. */
struct search {
    const struct mount *mount;
    const struct lock_table *table;
    uint32_t pid;
    uint64_t file_id;     /* Count only the holds of this file; 0 counts all. */
    uint64_t after_token; /* Count only newer holds. */
    enum mode parts[APP_PARTS];
    bool is_found, is_lapsed, has_lease;
};

static bool covers(const struct lock_hold_view *h, unsigned part)
{
    return h->start <= part_start(part) && h->end >= part_start(part + 1) - 1;
}

static bool visit_lock(void *arg, struct bytes path, const struct lock_hold_view *h)
{
    struct search *s = arg;
    enum mode mode = h->mode == LOCK_EXCLUSIVE ? EXCLUSIVE : SHARED;
    if (h->holder.pid != s->pid || h->token <= s->after_token ||
        (s->file_id != 0 && world_file_of_lock(s->table, path) != s->file_id))
        return true;
    s->is_found = true;
    s->is_lapsed |= h->lapsed;
    for (unsigned i = 0; i < APP_PARTS; i++)
        s->parts[i] = covers(h, i) && mode > s->parts[i] ? mode : s->parts[i];
    return true;
}

static bool visit_session(void *arg, const struct lock_session_view *session)
{
    struct search *s = arg;
    if (session->n_holds > 0 && world_mount_of(s->mount->site.world, session->host) == s->mount)
        lock_session_holds(s->table, session->session_id, visit_lock, s);
    return true;
}

static bool visit_lease(void *arg, const struct lock_hold_view *h)
{
    struct search *s = arg;
    s->has_lease |= h->ttl_ms != 0 && h->holder.pid == s->pid &&
                    world_mount_of(s->mount->site.world, h->owner) == s->mount;
    return true;
}

static bool visit_node(void *arg, const struct lock_node_view *node)
{
    struct search *s = arg;
    lock_node_holds(s->table, node, visit_lease, s);
    return !s->has_lease;
}

bool mount_has_hold(const struct mount *m,
                    const struct lock_table *t,
                    uint32_t pid,
                    enum fence fence,
                    uint64_t file_id)
{
    struct search s = {m, t, pid, .file_id = fence == FENCE_FILE_LOCK ? file_id : 0};
    if (fence == FENCE_LEASE)
        lock_list_prefix(t, bytes_str(""), bytes_str(""), visit_node, NULL, &s);
    else
        lock_sessions(t, 0, visit_session, &s);
    return s.has_lease || s.is_found;
}

/* Collect the holds that the process has on the file of its descriptors. */
static struct search locks_in_table(const struct process *p, const struct lock_table *t)
{
    const struct file *f = &p->files[0];
    struct search s = {p->mount, t, p->pid, process_file_id(p, f), .after_token = p->first_token};
    if (!f->outlives_name && !world_has_file_number(p->mount->site.world, s.file_id))
        s.file_id = 0; /* The lock may have stayed with the name of a removed file. */
    lock_session_holds(t, p->session_id, visit_lock, &s);
    return s;
}

bool process_has_new_hold(const struct process *p)
{
    const struct lock_table *t = world_table(p->mount->site.world);
    return t != NULL && locks_in_table(p, t).is_found;
}

static bool visit_own_lease(void *arg, const struct lock_hold_view *h)
{
    struct search *s = arg;
    s->has_lease |= h->ttl_ms != 0 && world_mount_of(s->mount->site.world, h->owner) == s->mount;
    return true;
}

bool process_may_lock_a_lease(const struct process *p)
{
    struct search s = {p->mount, .table = world_table(p->mount->site.world)};
    if (s.table == NULL || p->files[0].ino > LEASE_INODE)
        return true;
    struct lock_node_view node = lock_lookup(s.table, bytes_str(world_path(p->path)));
    lock_node_holds(s.table, &node, visit_own_lease, &s);
    return s.has_lease;
}

static bool is_backed(const struct process *p, const struct search *s)
{
    for (unsigned i = 0; i < APP_PARTS; i++) {
        if (s->parts[i] < mode_of_part(p, i))
            return false;
    }
    return true;
}

/* An explicit unlock or downgrade takes effect before it returns. */
static void check_no_excess(const struct process *p, const struct search *s)
{
    if (p->may_hold_more || p->has_orphans || process_is_in_call(p) || p->is_lost)
        return;
    for (unsigned i = 0; i < APP_PARTS; i++) {
        if (s->parts[i] > mode_of_part(p, i))
            process_fail(p, "the cluster holds part %u in mode %d, but the process in mode %d", i,
                         (int)s->parts[i], (int)mode_of_part(p, i));
    }
}

/* Return true if the mount has been in contact with the cluster for long enough since a break. */
static bool must_have_heard(struct process *p)
{
    const struct mount *m = p->mount;
    if (p->heard_ns == 0 && m->served_ns > p->broken_ns)
        p->heard_ns = world_now_ns(m->site.world);
    return p->heard_ns != 0 && m->served_ns > p->heard_ns + HEARD_NS;
}

void process_check_holds(struct process *p)
{
    const struct lock_table *t =
        p->state == LEASE || p->state == LOCKS ? world_table(p->mount->site.world) : NULL;
    if (t == NULL || p->may_inherit || (p->broken_ns != 0 && !must_have_heard(p)))
        return;
    if (relies_on_lease(p) && !mount_has_hold(p->mount, t, p->pid, FENCE_LEASE, 0) &&
        (p->made == 0 || p->broken_ns == 0) && process_confirms(p))
        process_fail(p, "it relies on a lease that the cluster does not have");
    if (p->is_converting && p->call.pending->state != CALL_ANSWERED && !p->mount->kernel.is_down &&
        !mount_has_hold(p->mount, t, p->pid, FENCE_LEASE, 0) &&
        !mount_has_hold(p->mount, t, p->pid, FENCE_ANY_LOCK, 0) && p->broken_ns == 0 &&
        probe(p, &p->files[0]))
        process_fail(p, "fsync confirms a lease, but the cluster has neither it nor a lock");
    if (p->state != LOCKS ||
        (p->new_token != 0 && mount_has_hold(p->mount, t, p->pid, FENCE_LEASE, 0)))
        return;
    struct search s = locks_in_table(p, t);
    check_no_excess(p, &s);
    if (!is_backed(p, &s) && process_confirms(p))
        process_fail(p, "fsync confirms a lock that the cluster does not have on file %llu",
                     (unsigned long long)s.file_id);
    /* A reported loss is final, so most processes skip the check and let the session resume. */
    else if (s.is_lapsed && process_chance(p, 100) && process_confirms(p))
        process_fail(p, "fsync confirms a lock of an expired session");
}

void process_check_grant(void *arg, const struct answer *a)
{
    const struct process *p = arg;
    const struct lock_table *t = world_table(p->mount->site.world);
    (void)a;
    if (t == NULL || p->broken_ns != 0 || p->may_inherit)
        return;
    if (p->state != LOCKS && !mount_has_hold(p->mount, t, p->pid, FENCE_LEASE, 0))
        process_fail(p, "the mount grants a lease that the cluster does not have");
    if (p->state == LOCKS && locks_in_table(p, t).is_lapsed)
        process_fail(p, "the mount grants a lock of an expired session");
}

/* ---- Other hosts' holds ------------------------------------------------------------------ */

struct rival_search {
    const struct process *process;
    const struct want *want;
    bool leases_only;
    uint64_t token;
};

static bool visit_rival(void *arg, const struct lock_hold_view *h)
{
    struct rival_search *s = arg;
    const struct mount *m = s->process->mount;
    /* A read does not see a session's holds between its expiry and its resumption. */
    bool has_lapsed =
        h->lapsed || (h->ttl_ms == 0 && world_lapsed_index(m->site.world, h->session_id) >
                                            s->process->call.since_index);
    if (!has_lapsed && (h->ttl_ms != 0 || !s->leases_only) &&
        h->start < part_start(s->want->to + 1) && h->end >= part_start(s->want->from) &&
        (h->mode == LOCK_EXCLUSIVE || s->want->mode == EXCLUSIVE) &&
        world_mount_of(m->site.world, h->owner) != m)
        s->token = h->token;
    return s->token == 0;
}

uint64_t process_rival(const struct process *p, const struct want *want, bool leases_only)
{
    struct world *w = p->mount->site.world;
    const struct lock_table *t = world_table(w);
    struct rival_search s = {p, want, leases_only, 0};
    if (t == NULL || !process_file_is_at(p, want->file, p->path))
        return 0;
    struct lock_node_view node = lock_lookup(t, bytes_str(world_path(p->path)));
    if (node.type == LOCK_NODE_LOCK)
        lock_node_holds(t, &node, visit_rival, &s);
    /* A read need not see a grant that is not acknowledged yet. */
    return world_granted_index(w, s.token) <= world_acked_index(w) &&
                   !world_name_changed(w, world_path(p->path), p->call.since_index)
               ? s.token
               : 0;
}
