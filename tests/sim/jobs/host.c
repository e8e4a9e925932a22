/* Starts and retires the jobs of one mount, and delivers the mount's signals to them. */
#include "tests/sim/jobs/job.h"

#include "raftstore/wire/level.h"
#include "tests/sim/mount/internal.h"

#include <signal.h>
#include <stdlib.h>

#define STEPS_OF_A_STOP 8u

static bool is_alive(void *arg, uint32_t pid)
{
    const struct mount *m = arg;
    return task_is_alive(task_find(&m->jobs->tasks, pid));
}

static uint32_t parent_of(void *arg, uint32_t pid)
{
    const struct mount *m = arg;
    const struct task *t = task_find(&m->jobs->tasks, pid);
    return t != NULL && t->parent != NULL ? t->parent->pid : 0;
}

static void on_signal(struct task *t, int number)
{
    struct mount *m = t->table->kernel->arg;
    struct world *w = m->site.world;
    struct sim_job *j = t->job;
    bool is_first = t->signaled_ns == 0;
    world_trace(w, "task %u.%u: signal %d", m->site.number, t->pid, number);
    sim_job_check_signal(t, number);
    if (j == NULL)
        return;
    m->counts.stopped_jobs += !j->was_signaled;
    m->counts.killed_members += number == SIGKILL && task_is_running(t);
    j->was_signaled = true;
    if (is_first)
        t->signaled_ns = world_now_ns(w);
    if (j->signaled_ns == 0 && t != j->helper)
        j->signaled_ns = world_now_ns(w);
    if (number == SIGKILL)
        task_exit(t, PROCESS_KILLED);
    else if (is_first && task_is_running(t))
        program_on_term(t);
    if (world_chance(w, 50))
        keeper_plan(m, STEPS_OF_A_STOP);
}

static void protect(struct options *o)
{
    o->protects_by_default = o->lost_only_renewed = true;
    o->grace_ms = 5000;
    o->session_ttl_ms = 45000;
    o->session_pace_ms = 10000;
    o->ttl_ms = o->keep ? PROTECTED_TTL_MS : 30000;
    o->kept_ttl_ms = o->keep ? 0 : PROTECTED_TTL_MS;
}

void sim_jobs_new(struct mount *m)
{
    struct world *w = m->site.world;
    m->jobs = xcalloc(1, sizeof *m->jobs);
    m->jobs->tasks = (struct task_table){
        .kernel = &m->kernel, .on_signal = on_signal, .on_exit = program_on_exit};
    m->jobs->supervisor = supervisor_new(m);
    m->kernel.tasks = &m->jobs->tasks;
    m->kernel.is_alive = is_alive;
    m->kernel.parent = parent_of;
    m->options.protects_by_default = false;
    m->options.grace_ms = world_lasting(w, 300, 1200);
    /* A call must often time out before its lease expires. */
    m->options.ttl_ms = world_lasting(w, 500, 1500);
    m->options.timeout_ms = world_lasting(w, 200, 1000);
    m->kernel.has_files = m->options.files = m->options.persist = false;
    m->options.keep = world_chance(w, 300);
    m->options.lost_only_renewed = world_chance(w, 600);
    /* Only the runs with stretched times are long enough for the real values. */
    if (world_lasting(w, 1, 1) > 1 && world_chance(w, 700))
        protect(&m->options);
}

static void retire(struct sim_job *j)
{
    for (unsigned i = 0; i < MOUNT_PROCESSES; i++) {
        if (j->mount->jobs->slots[i] == j)
            j->mount->jobs->slots[i] = NULL;
    }
    /* The bystanders keep running, so that a late signal to them is detected. */
    if (j->early_child->call != NULL || j->early_child->files[0].fi.fh != 0)
        task_exit(j->early_child, PROCESS_ENDED_WELL); /* No file may stay open. */
    j->manager->job = j->early_child->job = NULL;
    LIST_REMOVE(j, link);
    free(j);
}

void sim_jobs_abort(struct mount *m)
{
    struct sim_job *j, *next;
    task_table_abort(&m->jobs->tasks);
    supervisor_end_turns(m);
    LIST_FOREACH_SAFE(j, &m->jobs->all, link, next)
        retire(j);
}

void sim_jobs_free(struct mount *m)
{
    task_table_deinit(&m->jobs->tasks);
    supervisor_free(m->jobs->supervisor);
    free(m->jobs);
}

static bool is_over(const struct sim_job *j)
{
    for (unsigned i = 0; i < j->n_locks; i++) {
        if ((j->locks[i].token != 0 && j->locks[i].ended_ns == 0) || j->locks[i].stop_token != 0)
            return false;
    }
    return sim_job_has_exited(j);
}

/* Make the daemon late while it stops a job, or for its session's deadline.  Some holders then give up
 * their locks at about the time when it resumes. */
static void consider_late_daemon(struct mount *m)
{
    struct world *w = m->site.world;
    struct sim_job *j;
    if (m->site.is_dead)
        return;
    bool is_stopping = stopping_deadline_boot_ns(&m->daemon->fs.jobs.stopping) != STOP_NEVER;
    uint64_t ns = world_between(w, 10 * NS_PER_MS, 40 * NS_PER_MS);
    if (world_chance(w, 8))
        ns += daemon_session_remaining_ns(m);
    else if (!is_stopping || !world_chance(w, 150))
        return;
    if (!supervisor_make_daemon_late(m, ns))
        return;
    LIST_FOREACH(j, &m->jobs->all, link) {
        if (world_chance(w, 500))
            leave_after(j, ns - 10 * NS_PER_MS + world_below(w, 30 * NS_PER_MS));
    }
}

void sim_jobs_think(struct mount *m, unsigned slot)
{
    struct world *w = m->site.world;
    struct sim_job *j, *next;
    LIST_FOREACH_SAFE(j, &m->jobs->all, link, next) {
        sim_job_check_progress(j);
        if (is_over(j))
            retire(j);
    }
    j = m->jobs->slots[slot];
    if (j != NULL && !sim_job_has_exited(j)) {
        program_step(j);
    } else if (!world_is_quiet(w) && m->site.level >= LEVEL_FLOOR) {
        j = m->jobs->slots[slot] = xcalloc(1, sizeof *j);
        j->mount = m;
        LIST_INSERT_HEAD(&m->jobs->all, j, link);
        m->counts.jobs++;
        program_start(j);
    }
    consider_late_daemon(m);
}

const char *sim_jobs_pick_lock(struct world *w, uint64_t *ret_token)
{
    const struct mount *m = world_job_mount(w, (unsigned)world_below(w, JOB_MOUNTS));
    const struct sim_job *j = m->jobs->slots[world_below(w, MOUNT_PROCESSES)];
    const struct sim_lock *l = j != NULL ? &j->locks[world_below(w, TASK_FILES)] : NULL;
    if (l == NULL || l->token == 0 || l->ended_ns != 0)
        return NULL;
    *ret_token = l->token;
    return l->name;
}
