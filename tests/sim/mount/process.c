/* Simulated processes: their calls, open files, signals and exits. */
#include "tests/sim/mount/process.h"

#include "fs/state/fuse/timed_out_walk.h"

#include "tests/sim/cable.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define RECONNECT_NS    (3000 * NS_PER_MS)
#define HOLDER_PROBE_MS 200u /* The time that a leader waits for a holder's response. */
#define SLACK_NS        (1000 * NS_PER_MS) /* How long after `timeout=` a call may return. */
#define STEPS_FEW       10u
#define OWNERS_MAX      4u  /* The kernel reuses the IDs of open files this often. */
#define DEATHS_MAX      10u /* A call that outlives this many daemons is blamed for their deaths. */

static void process_exit(struct process *p);
static void be_killed(struct process *p);

bool process_chance(const struct process *p, unsigned permille)
{
    return world_chance(p->mount->site.world, permille);
}

void process_fail(const struct process *p, const char *format, ...)
{
    char text[256];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    world_fail(p->mount->site.world, "process %u.%u: %s", p->mount->site.number, p->slot, text);
}

/* ---- Calls ------------------------------------------------------------------------------- */

static void on_done(void *arg, const struct answer *a)
{
    struct process *p = arg;
    struct mount *m = p->mount;
    process_step then = p->then;
    p->call.pending = NULL;
    p->call.began_ns = a->sent_ns;
    if (a->outage_ms > p->call.outage_ms)
        p->call.outage_ms = a->outage_ms;
    p->call.request = *a->request;
    p->call.was_unbound = a->was_unbound;
    p->then = NULL;
    m->counts.done_after_heal += world_is_healed(m->site.world);
    m->counts.timeouts += a->error == ETIMEDOUT;
    m->counts.stale += a->error == ESTALE;
    world_trace(m->site.world, "process %u.%u: result %d, inode %llx", m->site.number, p->slot,
                a->error, (unsigned long long)a->entry.ino);
    /* The mount may have given up the lease during the call, and then leaves it to expire. */
    if (p->state == LEASE && a->error != 0 &&
        (a->error == ETIMEDOUT || mount_now_ns(m) >= p->lease_until_ns)) {
        uint64_t token = process_lease_token(p, p->made != 0 ? p->made : p->files[0].ino);
        buf_add(&m->lost_leases, &token, sizeof token);
    }
    /* The mount may still be renewing the lease for a call that has failed. */
    p->may_be_renewed |= p->state == LEASE && (a->error == ETIMEDOUT || a->error == EINTR);
    p->has_refused_change |= p->state == WRITES && a->error != 0;
    if (a->error == 0 && a->request->head.opcode == FUSE_LOOKUP)
        process_found_inode(p, a->entry.ino);
    if (p->state == LOCKS && a->request->head.opcode == FUSE_UNLINK)
        process_holder_unlink_returned(p, a->error);
    /* The mount releases a lost lock in the background, so a later unlock does not wait for that. */
    p->may_hold_more |= a->error == ESTALE && p->state == LOCKS && process_may_have_lost(p);
    p->may_hold_more |= a->error == ETIMEDOUT && p->state == LOCKS &&
                        a->request->head.opcode == FUSE_RENAME2 && p->call.has_lost_lock;
    p->has_orphaned_lease |= p->call.grants_lease && (a->error == ETIMEDOUT || a->error == EINTR);
    process_change_returned(p, a->error);
    p->call.ends_late = a->error == 0 && a->entry.ino != 0 &&
                        (p->call.follows_timeout ||
                         (mount_now_ns(m) - a->sent_ns) / NS_PER_MS + 1 >= m->options.timeout_ms);
    if (p->call.ends_late && p->call.outage_ms >= m->options.timeout_ms)
        p->timed_out_until_ns = mount_now_ns(m) + TIMED_OUT_WALK_MS * NS_PER_MS;
    p->call.continues = a->request->head.opcode == FUSE_LOOKUP;
    process_note_origin(p, a);
    bool restarts_walk = a->error == ESTALE && p->call.continues;
    then(p, a);
    if (restarts_walk)
        p->timed_out_until_ns = 0;
    p->call.ends_late = p->call.continues = false;
    if (p->killed && !process_is_in_call(p))
        process_exit(p);
}

/* Most calls take a millisecond, so process_think() alone would rarely kill a caller. */
static void on_early_end(struct call *c)
{
    struct process *p = c->arg;
    struct mount *m = p->mount;
    if (p->call.pending == NULL || p->n_call != c->a || m->asleep_ns > world_now_ns(m->site.world))
        return;
    site_enter(&m->site);
    if (process_chance(p, 300)) {
        process_signal_call(p, &p->call);
        return;
    }
    be_killed(p);
    if (process_chance(p, 500))
        keeper_plan(m, STEPS_FEW); /* As when the host is out of memory. */
}

void process_record_call(struct process *p, struct call_record *r, struct kernel_call *c)
{
    struct mount *m = p->mount;
    *r = (struct call_record){
        .pending = c,
        .follows_timeout = r->ends_late,
        .outage_ms = r->ends_late ? r->outage_ms : 0,
        .before = mount_incidents(m),
        .since_index = world_acked_index(m->site.world),
        .since_state = r->continues ? r->since_state : timeline_now(m->site.world),
        .had_locks = process_has_locks(p),
        .had_file = process_file_id(p, &p->files[0]) != 0,
    };
}

struct kernel_call *process_call(struct process *p, const char *what, process_step then)
{
    struct mount *m = p->mount;
    struct world *w = m->site.world;
    p->then = then;
    p->n_call = ++m->counts.calls;
    process_record_call(p, &p->call, kernel_call(&m->kernel, p->pid, on_done, p));
    if (!world_is_healed(w) && world_chance(w, 12))
        world_call(w, world_below(w, 2 * NS_PER_MS), on_early_end, p)->a = p->n_call;
    world_trace(w, "process %u.%u: %s %s (pid %u)", m->site.number, p->slot, what,
                world_path(p->path), p->pid);
    return p->call.pending;
}

struct kernel_call *process_background(struct process *p)
{
    return kernel_call(&p->mount->kernel, 0, NULL, NULL);
}

bool process_is_in_call(const struct process *p)
{
    return p->call.pending != NULL || p->thread.pending != NULL;
}

void process_forget(struct process *p, fuse_ino_t ino)
{
    call_forget(process_background(p), ino);
}

void process_put(struct process *p, fuse_ino_t *ino)
{
    if (*ino != 0)
        process_forget(p, *ino);
    *ino = 0;
}

/* ---- Errors ------------------------------------------------------------------------------ */

/* Return true if the response to a call may have come after the end of the lease that it grants,
 * renames or gives a note. */
static bool may_outlast_lease(const struct process *p, const struct call_record *r)
{
    uint64_t now_ns = mount_now_ns(p->mount);
    if (r->lease_token != 0 &&
        world_lease_ends_within(p->mount->site.world, r->lease_token, now_ns - r->began_ns))
        return true;
    if (r->grants_lease)
        return r->has_seen_end || now_ns - r->began_ns >= lease_span_ns(p->mount->options.ttl_ms);
    return p->is_moving && now_ns >= p->lease_until_ns;
}

/* Return true if `timeout=` has passed, and faults explain why no quorum has responded. */
static bool may_time_out(const struct process *p, const struct call_record *r)
{
    const struct mount *m = p->mount;
    uint64_t elapsed_ms = (mount_now_ns(m) - r->began_ns) / NS_PER_MS + 1;
    if (r->began_ns < p->timed_out_until_ns)
        return true;
    bool is_due = elapsed_ms >= m->options.timeout_ms && (!r->is_blocking || r->was_signaled);
    /* A try-lock also waits for an interrupted one, which the probe of a dead holder can delay. */
    uint64_t probed_ns = p->orphaned_ns + HOLDER_PROBE_MS * NS_PER_MS;
    bool is_queued =
        r->request.head.opcode == FUSE_SETLK && p->has_orphans && r->began_ns < probed_ns;
    uint64_t queued_ms = is_queued ? (probed_ns - r->began_ns) / NS_PER_MS : 0;
    return (is_due || r->follows_timeout) && (mount_incidents(m).n_busy != r->before.n_busy ||
                                              r->outage_ms + queued_ms >= m->options.timeout_ms);
}

/* Return true if an outage has cost the mount its session during the call. */
static bool may_lose_session(const struct process *p, const struct call_record *r)
{
    return p->mount->incidents.n_session_losses != r->before.n_session_losses;
}

/* Return true if a lock that the call relies on may have ended.  Across a daemon restart, a change
 * relies on every lock of the mount. */
static bool may_lose_fence(const struct process *p, const struct call_record *r)
{
    const struct incidents *now = &p->mount->incidents;
    return (r->had_locks && process_may_have_lost(p)) ||
           (now->n_lock_losses != r->before.n_lock_losses && now->n_deaths != r->before.n_deaths) ||
           (now->n_breaks != r->before.n_breaks &&
            (p->broken_ns != 0 || now->n_deaths != r->before.n_deaths));
}

/* A new daemon that finds the descriptor stale cannot tell whether its predecessor made the change. */
static bool may_be_stale_after_crash(const struct process *p, const struct call_record *r)
{
    return p->mount->incidents.n_deaths != r->before.n_deaths && process_explains(p, r, ESTALE);
}

bool process_has_cause(const struct process *p, const struct call_record *r, int error)
{
    const struct mount *m = p->mount;
    struct incidents now = mount_incidents(m);
    switch (error) {
    case EINTR:
        return r->was_signaled;
    case ETIMEDOUT:
        return may_time_out(p, r) || may_lose_session(p, r) || may_lose_fence(p, r) ||
               may_outlast_lease(p, r) || p->may_lose_response || may_be_stale_after_crash(p, r) ||
               process_explains(p, r, ETIMEDOUT);
    case ENOSPC:
        return now.n_quota_errors != r->before.n_quota_errors;
    case ENOLCK:
        /* A restarted call continues the interrupted request, which may have been refused earlier. */
        return now.n_quota_errors != 0;
    case EIO:
        return now.n_deaths - r->before.n_deaths >= DEATHS_MAX;
    case ENOENT:
    case ESTALE:
    case EPERM:
    case EACCES:
    case EEXIST:
    case EAGAIN:
    case EBUSY:
        return process_explains(p, r, error);
    default:
        return false;
    }
}

void process_expects(struct process *p, const char *what, int error, const int *expected)
{
    for (; expected != NULL && *expected != 0; expected++) {
        if (*expected == error)
            return;
    }
    if (error != 0 && !process_has_cause(p, &p->call, error))
        process_fail(p, "%s fails without a cause: %s", what, strerror(error));
}

static void check_returns(const struct process *p, const struct call_record *r)
{
    const struct mount *m = p->mount;
    if (r->pending == NULL || r->pending->state == CALL_QUEUED ||
        r->pending->state == CALL_ANSWERED || (r->is_blocking && !r->was_signaled))
        return;
    uint64_t since_ns = r->pending->sent_ns > m->awake_ns ? r->pending->sent_ns : m->awake_ns;
    if (r->is_blocking && r->signaled_ns > since_ns)
        since_ns = r->signaled_ns;
    if (mount_now_ns(m) > since_ns + (m->options.timeout_ms + r->extra_ms) * NS_PER_MS + SLACK_NS)
        process_fail(p, "a call does not return");
}

/* ---- Files ------------------------------------------------------------------------------- */

static bool is_name_in_use(const struct mount *m, uint64_t name)
{
    for (unsigned i = 0; i < MOUNT_PROCESSES * FILES; i++) {
        const struct fuse_file_info *fi = &m->processes[i / FILES].files[i % FILES].fi;
        if (fi->fh != 0 && fi->lock_owner == name)
            return true;
    }
    for (unsigned i = 0; i < MOUNT_PROCESSES; i++) {
        if (m->processes[i].call.pending != NULL && m->processes[i].naming == name)
            return true;
    }
    return false;
}

uint64_t process_files_name(const struct process *p)
{
    return 10 + p->slot;
}

struct fuse_file_info process_new_file(struct process *p, int flags)
{
    struct mount *m = p->mount;
    uint64_t name = 1 + m->n_files++ % OWNERS_MAX;
    if (is_name_in_use(m, name))
        name = 100 + m->n_files;
    p->naming = name;
    p->may_inherit |= p->ofd && kernel_is_releasing(&m->kernel, name);
    return (struct fuse_file_info){.flags = flags, .lock_owner = name};
}

static void on_late(struct call *c)
{
    struct mount *m = c->arg;
    site_enter(&m->site);
    kernel_hurry(&m->kernel, c->a);
    m->kernel.on_readable(m);
}

/* No thread waits for RELEASE, so the daemon may read it after later requests. */
static void release(struct process *p, struct file *f)
{
    struct world *w = p->mount->site.world;
    struct kernel_call *c = process_background(p);
    c->state = CALL_LATE;
    call_release(c, f->ino, &f->fi);
    if (!process_cache_name(p, f->ino)) {
        struct kernel_call *forget = process_background(p);
        forget->state = CALL_LATE;
        call_forget(forget, f->ino);
    }
    *f = (struct file){0};
    world_call(w, world_chance(w, 300) ? world_below(w, 3 * NS_PER_MS) : 0, on_late, p->mount)->a =
        p->mount->kernel.last_unique;
}

/* On a default mount, a name that is created and closed without a lock request leaves a file. */
static bool leaves_file(const struct process *p, const struct file *f)
{
    return !p->mount->options.files && f->is_creator && !f->is_for_lock &&
           (f->ino & LEASE_INODE) == 0;
}

static void check_file_left(struct process *p, const struct file *f)
{
    if (p->state != WRITES || p->has_refused_change || process_may_be_moved(p, p->path))
        return;
    p->mount->counts.created++;
    /* close(2) does not report that the file could not be stored. */
    if (!process_name_was_taken(p, f) && !p->call.was_signaled &&
        !process_has_cause(p, &p->call, ETIMEDOUT) && !process_has_cause(p, &p->call, EBUSY) &&
        !process_has_cause(p, &p->call, ENOSPC))
        process_fail(p, "it has created and closed %s, but no file exists", world_path(p->path));
}

static void on_flushed(struct process *p, const struct answer *a)
{
    struct world *w = p->mount->site.world;
    process_expects(p, "close", a->error, NULL);
    if (a->error == 0 && leaves_file(p, p->at))
        check_file_left(p, p->at);
    release(p, p->at);
    bool is_last = p->files[0].fi.fh == 0 && p->files[1].fi.fh == 0;
    /* A restarted or resumed daemon cannot respond to the leader until it has reconnected. */
    bool is_connected = mount_now_ns(p->mount) > p->mount->awake_ns + RECONNECT_NS;
    if (!p->ofd && (is_last || !p->has_flocked) && is_connected)
        world_closed(w, p->mount, p->pid);
    if (world_chance(w, 500))
        world_hand_over(w, p->mount->site.number, p->path);
    if (p->is_closing)
        process_close_all(p);
}

static void flush(struct kernel_call *c, struct process *p, const struct file *f)
{
    struct fuse_file_info fi = f->fi;
    fi.lock_owner = process_files_name(p);
    if (leaves_file(p, f))
        p->mount->n_due_files++;
    call_flush(c, f->ino, &fi);
}

void process_close(struct process *p, struct file *f)
{
    process_unlocked(p, f);
    p->at = f;
    flush(process_call(p, "close", on_flushed), p, f);
}

void process_close_in_thread(struct process *p, struct file *f)
{
    world_trace(p->mount->site.world, "process %u.%u: close, by another thread",
                p->mount->site.number, p->slot);
    process_unlocked(p, f);
    p->asked[p->want.kind] = true; /* The main thread keeps waiting. */
    flush(process_background(p), p, f);
    release(p, f);
    if (f == &p->files[0]) {
        p->files[0] = p->files[1];
        p->files[1] = (struct file){0};
        p->want.file = &p->files[0];
    }
}

/* Forget everything but what lasts as long as the process. */
static void become_idle(struct process *p)
{
    process_put(p, &p->made);
    process_put(p, &p->source);
    process_put(p, &p->cwd);
    bool has_closed_lost_lock =
        p->state == LOCKS && !p->mount->options.is_unprotected && process_may_have_lost(p);
    *p = (struct process){.mount = p->mount,
                          .slot = p->slot,
                          .pid = p->pid,
                          .may_be_stopping = p->may_be_stopping || has_closed_lost_lock,
                          .shell = p->shell,
                          .timed_out_until_ns = p->timed_out_until_ns,
                          .last_wait_ms = p->last_wait_ms,
                          .killed = p->killed || p->must_exit,
                          .ends_shell = p->ends_shell,
                          .was_kept = p->was_kept || p->must_exit,
                          .has_orphaned_lease = p->has_orphaned_lease,
                          .has_orphans = p->has_orphans || p->has_used_thread};
}

void process_close_all(struct process *p)
{
    process_leave_lock_file(p);
    p->is_closing = true;
    p->has_lease = false;
    process_unlocked(p, NULL);
    if (p->thread.pending != NULL) { /* process_think() continues after the thread's call. */
        process_signal_call(p, &p->thread);
        return;
    }
    for (unsigned i = 0; i < FILES; i++) {
        if (p->files[i].fi.fh != 0) {
            process_close(p, &p->files[i]);
            return;
        }
    }
    become_idle(p);
}

/* Close the files, and then replace the process with another child of the same shell. */
static void process_exit(struct process *p)
{
    struct mount *m = p->mount;
    process_close_all(p);
    if (process_is_in_call(p))
        return; /* on_done() calls this function again. */
    world_trace(m->site.world, "process %u.%u ends", m->site.number, p->slot);
    site_readable(&m->site, kernel_pidfd(p->pid));
    if (p->was_kept)
        buf_add(&m->exited_keepers, &p->pid, sizeof p->pid);
    if (p->ends_shell) {
        site_readable(&m->site, kernel_pidfd(p->shell));
        p->shell = ++m->last_pid;
    }
    p->killed = p->ends_shell = p->was_kept = p->has_orphans = p->has_orphaned_lease = false;
    p->pid = ++m->last_pid;
}

/* ---- Signals ----------------------------------------------------------------------------- */

static void note_signal(const struct process *p, struct call_record *r)
{
    if (!r->was_signaled)
        r->signaled_ns = mount_now_ns(p->mount);
    r->was_signaled = true;
}

void process_signal_call(struct process *p, struct call_record *r)
{
    world_trace(p->mount->site.world, "process %u.%u: a signal for the %s thread",
                p->mount->site.number, p->slot, r == &p->call ? "main" : "second");
    p->mount->counts.interrupts++;
    note_signal(p, r);
    kernel_interrupt(r->pending);
}

static void be_killed(struct process *p)
{
    struct mount *m = p->mount;
    struct call_record *const threads[] = {&p->call, &p->thread};
    world_trace(m->site.world, "process %u.%u is killed", m->site.number, p->slot);
    m->counts.kills++;
    p->killed = true;
    if (!process_is_in_call(p)) {
        process_exit(p);
        return;
    }
    for (unsigned i = 0; i < 2; i++) {
        if (threads[i]->pending == NULL)
            continue;
        note_signal(p, threads[i]);
        kernel_kill(threads[i]->pending);
    }
}

/* Let signals and other threads disturb the main thread's call. */
static void disturb(struct process *p)
{
    struct mount *m = p->mount;
    struct file *other = &p->files[p->want.file == &p->files[0]];
    bool waits_alone = p->call.is_blocking && !p->call.was_signaled && p->thread.pending == NULL &&
                       p->call.pending->state != CALL_ANSWERED && !m->kernel.is_down;
    if (process_chance(p, 30))
        process_signal_call(p, &p->call);
    else if (process_chance(p, 15) && !world_is_healed(m->site.world))
        be_killed(p);
    else if (waits_alone && other->fi.fh != 0 && process_chance(p, 100))
        process_close_in_thread(p, other);
    else if (waits_alone && !p->wait.is_used && process_chance(p, 60))
        process_start_thread(p);
}

/* The cluster detects no deadlock in which one thread holds and another waits, so such waits must
 * end before the run does. */
static void disturb_threads(struct process *p, bool quiet)
{
    if (p->thread.pending != NULL && (quiet || process_chance(p, p->call.pending ? 50 : 300)))
        process_signal_call(p, &p->thread);
    if (p->call.pending != NULL && !quiet)
        disturb(p);
    else if (p->call.pending != NULL && p->call.is_blocking && p->has_used_thread)
        process_signal_call(p, &p->call);
}

/* ---- The next step ----------------------------------------------------------------------- */

static void on_stat(struct process *p, const struct answer *a)
{
    if (a->error == 0)
        process_forget(p, a->entry.ino);
}

static void on_path_chosen(struct process *p, const struct answer *a)
{
    uint64_t what = world_below(p->mount->site.world, 100);
    (void)a;
    if (world_has_waits(p->mount->site.world) && process_chance(p, 400))
        process_begin_wait(p);
    else if (what < 28)
        process_begin_lease(p);
    else if (what < 32 && world_is_lock_name(p->path))
        process_begin_mkdir(p);
    else if (what < 35 && world_is_lock_name(p->path) && !p->mount->options.persist)
        process_begin_symlink(p);
    else if (what < 35)
        process_begin_lease(p);
    else if (what < 40)
        process_begin_link(p);
    else if (what < 75)
        process_begin_locks(p);
    else if (what < 88)
        process_begin_file(p);
    else if (what < 95)
        process_change_name(p);
    else
        process_look_up(p, p->path, on_stat);
}

/* Prepare an idle process for its next path.  Return: false if it exits instead. */
static bool prepare(struct process *p)
{
    struct mount *m = p->mount;
    become_idle(p);
    if (p->killed) {
        process_exit(p);
        return false;
    }
    p->opened = mount_incidents(m);
    p->first_token = world_last_token(m->site.world);
    return true;
}

void process_begin_at(struct process *p, unsigned path)
{
    if (!prepare(p))
        return;
    p->path = p->to = path;
    if (process_chance(p, 500))
        process_begin_locks(p);
    else
        process_look_up(p, path, on_stat);
}

static void begin(struct process *p)
{
    if (!prepare(p))
        return;
    if (process_chance(p, 15))
        process_change_directory(p);
    else
        process_choose_path(p, on_path_chosen);
}

/* Without a daemon, a process can begin a call, which then waits. */
static void think_without_daemon(struct process *p)
{
    if (process_is_in_call(p))
        disturb_threads(p, false);
    else if (p->state == IDLE && !world_is_quiet(p->mount->site.world))
        begin(p);
    else if (p->state != IDLE && process_chance(p, 50))
        be_killed(p);
    else if (p->files[0].fi.fh != 0 && process_chance(p, 200))
        process_fsync(p);
    else if (p->state != IDLE && process_chance(p, 100))
        process_close_all(p);
}

void process_think(struct process *p)
{
    struct world *w = p->mount->site.world;
    bool quiet = world_is_quiet(w);
    if (!process_is_in_call(p) && p->killed) {
        process_exit(p);
        return;
    }
    if (!process_is_in_call(p) && p->is_closing) {
        process_close_all(p);
        return;
    }
    if (p->mount->kernel.is_down) {
        think_without_daemon(p);
        return;
    }
    check_returns(p, &p->call);
    check_returns(p, &p->thread);
    process_check_holds(p);
    if (process_is_in_call(p))
        disturb_threads(p, quiet);
    else if (!world_is_healed(w) && p->state != IDLE && world_chance(w, 15))
        be_killed(p);
    else if (p->state == LEASE)
        process_act_lease(p, quiet);
    else if (p->wait.is_used)
        process_act_wait(p, quiet);
    else if (p->state == LOCKS)
        process_act_locks(p, quiet);
    else if (p->state == WRITES)
        process_act_file(p, quiet);
    else if (quiet)
        become_idle(p);
    else
        begin(p);
}

bool process_is_idle(const struct process *p)
{
    return !process_is_in_call(p) && p->state == IDLE;
}

void process_cut_off(struct process *p)
{
    *p = (struct process){
        .mount = p->mount, .slot = p->slot, .shell = p->shell, .pid = ++p->mount->last_pid};
}

void process_init(struct process *p, struct mount *m, unsigned slot)
{
    *p = (struct process){.mount = m, .slot = slot, .shell = ++m->last_pid};
    p->pid = ++m->last_pid;
}
