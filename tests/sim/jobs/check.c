/* Checks the promises of mount.holdfast(8) for lost= and grace=. */
#include "tests/sim/jobs/job.h"

#include "tests/sim/outage.h"

#include <assert.h>
#include <signal.h>
#include <stdio.h>

#define REACTION_NS (50 * NS_PER_MS)   /* The time that a running daemon may take to signal. */
#define CLAIM_NS    (50 * NS_PER_MS)   /* As in fs/host/job/signals.c. */
#define HEARD_NS    (1000 * NS_PER_MS) /* The time that a connected mount may miss an event. */

static void fail(const struct sim_job *j, const struct task *t, const char *what, const char *name)
{
    assert(t != NULL);
    world_fail(sim_job_world(j), "task %u.%u %s%s", j->mount->site.number, t->pid, what, name);
}

/* Return a member that still runs, or NULL. */
static const struct task *running_member(const struct sim_job *j)
{
    if (task_is_running(j->holder) && j->holder_state == HOLDER_RELIES)
        return j->holder;
    if (j->is_child_astray)
        return NULL;
    return task_is_running(j->child) ? j->child : task_is_running(j->cleaner) ? j->cleaner : NULL;
}

/* Return true if the host has been running with a daemon for the last `ns`.  The supervisor signals only
 * for a late daemon, and can be delayed itself. */
static bool has_run_for(const struct mount *m, uint64_t ns)
{
    return !m->kernel.is_down && mount_now_ns(m) > m->awake_ns + ns;
}

/* Return true if the mount has had a working path to a quorum after this world time. */
static bool was_served_after(const struct mount *m, uint64_t ns)
{
    const struct world *w = m->site.world;
    return world_now_ns(w) > ns + outage_delay_ms(w, m->site.number) * NS_PER_MS;
}

/* ---- Signals ----------------------------------------------------------------------------- */

static bool may_be_lost(const struct sim_job *j, const struct sim_lock *l)
{
    const struct mount *m = j->mount;
    const struct world *w = m->site.world;
    if (l->token == 0)
        return false;
    if (m->options.lost_only_renewed && l->kind == JOB_LEASE && !l->is_renewed && !l->is_changed)
        return false;
    /* A lock file has the plain TTL until the mount has the result of its first renewal. */
    bool is_new =
        l->is_lock_file && mount_now_ns(m) < l->asked_ns + 2 * m->options.ttl_ms * NS_PER_MS;
    if (m->options.protects_by_default && sim_lock_is_covered(j, l) && !l->is_changed && !is_new)
        return l->is_taken || outage_may_expire(w, m->site.number, PROTECTED_TTL_MS);
    if (l->is_taken || l->is_in_doubt ||
        outage_may_expire(w, m->site.number, m->options.session_ttl_ms))
        return true;
    return sim_lock_is_lease(l) &&
           mount_now_ns(m) >= l->asked_ns + lease_span_ns(m->options.ttl_ms) &&
           (!l->is_renewed || outage_may_expire(w, m->site.number, m->options.ttl_ms));
}

/* An unconfirmed lock has no grace period.  With `lost_scope=renewed`, a lock on a lease is granted
 * before the cluster has added the period to the TTL. */
static bool may_lack_grace(const struct sim_job *j, const struct sim_lock *l)
{
    return l->is_in_doubt || (l->is_changed && !sim_lock_is_covered(j, l));
}

/* The mount may use the last eighth of the period to kill. */
static bool may_be_killed(const struct sim_job *j)
{
    uint64_t grace_ns = j->mount->options.grace_ms * NS_PER_MS;
    return may_lack_grace(j, &j->locks[0]) || may_lack_grace(j, &j->locks[1]) || !j->is_working ||
           !has_run_for(j->mount, grace_ns) ||
           (j->signaled_ns != 0 &&
            world_now_ns(sim_job_world(j)) >= j->signaled_ns + grace_ns * 3 / 4);
}

/* An unlock counts as soon as the mount has read it, even if an outage blocks it. */
static bool has_holder_left(const struct sim_job *j)
{
    bool is_unlock_read = j->unlocked_ns != 0 && has_run_for(j->mount, REACTION_NS) &&
                          world_now_ns(sim_job_world(j)) > j->unlocked_ns + REACTION_NS;
    return j->holder_state == HOLDER_HAS_LEFT || is_unlock_read;
}

void sim_job_check_signal(const struct task *t, int number)
{
    const struct sim_job *j = t->job;
    const struct site *s = t->table->kernel->site;
    if (j == NULL || t == j->manager || t == j->early_child)
        world_fail(s->world, "task %u.%u is signaled, but is a bystander", s->number, t->pid);
    else if (t == j->holder && task_is_running(t) && has_holder_left(j))
        fail(j, t, "is signaled after it has given up its locks", "");
    else if (!j->was_signaled && !may_be_lost(j, &j->locks[0]) && !may_be_lost(j, &j->locks[1]))
        fail(j, t, "is signaled, but its job has no cause to lose a lock", "");
    else if (number == SIGKILL && task_is_running(t) && !may_be_killed(j))
        fail(j, t, "is killed before the end of its grace period", "");
}

static void check_stop(const struct sim_job *j, const struct task *member)
{
    uint64_t age_ns = world_now_ns(sim_job_world(j)) - j->signaled_ns;
    uint64_t grace_ns = j->mount->options.grace_ms * NS_PER_MS;
    /* A new daemon first leaves a signal to the process that began it, which may have died. */
    bool is_due = age_ns > REACTION_NS && has_run_for(j->mount, CLAIM_NS + REACTION_NS);
    if (is_due && member != j->cleaner && member->signaled_ns == 0)
        fail(j, member, "is not signaled with the rest of its job", "");
    if (age_ns > grace_ns + REACTION_NS)
        fail(j, member, "still runs after its grace period", "");
}

/* A lease may be left to expire, and cluster time pauses without a leader.  mount_check_end()
 * therefore checks the leases. */
static void check_freed(const struct sim_job *j, const struct sim_lock *l)
{
    const struct options *o = &j->mount->options;
    uint64_t limit_ns = (o->grace_ms + o->session_ttl_ms) * NS_PER_MS + HEARD_NS;
    if (!sim_lock_is_lease(l) && l->token != 0 && l->ended_ns == 0 &&
        was_served_after(j->mount, j->exited_ns + limit_ns))
        fail(j, j->holder, "has exited with its job, but the cluster keeps ", l->name);
}

/* The mount must confirm a break for which it has stopped the job. */
static void check_confirmed(const struct sim_job *j, const struct sim_lock *l)
{
    bool was_stopped = l->is_held && sim_lock_is_covered(j, l) && j->signaled_ns >= l->ended_ns;
    /* If an outage hides the break, the job can exit before the mount has searched for it.  No process
     * then holds a lease, and any other lock awaits unknown members for the grace period. */
    bool was_hidden = j->signaled_ns > l->ended_ns + REACTION_NS;
    uint64_t grace_ns = j->mount->options.grace_ms * NS_PER_MS;
    uint64_t due_ns = j->exited_ns + (was_hidden ? grace_ns : 0);
    /* The same applies if the job exits before the search for a lock that expires with the session. */
    if (j->mount->session_lost_ns > j->signaled_ns && j->mount->session_lost_ns <= j->exited_ns &&
        j->exited_ns < j->mount->session_lost_ns + REACTION_NS)
        due_ns = j->exited_ns + grace_ns;
    /* A daemon that has restarted since the break may find no process for a lease either. */
    was_stopped &=
        !sim_lock_is_lease(l) ||
        (!was_hidden && has_run_for(j->mount, world_now_ns(sim_job_world(j)) - l->ended_ns));
    if (l->stop_token != 0 && was_stopped && !l->is_changed && has_run_for(j->mount, HEARD_NS) &&
        was_served_after(j->mount, due_ns + HEARD_NS))
        fail(j, j->holder, "has exited with its job, but its mount does not confirm ", l->name);
}

void sim_job_check_progress(const struct sim_job *j)
{
    const struct task *member = running_member(j);
    if (!has_run_for(j->mount, REACTION_NS))
        return;
    if (j->retaken_ns != 0 && member == j->holder && j->locks[1].ended_ns == 0 &&
        was_served_after(j->mount, j->retaken_ns + HEARD_NS))
        fail(j, member, "waits for its own closed lock ", j->locks[1].name);
    if (member != NULL && j->signaled_ns != 0)
        check_stop(j, member);
    for (const struct sim_lock *l = j->locks; l < j->locks + j->n_locks; l++) {
        if (member != NULL && j->signaled_ns == 0 && l->is_held && sim_lock_is_covered(j, l) &&
            l->ended_ns != 0 && was_served_after(j->mount, l->ended_ns + HEARD_NS))
            fail(j, member, "is not signaled after the loss of ", l->name);
        if (sim_job_has_exited(j)) {
            check_freed(j, l);
            check_confirmed(j, l);
        }
    }
}

void sim_jobs_check_end(struct mount *m)
{
    const struct sim_job *j;
    LIST_FOREACH(j, &m->jobs->all, link) {
        if (!sim_job_has_exited(j))
            fail(j, j->holder, "or its job has not exited at the end of the run", "");
    }
}

/* ---- The cluster's log ------------------------------------------------------------------- */

static void set_name(struct sim_lock *l, struct bytes path)
{
    (void)snprintf(l->name, sizeof l->name, "%.*s", (int)path.size, (const char *)path.data);
}

/* The lock has become available.  The check does not depend on whether a client awaits it. */
static void check_no_member(const struct sim_job *j, const struct sim_lock *l, const char *what)
{
    const struct task *member = running_member(j);
    if (member != NULL && l->is_held && sim_lock_is_covered(j, l) && !l->is_forced)
        fail(j, member, what, l->name);
}

static bool
is_own_grant(const struct sim_job *j, const struct sim_lock *l, const struct lock_effect *e)
{
    /* A waiter follows a renamed lock, and has no other one. */
    return e->type == LOCK_EFFECT_GRANTED && e->pid == l->pid &&
           (j->n_locks == 1 || bytes_equal(e->path, bytes_str(l->name))) &&
           world_mount_of(sim_job_world(j), e->owner) == j->mount;
}

static void on_stop_hold(const struct sim_job *j, struct sim_lock *l, const struct lock_effect *e)
{
    const struct world *w = sim_job_world(j);
    if (e->type == LOCK_EFFECT_GRANTED && l->is_taken && l->ended_ns == world_now_ns(w) &&
        e->pid == l->pid && bytes_equal(e->path, bytes_str(l->name)))
        l->stop_token = e->token;
    if (e->type != LOCK_EFFECT_ENDED || e->token != l->stop_token)
        return;
    l->stop_token = 0;
    if (e->code == LOCK_RELEASED)
        check_no_member(j, l, "still runs when its mount confirms the break of ");
    else if (has_run_for(j->mount, REACTION_NS))
        check_no_member(j, l, "still runs when the stop hold expires for ");
}

static void
on_effect(const struct sim_job *j, struct sim_lock *l, const struct lock_effect *e, bool is_own)
{
    if (bytes_has_prefix(e->owner, LOCK_STOP_PREFIX)) {
        on_stop_hold(j, l, e);
        return;
    }
    bool is_available = e->type == LOCK_EFFECT_DELAY_OVER ||
                        (e->type == LOCK_EFFECT_GRANTED && e->token != l->token);
    if (is_available && bytes_equal(e->path, bytes_str(l->name)) &&
        has_run_for(j->mount, REACTION_NS))
        check_no_member(j, l, "still runs at the next grant of ");
    if (l->token == 0 || e->token != l->token)
        return;
    if (e->type == LOCK_EFFECT_RENAMED)
        set_name(l, e->path2);
    if (e->type != LOCK_EFFECT_ENDED)
        return;
    l->ended_ns = world_now_ns(sim_job_world(j));
    l->is_taken = e->code == LOCK_BROKEN || (e->code == LOCK_RELEASED && !is_own);
    /* Only its token identifies the holder of a lease without `keep`. */
    l->is_forced |= e->code == LOCK_RELEASED && !is_own && sim_lock_is_lease(l);
    if (e->code == LOCK_RELEASED)
        check_no_member(j, l, "still runs when its mount releases ");
}

static void on_effects(const struct sim_job *j,
                       struct sim_lock *l,
                       const struct lock_effects *effects,
                       bool is_own)
{
    /* Grants come first, because one command ends a lease and grants the lock that replaces it. */
    for (size_t i = 0; i < effects->n; i++) {
        if (is_own_grant(j, l, &effects->list[i])) {
            l->token = effects->list[i].token;
            l->ended_ns = 0;
            if (!l->is_held) /* The job never saw the grant that was broken. */
                l->stop_token = 0;
            set_name(l, effects->list[i].path);
        }
    }
    for (size_t i = 0; i < effects->n; i++)
        on_effect(j, l, &effects->list[i], is_own);
}

void sim_jobs_on_command(struct mount *m,
                         uint32_t level,
                         const struct lock_command *c,
                         const struct lock_effects *effects,
                         bool is_own)
{
    bool is_forced = !is_own && (c->op == LOCK_OP_BREAK || c->op == LOCK_OP_RELEASE) &&
                     (level < LOCK_LEVEL_STOPS || (c->flags & LOCK_F_NOW) != 0);
    struct sim_job *j;
    LIST_FOREACH(j, &m->jobs->all, link) {
        for (unsigned i = 0; i < j->n_locks; i++) {
            j->locks[i].is_forced |= is_forced && c->token == j->locks[i].token;
            on_effects(j, &j->locks[i], effects, is_own);
        }
    }
}
