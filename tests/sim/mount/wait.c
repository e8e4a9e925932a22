/* Opens in wait directories (the option --waits).
 *
 * A successful open counts as an flock, so belief.c checks its exclusion.
 *
 * `--waits` implies `--mounts`, and processes also open `DIR/.wait=D/NAME`, sometimes with
 * `,shared` or `,limit=2`.  Signals, daemon crashes and partitions are aimed at the first round
 * trip and at the deadline.  `--gates` also applies.  The checks are:
 *
 * - `EAGAIN` never comes before the deadline, and leaves no lock.  Without faults, it comes within
 *   1 s of the deadline, even after signals.
 * - Every timed open ends, and every error has a cause.
 * - Reading returns a token that the cluster has granted to the process.
 * - After `release`, also in pieces, or `LOCK_UN`, the cluster has no lock and the descriptor
 *   confirms none.
 * - No lock, handle or pending open remains at the end of the run.
 *
 * The mode omits users other than root, `rate=`, `poll`, the eviction of nodes, and the processes
 * of `--jobs`. */
#include "tests/sim/mount/process.h"

#include "fs/host/config/wait_spec.h"
#include "tests/sim/cable.h"
#include "tests/sim/outage.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>

#define REPEAT_NS   (10 * NS_PER_MS) /* A call that is repeated this soon keeps its deadline. */
#define LATE_MS     1000u /* Without faults, the last attempt ends this soon after the deadline. */
#define CRASH_STEPS 20u

static void resolve(struct process *p);

/* ---- The result of the open ---------------------------------------------------------------- */

static bool has_waited(const struct process *p, uint64_t ms)
{
    return mount_now_ns(p->mount) - p->wait.began_ns >= ms * NS_PER_MS;
}

static bool had_fault(const struct process *p)
{
    const struct mount *m = p->mount;
    return outage_is_fault(p->call.outage_ms) || mount_incidents(m).n_busy != p->opened.n_busy;
}

/* Without a quorum, an open fails at its deadline, or after `timeout=` if it has not yet queued. */
static bool may_time_out(const struct process *p)
{
    const struct mount *m = p->mount;
    return (has_waited(p, p->wait.ms) || has_waited(p, m->options.timeout_ms - 1)) &&
           (had_fault(p) || outage_lacks_quorum(m->site.world));
}

static bool has_cause(const struct process *p, int error)
{
    if (error == EISDIR)
        return process_explains(p, &p->call, error);
    return (error == ETIMEDOUT && may_time_out(p)) || process_has_cause(p, &p->call, error);
}

static bool is_late(const struct process *p)
{
    const struct mount *m = p->mount;
    return !had_fault(p) && m->awake_ns < p->wait.began_ns &&
           mount_now_ns(m) > p->wait.queued_ns + (p->wait.ms + LATE_MS) * NS_PER_MS;
}

static void check_busy(struct process *p)
{
    p->mount->counts.wait_refusals++;
    if (!has_waited(p, p->wait.ms))
        process_fail(p, "an open in %s fails with EAGAIN before its deadline", p->wait.directory);
    if (is_late(p))
        process_fail(p, "an open in %s fails long after its deadline", p->wait.directory);
    if (!p->has_orphans && !process_may_have_lost(p) && process_has_new_hold(p))
        process_fail(p, "an open in %s fails with EAGAIN, but holds the lock", p->wait.directory);
}

static void on_failed(struct process *p, int error)
{
    if (!has_cause(p, error))
        process_fail(p, "an open in %s fails without a cause: %s", p->wait.directory,
                     strerror(error));
    if (error == EAGAIN) {
        check_busy(p);
    } else {
        p->has_orphans = true;
        p->orphaned_ns = mount_now_ns(p->mount);
    }
    process_put(p, &p->source);
    if (error == EINTR && !p->killed && process_chance(p, 700))
        resolve(p);
    else
        process_close_all(p);
}

static void on_opened(struct process *p, const struct answer *a)
{
    if (p->wait.began_ns == 0 || a->sent_ns > p->orphaned_ns + REPEAT_NS)
        p->wait.queued_ns = a->sent_ns;
    if (p->wait.began_ns == 0)
        p->wait.began_ns = a->sent_ns;
    if (a->error != 0) {
        on_failed(p, a->error);
        return;
    }
    p->files[0] = (struct file){.ino = p->source, .fi = a->fi, .path = p->path};
    p->files[0].fi.lock_owner = process_files_name(p); /* The kernel sends it with read(2). */
    if (!process_may_be_moved(p, p->path))
        p->files[0].since_index = p->wait.since_index + 1;
    p->source = 0;
    p->mount->counts.wait_grants++;
    process_take(p, &p->want);
    process_believes(p);
    process_check_holds(p);
}

/* ---- Faults -------------------------------------------------------------------------------- */

static void on_fault(struct call *c)
{
    struct process *p = c->arg;
    struct mount *m = p->mount;
    struct world *w = m->site.world;
    if (p->call.pending == NULL || p->n_call != c->a || m->asleep_ns > world_now_ns(w))
        return;
    site_enter(&m->site);
    if (!world_is_healed(w) && world_chance(w, 500))
        keeper_plan(m, CRASH_STEPS);
    if (!world_is_healed(w) && world_chance(w, 100))
        world_cut_off(w, m->site.number, false,
                      world_below(w, 2 * m->options.session_ttl_ms * NS_PER_MS));
    if (world_chance(w, 500))
        process_signal_call(p, &p->call);
}

/* Random faults rarely hit the first round trip or the deadline, where the state changes. */
static void plan_fault(struct process *p)
{
    struct world *w = p->mount->site.world;
    bool at_deadline = p->wait.ms != 0 && p->wait.ms != WAIT_FOREVER_MS && world_chance(w, 600);
    uint64_t delay_ns = at_deadline ? (p->wait.ms - 1) * NS_PER_MS : 0;
    world_call(w, delay_ns + world_below(w, 4 * NS_PER_MS), on_fault, p)->a = p->n_call;
}

/* ---- The path ------------------------------------------------------------------------------ */

/* Keep the node that a lookup has found.  Return: false if the system call ends. */
static bool take_node(struct process *p, const struct answer *a)
{
    process_put(p, &p->source);
    if (a->error == 0)
        p->source = a->entry.ino;
    else if ((a->error != EINTR && a->error != EIO) || !process_has_cause(p, &p->call, a->error))
        process_fail(p, "a lookup of %s fails: %s", p->wait.directory, strerror(a->error));
    if (a->error == 0 && !p->killed)
        return true;
    process_close_all(p);
    return false;
}

static void on_name(struct process *p, const struct answer *a)
{
    if (!take_node(p, a))
        return;
    /* The call declares no change, so effects.c reports a truncation. */
    struct fuse_file_info fi = process_new_file(p, O_RDWR | (process_chance(p, 300) ? O_TRUNC : 0));
    struct kernel_call *c = process_call(p, p->wait.directory, on_opened);
    c->check = process_check_grant;
    p->state = LOCKS;
    p->asked[BY_FLOCK] = p->has_flocked = true;
    p->call.is_blocking = p->wait.ms == WAIT_FOREVER_MS;
    /* A query can precede the wait, and a last attempt follows it. */
    p->call.extra_ms = p->call.is_blocking ? 0 : p->wait.ms + p->mount->options.timeout_ms;
    if (process_chance(p, 300))
        plan_fault(p);
    call_open(c, p->source, &fi);
}

static void on_directory(struct process *p, const struct answer *a)
{
    if (take_node(p, a))
        call_lookup(process_call(p, "look up in a wait directory:", on_name), p->source,
                    world_name(p->path));
}

static void resolve(struct process *p)
{
    p->call.continues |= p->wait.began_ns != 0; /* A repeated call continues the same wait. */
    call_lookup(process_call(p, "look up a wait directory for", on_directory),
                process_parent(p, p->path), p->wait.directory);
}

static uint64_t some_duration_ms(struct world *w)
{
    uint64_t what = world_below(w, 100);
    if (what < 15)
        return 0;
    if (what < 35)
        return WAIT_FOREVER_MS;
    /* A deadline within a round trip races the grant of a free lock. */
    return what < 60 ? world_between(w, 1, 8) : world_lasting(w, 8, 1500);
}

void process_begin_wait(struct process *p)
{
    struct world *w = p->mount->site.world;
    char duration[24] = "forever";
    uint64_t ms = some_duration_ms(w);
    /* The mount would take the same call for a repetition of the interrupted one. */
    while (p->has_orphans && ms == p->last_wait_ms)
        ms = some_duration_ms(w);
    p->last_wait_ms = ms;
    p->wait = (struct wait_call){.is_used = true, .ms = ms, .since_index = world_acked_index(w)};
    p->want = (struct want){.kind = BY_FLOCK,
                            .mode = world_chance(w, 300) ? SHARED : EXCLUSIVE,
                            .to = APP_PARTS - 1,
                            .file = &p->files[0]};
    p->wait.limit = p->want.mode == EXCLUSIVE && world_chance(w, 300) ? 2 : 0;
    if (ms != WAIT_FOREVER_MS)
        (void)snprintf(duration, sizeof duration, "%" PRIu64 "%s", ms, ms != 0 ? "ms" : "");
    (void)snprintf(p->wait.directory, sizeof p->wait.directory, ".wait=%.16s%s", duration,
                   p->want.mode == SHARED ? ",shared"
                   : p->wait.limit != 0   ? ",limit=2"
                                          : "");
    resolve(p);
}

/* ---- The descriptor ------------------------------------------------------------------------ */

/* Reading and writing `renew` report a loss as fsync(2) does. */
static void on_used(struct process *p, const struct answer *a)
{
    static const int expected[] = {ESTALE, 0};
    process_expects(p, "read or renew in a wait directory", a->error, expected);
    process_take_fsync_result(p, &p->files[0], a->error);
}

static bool was_granted(const struct process *p, uint64_t token)
{
    const struct world *w = p->mount->site.world;
    for (size_t i = timeline_now(w) + 1; i-- > 0;) {
        struct facts state = timeline_at(w, i);
        for (const struct fact *f = state.begin; f != state.end; f++) {
            if (f->type == FACT_LOCK && f->id == token)
                return f->mount == p->mount && f->pid == p->pid && token > p->first_token;
        }
    }
    return false;
}

static void on_read(struct process *p, const struct answer *a)
{
    char text[32] = "", *end;
    on_used(p, a);
    if (a->error != 0)
        return;
    if (a->data != NULL && a->size < sizeof text)
        memcpy(text, a->data, a->size);
    uint64_t token = strtoull(text, &end, 10);
    if (strcmp(end, "\n") != 0 || !was_granted(p, token))
        process_fail(p, "it reads %" PRIu64 ", which is not the token of its lock", token);
}

/* ---- The explicit release ------------------------------------------------------------------ */

static void write_release(struct process *p);

static void on_released(struct process *p, const struct answer *a)
{
    if (a->error != ESTALE)
        process_expects(p, "release in a wait directory", a->error, NULL);
    else if (!process_may_have_lost(p))
        process_fail(p, "a release reports a lost lock without a cause");
    if (a->error == 0 && p->files[0].is_stale)
        process_fail(p, "the release of a lost lock succeeds");
    if (a->error != 0) {
        p->has_orphans = true;
        p->orphaned_ns = mount_now_ns(p->mount);
    }
    if (p->flocked == UNLOCKED && strlen(p->wait.unwritten) <= 1 && a->error != EIO &&
        a->error != EINTR) {
        p->wait.is_released = true;
        if (!p->has_orphans && !process_may_have_lost(p) && process_has_new_hold(p))
            process_fail(p, "the cluster still has the lock after its release");
    }
    if (p->killed)
        return;
    if (a->error != 0 && a->error != ETIMEDOUT)
        process_close_all(p);
    else if (a->error == 0 && p->wait.unwritten[0] != '\0')
        write_release(p);
}

static struct kernel_call *release_call(struct process *p)
{
    struct world *w = p->mount->site.world;
    struct kernel_call *c = process_call(p, "release", on_released);
    if (strlen(p->wait.unwritten) <= 1) /* The command needs no newline. */
        p->flocked = UNLOCKED;
    if (process_chance(p, 300))
        world_call(w, world_below(w, 2 * NS_PER_MS), on_fault, p)->a = p->n_call;
    return c;
}

static void write_release(struct process *p)
{
    char piece[sizeof "release\n"] = "";
    size_t n = strlen(p->wait.unwritten);
    if (process_chance(p, 500))
        n = world_between(p->mount->site.world, 1, n);
    memcpy(piece, p->wait.unwritten, n);
    p->wait.unwritten += n;
    call_write(release_call(p), p->files[0].ino, piece, 0, &p->files[0].fi);
}

static void release(struct process *p)
{
    p->wait.unwritten = process_chance(p, 600) ? "release\n" : "";
    if (p->wait.unwritten[0] != '\0')
        write_release(p);
    else
        call_flock(release_call(p), p->files[0].ino, &p->files[0].fi, LOCK_UN);
}

void process_act_wait(struct process *p, bool quiet)
{
    const struct file *f = &p->files[0];
    uint64_t what = quiet ? 0 : world_below(p->mount->site.world, 100);
    if (what < 25)
        process_close_all(p);
    else if (what < 42)
        release(p);
    else if (what < 55)
        call_read(process_call(p, "read the token of", on_read), f->ino, 4096, 0, &f->fi);
    else if (what < 70)
        call_write(process_call(p, "renew", on_used), f->ino, "renew\n", 0, &f->fi);
    else if (what < 85 || p->wait.is_released)
        process_fsync(p);
    else
        process_change_name(p);
}
