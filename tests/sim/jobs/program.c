/* What the processes of a simulated job do.  Once a job has its locks, it ignores all errors, so only
 * the mount's signals stop it after a loss. */
#include "tests/sim/jobs/job.h"

#include "tests/sim/cable.h"

#include <errno.h>
#include <stdio.h>
#include <sys/file.h>

/* A process that exits with status 0 this soon after it has acquired a lease is a helper. */
#define HELPER_NS (2000 * NS_PER_MS)
#define MARGIN_NS (100 * NS_PER_MS)

static void acquire(struct sim_job *j, unsigned fd);

static bool chance(const struct sim_job *j, unsigned permille)
{
    return world_chance(sim_job_world(j), permille);
}

static struct sim_lock *lock_of(const struct task *t)
{
    return &t->job->locks[t->fd];
}

static void new_name(const struct sim_job *j, char name[CALL_NAME_BYTES])
{
    (void)snprintf(name, CALL_NAME_BYTES, "m%u-%u", j->mount->site.number,
                   j->mount->jobs->n_names++);
}

static void ignore_result(struct task *t, const struct answer *a)
{
    (void)a;
    task_forget(t);
}

static void write_command(struct task *t, const char *text, task_step then)
{
    const struct task_file *f = &t->files[t->fd];
    call_write(task_call(t, text, then), f->ino, text, 0, &f->fi);
}

/* ---- Exits and signals ------------------------------------------------------------------- */

/* Let the holder or the helper exit.  Unless the job is being stopped, the holder thereby gives up
 * its locks, except for an flock lock whose descriptor the child has. */
static void quit(struct task *t, enum process_end end)
{
    struct sim_job *j = t->job;
    task_exit(t, end);
    if (t == j->holder && j->signaled_ns == 0)
        leave_to_child(j);
}

static void on_cleaned_up(struct call *c)
{
    struct task *t = c->arg;
    const struct mount *m = t->table->kernel->arg;
    uint64_t now_ns = world_now_ns(m->site.world);
    if (m->asleep_ns > now_ns)
        world_call(m->site.world, m->asleep_ns - now_ns, on_cleaned_up, t);
    else
        task_exit(t, PROCESS_ENDED_WELL);
}

static void on_term_handled(struct call *c)
{
    struct task *t = c->arg;
    struct mount *m = t->table->kernel->arg;
    bool is_host_stopped = m->asleep_ns > world_now_ns(m->site.world) && !supervisor_is_acting(m);
    if (!task_is_running(t) || is_host_stopped)
        return;
    site_enter(&m->site);
    if (chance(t->job, 600))
        leave_and_retake(t->job);
    leave_begin(t->job);
}

/* A process gives up its locks, dies, cleans up for a part of the grace period, or runs until SIGKILL. */
void program_on_term(struct task *t)
{
    struct sim_job *j = t->job;
    struct world *w = sim_job_world(j);
    if (t == j->holder && chance(j, 400))
        world_call(w, 1 + world_below(w, 20 * NS_PER_MS), on_term_handled, t);
    else if (t == j->helper || chance(j, t == j->holder ? 600 : 100))
        task_exit(t, PROCESS_KILLED);
    else if (chance(j, 600))
        world_call(w, world_below(w, j->mount->options.grace_ms * NS_PER_MS), on_cleaned_up, t);
    else if (t == j->child)
        j->cleaner = task_fork(t->table, t, chance(j, 500));
}

/* ---- Acquiring --------------------------------------------------------------------------- */

static void on_bystander_looked_up(struct task *t, const struct answer *a)
{
    if (a->error == 0)
        task_open(t, NULL, O_RDWR, ignore_result);
}

static void acquire_next(struct task *holder, const struct answer *a)
{
    struct sim_job *j = holder->job;
    (void)a;
    if (j->signaled_ns != 0)
        return;
    if (holder->fd + 1 < j->n_locks) {
        acquire(j, holder->fd + 1);
        return;
    }
    j->is_working = true;
    j->child = task_fork(holder->table, holder, chance(j, 500));
    if (!sim_lock_is_lease(&j->locks[0]) && chance(j, 400))
        task_look_up(j->early_child, j->locks[0].name, on_bystander_looked_up);
}

static void note_held(struct task *holder)
{
    struct sim_job *j = holder->job;
    lock_of(holder)->is_held = j->signaled_ns == 0;
    j->acquired_ns = world_now_ns(sim_job_world(j));
    j->mount->counts.done_after_heal += world_is_healed(sim_job_world(j));
}

void program_on_exit(struct task *t)
{
    struct sim_job *j = t->job;
    if (j == NULL)
        return;
    j->exited_ns = world_now_ns(sim_job_world(j));
    if (t != j->helper || !task_is_running(j->holder))
        return;
    const struct sim_lock *l = lock_of(j->holder);
    bool is_late =
        sim_lock_is_lease(l) && mount_now_ns(j->mount) + MARGIN_NS > l->asked_ns + HELPER_NS;
    if (t->end != PROCESS_ENDED_WELL || t->signaled_ns != 0 || is_late) {
        quit(j->holder, PROCESS_FAILED);
        return;
    }
    note_held(j->holder);
    acquire_next(j->holder, NULL);
}

static void on_kept(struct task *t, const struct answer *a)
{
    lock_of(t)->is_renewed |= a->error == 0;
    if (chance(t->job, 300))
        task_close(t, acquire_next);
    else
        acquire_next(t, NULL);
}

static void on_acquired(struct task *t, const struct answer *a)
{
    if (a->error != 0 || t == t->job->helper) {
        quit(t, a->error != 0 ? PROCESS_FAILED : PROCESS_ENDED_WELL);
        return;
    }
    note_held(t);
    if (lock_of(t)->kind == JOB_KEPT_LEASE)
        write_command(t, "keep", on_kept);
    else
        acquire_next(t, NULL);
}

/* Return the process that requests the holder's next lock. */
static struct task *choose_acquirer(struct task *holder)
{
    struct task *t = holder;
    if (lock_of(holder)->has_helper)
        t = holder->job->helper = task_fork(holder->table, holder, true);
    lock_of(holder)->pid = t->pid;
    return t;
}

static void on_opened(struct task *holder, const struct answer *a)
{
    if (a->error != 0 || holder->signaled_ns != 0) {
        quit(holder, PROCESS_FAILED);
        return;
    }
    struct task *t = choose_acquirer(holder);
    const struct task_file *f = &t->files[t->fd];
    struct fuse_file_info owned = task_owned_file(t);
    struct flock whole = {.l_type = F_WRLCK, .l_pid = (pid_t)t->pid};
    if (lock_of(t)->kind == JOB_FLOCK)
        call_flock(task_call(t, "flock", on_acquired), f->ino, &f->fi, LOCK_EX);
    else
        call_setlk(task_call(t, "fcntl", on_acquired), f->ino, &owned, &whole, true);
}

static void on_looked_up(struct task *t, const struct answer *a)
{
    struct sim_lock *l = lock_of(t);
    l->asked_ns = mount_now_ns(t->job->mount);
    if (a->error == ENOENT && sim_lock_is_lease(l))
        task_open(t, l->name, O_RDWR | O_EXCL, on_acquired);
    else if (a->error == ENOENT || (a->error == 0 && !sim_lock_is_lease(l)))
        task_open(t, l->name, O_RDWR, on_opened);
    else
        quit(t, PROCESS_FAILED);
}

static void acquire(struct sim_job *j, unsigned fd)
{
    const struct sim_lock *l = &j->locks[fd];
    j->holder->fd = fd;
    world_trace(sim_job_world(j), "task %u.%u: wants %s, kind %d", j->mount->site.number,
                j->holder->pid, l->name, (int)l->kind);
    task_look_up(sim_lock_is_lease(l) ? choose_acquirer(j->holder) : j->holder, l->name,
                 on_looked_up);
}

void program_start(struct sim_job *j)
{
    struct world *w = sim_job_world(j);
    struct task_table *tasks = &j->mount->jobs->tasks;
    uint64_t token;
    const char *awaited = chance(j, 400) ? sim_jobs_pick_lock(w, &token) : NULL;
    j->n_locks = awaited != NULL ? 1 : TASK_FILES;
    for (struct sim_lock *l = j->locks; l < j->locks + j->n_locks; l++) {
        l->kind = (enum job_lock_kind)world_below(w, awaited != NULL ? JOB_LEASE : JOB_LOCK_KINDS);
        l->has_helper = (l->kind == JOB_FLOCK || l->kind == JOB_LEASE) && chance(j, 300);
        l->is_renewed = j->mount->options.keep;
        if (awaited != NULL)
            (void)snprintf(l->name, sizeof l->name, "%s", awaited);
        else
            new_name(j, l->name);
    }
    j->manager = task_fork(tasks, NULL, false);
    j->manager->job = j;
    j->holder = task_fork(tasks, j->manager, false);
    /* With `autorenew`, a manager in the holder's session would inherit its leases. */
    if (j->mount->options.keep || chance(j, 300))
        j->holder->ids = (struct process_job){j->holder->pid, j->holder->pid};
    j->early_child = task_fork(tasks, j->holder, false);
    acquire(j, 0);
}

/* ---- Working ----------------------------------------------------------------------------- */

static void on_renewed(struct task *t, const struct answer *a)
{
    if (a->error == 0)
        lock_of(t)->asked_ns = a->sent_ns;
}

static void on_changed(struct task *t, const struct answer *a)
{
    lock_of(t)->is_in_doubt = a->error != 0;
    task_forget(t);
}

/* Begin a call that can end the lease, and often withhold the response until the call times out. */
static struct kernel_call *begin_change(struct task *t, const char *what)
{
    const struct mount *m = t->job->mount;
    struct world *w = m->site.world;
    lock_of(t)->is_changed = lock_of(t)->is_in_doubt = true;
    if (!world_is_healed(w) && world_chance(w, 300))
        world_cut_off(w, m->site.number, false, (m->options.timeout_ms + 20) * NS_PER_MS);
    return task_call(t, what, on_changed);
}

static void on_target_looked_up(struct task *t, const struct answer *a)
{
    const struct sim_lock *l = lock_of(t);
    if (a->error == ENOENT)
        call_rename(begin_change(t, "rename"), FUSE_ROOT_ID, l->name, FUSE_ROOT_ID, l->new_name);
    else
        task_forget(t);
}

static bool has_found_own_lease(const struct task *t, const struct answer *a)
{
    return a->error == 0 && a->entry.ino == (LEASE_INODE | lock_of(t)->token);
}

static void on_source_looked_up(struct task *t, const struct answer *a)
{
    new_name(t->job, lock_of(t)->new_name);
    if (has_found_own_lease(t, a))
        task_look_up(t, lock_of(t)->new_name, on_target_looked_up);
    else
        task_forget(t);
}

static void on_looked_up_to_release(struct task *t, const struct answer *a)
{
    if (!has_found_own_lease(t, a)) {
        task_forget(t);
        return;
    }
    lock_of(t)->is_held = false;
    call_unlink(task_call(t, "unlink", ignore_result), FUSE_ROOT_ID, lock_of(t)->name);
}

static void use_lease(struct task *t)
{
    const struct sim_lock *l = lock_of(t);
    const struct task_file *f = &t->files[t->fd];
    if (chance(t->job, 40))
        task_look_up(t, l->name, on_source_looked_up);
    else if (chance(t->job, 30))
        task_look_up(t, l->name, on_looked_up_to_release);
    else if (f->fi.fh != 0 && chance(t->job, 80))
        call_flock(begin_change(t, "flock the lease"), f->ino, &f->fi, LOCK_EX | LOCK_NB);
    else if (f->fi.fh != 0 && chance(t->job, 100))
        write_command(t, "renew", on_renewed);
}

/* The holder leaves its leases behind, and must not pass for a helper of its manager.  A daemon knows
 * that an exit is late only if it has run between the end of HELPER_NS and that exit. */
static void finish(struct sim_job *j)
{
    bool is_young = j->watched_ns < j->acquired_ns + HELPER_NS + MARGIN_NS;
    task_exit(j->child, PROCESS_ENDED_WELL);
    if (task_is_running(j->holder))
        quit(j->holder, is_young ? PROCESS_FAILED : PROCESS_ENDED_WELL);
}

void program_think(struct sim_job *j)
{
    struct world *w = sim_job_world(j);
    struct task *t = j->holder;
    if (!j->mount->kernel.is_down && mount_now_ns(j->mount) > j->mount->awake_ns + MARGIN_NS)
        j->watched_ns = world_now_ns(w);
    if (j->is_child_astray) { /* Neither process is a member, so the mount need not kill it. */
        task_exit(j->child, PROCESS_ENDED_WELL);
        task_exit(j->cleaner, PROCESS_ENDED_WELL);
    }
    if (j->holder_state == HOLDER_HAS_LEFT && (world_is_quiet(w) || chance(j, 40)))
        task_exit(t, PROCESS_FAILED);
    if (j->signaled_ns == 0 && chance(j, 40))
        leave_begin(j);
    if (!j->is_working || j->signaled_ns != 0 || t->call != NULL)
        return;
    if (world_is_quiet(w) || chance(j, j->n_locks == 1 ? 200 : 25)) {
        finish(j);
    } else if (task_is_running(t) && chance(j, 15)) {
        quit(t, PROCESS_KILLED);
    } else if (task_is_running(t)) {
        t->fd = (unsigned)world_below(w, j->n_locks);
        if (sim_lock_is_lease(lock_of(t)) && lock_of(t)->is_held && !lock_of(t)->is_changed)
            use_lease(t);
    }
}
