/* The program that a simulated job runs with the option --jobs.  job.h shows the job's processes.
 *
 * A job resembles a shell script that takes locks on a mount and then starts a command:
 *
 *  1. program_start() forks the holder, and chooses its locks: flock, fcntl or a lease.
 *  2. The holder acquires them in turn, itself or through a helper process, and forks the child.
 *  3. Each program_step() takes a random action, such as renewing a lease, until the job exits.
 *
 * If the job loses a lock, the mount must stop it with signals, and check.c verifies that it does.
 * A job that has its locks therefore never stops because a call fails.  program_on_term() chooses
 * how a process reacts to SIGTERM.
 *
 * System calls are asynchronous here.  Each takes a callback, named on_...(), that continues the
 * process with the result.  As in the kernel, a call by name starts with a lookup, whose inode
 * reference task_forget() drops if no call uses it. */
#include "tests/sim/jobs/job.h"

#include "tests/sim/cable.h"

#include <errno.h>
#include <stdio.h>
#include <sys/file.h>

/* If a process exits with status 0 this soon after it has acquired a lease, the mount treats it as
 * a helper, and passes the lease to its parent (mount.holdfast(8), JOBS). */
#define HELPER_EXIT_NS (2000 * NS_PER_MS)
/* A margin around that limit and after a pause, so that the mount's decision is predictable. */
#define MARGIN_NS (100 * NS_PER_MS)

static void acquire(struct sim_job *j, unsigned fd);

/* Return true with a probability of `permille` in 1000. */
static bool chance(const struct sim_job *j, unsigned permille)
{
    return world_chance(sim_job_world(j), permille);
}

/* Return the lock that the process's current call concerns. */
static struct sim_lock *current_lock(const struct task *t)
{
    return &t->job->locks[t->fd];
}

static void
make_unique_name(const struct sim_job *j, const struct sim_lock *l, char name[CALL_NAME_BYTES])
{
    (void)snprintf(name, CALL_NAME_BYTES, "m%u-%u%s", j->mount->site.number,
                   j->mount->jobs->n_names++, l->is_lock_file ? ".lck" : "");
}

static void ignore_result(struct task *t, const struct answer *a)
{
    (void)a;
    task_forget(t);
}

/* Write a command, such as "renew", to the descriptor of the current lease. */
static void write_command(struct task *t, const char *text, task_step then)
{
    const struct task_file *f = &t->files[t->fd];
    call_write(task_call(t, text, then), f->ino, text, 0, &f->fi);
}

/* ---- Exits and signals ------------------------------------------------------------------- */

/* Let the holder or the helper exit.  Unless the job is being stopped, the holder thereby gives up
 * its locks, except for an flock lock whose descriptor the child has. */
static void exit_acquirer(struct task *t, enum process_end end)
{
    struct sim_job *j = t->job;
    task_exit(t, end);
    if (t == j->holder && j->signaled_ns == 0)
        leave_to_child(j);
}

/* Exit at the end of a cleanup.  If the host is paused, the exit waits until it resumes. */
static void on_cleanup_done(struct call *c)
{
    struct task *t = c->arg;
    const struct mount *m = t->table->kernel->arg;
    uint64_t now_ns = world_now_ns(m->site.world);
    if (m->asleep_ns > now_ns)
        world_call(m->site.world, m->asleep_ns - now_ns, on_cleanup_done, t);
    else
        task_exit(t, PROCESS_ENDED_WELL);
}

/* Run the holder's SIGTERM handler, which gives up the locks or requests one of them again. */
static void on_term_handler_due(struct call *c)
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

/* Choose a reaction to SIGTERM.  In the order of the branches, the process runs a handler, dies,
 * cleans up for a part of the grace period, or forks a cleaner.  Otherwise it ignores the signal
 * and runs until SIGKILL. */
void program_on_term(struct task *t)
{
    struct sim_job *j = t->job;
    struct world *w = sim_job_world(j);
    if (t == j->holder && chance(j, 400))
        world_call(w, 1 + world_below(w, 20 * NS_PER_MS), on_term_handler_due, t);
    else if (t == j->helper || chance(j, t == j->holder ? 600 : 100))
        task_exit(t, PROCESS_KILLED);
    else if (chance(j, 600))
        world_call(w, world_below(w, j->mount->options.grace_ms * NS_PER_MS), on_cleanup_done, t);
    else if (t == j->child)
        j->cleaner = task_fork(t->table, t, chance(j, 500));
}

/* ---- Acquiring --------------------------------------------------------------------------- */

/* The early child opens the locked file itself.  That must not make it a member of the job. */
static void on_early_child_looked_up(struct task *t, const struct answer *a)
{
    if (a->error == 0)
        task_open(t, NULL, O_RDWR, ignore_result);
}

/* Request the next lock.  After the last one, start the child that does the job's work. */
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
        task_look_up(j->early_child, j->locks[0].name, on_early_child_looked_up);
}

/* Record the grant of the current lock.  After a signal, the holder does not rely on the lock. */
static void record_grant(struct task *holder)
{
    struct sim_job *j = holder->job;
    current_lock(holder)->is_held = j->signaled_ns == 0;
    j->acquired_ns = world_now_ns(sim_job_world(j));
    j->mount->counts.done_after_heal += world_is_healed(sim_job_world(j));
}

/* The holder waits for its helper as a shell does.  It continues only if the helper has succeeded,
 * and has exited early enough for a lease to pass to the holder. */
void program_on_exit(struct task *t)
{
    struct sim_job *j = t->job;
    if (j == NULL)
        return;
    j->exited_ns = world_now_ns(sim_job_world(j));
    if (t != j->helper || !task_is_running(j->holder))
        return;
    const struct sim_lock *l = current_lock(j->holder);
    bool is_late =
        sim_lock_is_lease(l) && mount_now_ns(j->mount) + MARGIN_NS > l->asked_ns + HELPER_EXIT_NS;
    if (t->end != PROCESS_ENDED_WELL || t->signaled_ns != 0 || is_late) {
        exit_acquirer(j->holder, PROCESS_FAILED);
        return;
    }
    record_grant(j->holder);
    acquire_next(j->holder, NULL);
}

/* The command "keep" makes the mount renew the lease, even after its descriptor is closed. */
static void on_keep_written(struct task *t, const struct answer *a)
{
    current_lock(t)->is_renewed |= a->error == 0;
    current_lock(t)->is_pinned |= a->error == 0;
    if (chance(t->job, 300))
        task_close(t, acquire_next);
    else
        acquire_next(t, NULL);
}

/* Handle the result of a lock request.  A helper reports it through its exit status. */
static void on_acquired(struct task *t, const struct answer *a)
{
    if (a->error != 0 || t == t->job->helper) {
        exit_acquirer(t, a->error != 0 ? PROCESS_FAILED : PROCESS_ENDED_WELL);
        return;
    }
    record_grant(t);
    if (current_lock(t)->kind == JOB_KEPT_LEASE)
        write_command(t, "keep", on_keep_written);
    else
        acquire_next(t, NULL);
}

/* Return the process that requests the holder's next lock. */
static struct task *choose_acquirer(struct task *holder)
{
    struct task *t = holder;
    if (current_lock(holder)->has_helper)
        t = holder->job->helper = task_fork(holder->table, holder, true);
    current_lock(holder)->pid = t->pid;
    return t;
}

/* Request an flock or fcntl lock on the open file, and wait for it. */
static void on_opened(struct task *holder, const struct answer *a)
{
    if (a->error != 0 || holder->signaled_ns != 0) {
        exit_acquirer(holder, PROCESS_FAILED);
        return;
    }
    struct task *t = choose_acquirer(holder);
    const struct task_file *f = &t->files[t->fd];
    struct fuse_file_info owned = task_owned_file(t);
    struct flock whole = {.l_type = F_WRLCK, .l_pid = (pid_t)t->pid};
    if (current_lock(t)->kind == JOB_FLOCK)
        call_flock(task_call(t, "flock", on_acquired), f->ino, &f->fi, LOCK_EX);
    else
        call_setlk(task_call(t, "fcntl", on_acquired), f->ino, &owned, &whole, true);
}

/* Create a lease with O_EXCL, or open the file for a lock of another kind. */
static void on_lock_looked_up(struct task *t, const struct answer *a)
{
    struct sim_lock *l = current_lock(t);
    l->asked_ns = mount_now_ns(t->job->mount);
    if (a->error == ENOENT && sim_lock_is_lease(l))
        task_open(t, l->name, O_RDWR | O_EXCL, on_acquired);
    else if (a->error == ENOENT || (a->error == 0 && !sim_lock_is_lease(l)))
        task_open(t, l->name, O_RDWR, on_opened);
    else
        exit_acquirer(t, PROCESS_FAILED);
}

/* Begin to acquire the lock with the index `fd`, which is also the index of its descriptor. */
static void acquire(struct sim_job *j, unsigned fd)
{
    const struct sim_lock *l = &j->locks[fd];
    j->holder->fd = fd;
    world_trace(sim_job_world(j), "task %u.%u: wants %s, kind %d", j->mount->site.number,
                j->holder->pid, l->name, (int)l->kind);
    task_look_up(sim_lock_is_lease(l) ? choose_acquirer(j->holder) : j->holder, l->name,
                 on_lock_looked_up);
}

void program_start(struct sim_job *j)
{
    struct world *w = sim_job_world(j);
    struct task_table *tasks = &j->mount->jobs->tasks;
    uint64_t token;
    /* Some jobs wait for another job's lock, with flock or fcntl.  The others use new names. */
    const char *contended_name = chance(j, 400) ? sim_jobs_pick_lock(w, &token) : NULL;
    j->n_locks = contended_name != NULL ? 1 : TASK_FILES;
    for (struct sim_lock *l = j->locks; l < j->locks + j->n_locks; l++) {
        l->kind =
            (enum job_lock_kind)world_below(w, contended_name != NULL ? JOB_LEASE : JOB_LOCK_KINDS);
        l->has_helper = (l->kind == JOB_FLOCK || l->kind == JOB_LEASE) && chance(j, 300);
        l->is_lock_file = l->kind == JOB_LEASE && chance(j, 400);
        l->is_renewed = j->mount->options.keep || l->is_lock_file;
        if (contended_name != NULL)
            (void)snprintf(l->name, sizeof l->name, "%s", contended_name);
        else
            make_unique_name(j, l, l->name);
    }
    j->manager = task_fork(tasks, NULL, false);
    j->manager->job = j;
    j->holder = task_fork(tasks, j->manager, false);
    /* A manager in the holder's session would inherit the leases that the mount renews. */
    if (j->locks[0].is_renewed || j->locks[1].is_renewed || chance(j, 300))
        j->holder->ids = (struct process_job){j->holder->pid, j->holder->pid};
    j->early_child = task_fork(tasks, j->holder, false);
    acquire(j, 0);
}

/* ---- Working ----------------------------------------------------------------------------- */

static void on_renewed(struct task *t, const struct answer *a)
{
    if (a->error != 0)
        return;
    current_lock(t)->asked_ns = a->sent_ns;
    current_lock(t)->is_pinned = true;
}

static void on_lease_changed(struct task *t, const struct answer *a)
{
    current_lock(t)->is_in_doubt = a->error != 0;
    task_forget(t);
}

/* Begin a rename or flock, which can end the lease.  The mount is sometimes partitioned until the
 * call times out, so that the job does not learn the outcome. */
static struct kernel_call *begin_lease_change(struct task *t, const char *what)
{
    const struct mount *m = t->job->mount;
    struct world *w = m->site.world;
    current_lock(t)->is_changed = current_lock(t)->is_in_doubt = true;
    if (!world_is_healed(w) && world_chance(w, 300))
        world_cut_off(w, m->site.number, false, (m->options.timeout_ms + 20) * NS_PER_MS);
    return task_call(t, what, on_lease_changed);
}

static void on_rename_target_looked_up(struct task *t, const struct answer *a)
{
    struct sim_lock *l = current_lock(t);
    if (a->error != ENOENT) {
        task_forget(t);
        return;
    }
    /* Any other lease becomes a file under its new name, so the job gives it up. */
    l->is_held &= l->is_pinned || l->is_lock_file;
    call_rename(begin_lease_change(t, "rename"), FUSE_ROOT_ID, l->name, FUSE_ROOT_ID, l->new_name);
}

/* Return true if a lookup has found the job's lease, and not a later file with the same name. */
static bool has_found_own_lease(const struct task *t, const struct answer *a)
{
    return a->error == 0 && a->entry.ino == (LEASE_INODE | current_lock(t)->token);
}

static void on_rename_source_looked_up(struct task *t, const struct answer *a)
{
    make_unique_name(t->job, current_lock(t), current_lock(t)->new_name);
    if (has_found_own_lease(t, a))
        task_look_up(t, current_lock(t)->new_name, on_rename_target_looked_up);
    else
        task_forget(t);
}

static void on_unlink_looked_up(struct task *t, const struct answer *a)
{
    if (!has_found_own_lease(t, a)) {
        task_forget(t);
        return;
    }
    current_lock(t)->is_held = false;
    call_unlink(task_call(t, "unlink", ignore_result), FUSE_ROOT_ID, current_lock(t)->name);
}

/* Rename, release, flock or renew the current lease, or do nothing.  The last two calls need an
 * open descriptor. */
static void use_lease(struct task *t)
{
    const struct sim_lock *l = current_lock(t);
    const struct task_file *f = &t->files[t->fd];
    if (chance(t->job, 40))
        task_look_up(t, l->name, on_rename_source_looked_up);
    else if (chance(t->job, 30))
        task_look_up(t, l->name, on_unlink_looked_up);
    else if (f->fi.fh != 0 && chance(t->job, 80))
        call_flock(begin_lease_change(t, "flock the lease"), f->ino, &f->fi, LOCK_EX | LOCK_NB);
    else if (f->fi.fh != 0 && !l->is_lock_file && chance(t->job, 100))
        write_command(t, "renew", on_renewed);
}

/* End the job without releasing its leases.  If the mount took the holder for a helper, the leases
 * would pass to the manager, which must never be signaled.  The holder therefore exits with status
 * 0 only if the daemon has run since HELPER_EXIT_NS elapsed, and so knows that the exit is late. */
static void finish_job(struct sim_job *j)
{
    bool may_look_like_helper = j->watched_ns < j->acquired_ns + HELPER_EXIT_NS + MARGIN_NS;
    task_exit(j->child, PROCESS_ENDED_WELL);
    if (task_is_running(j->holder))
        exit_acquirer(j->holder, may_look_like_helper ? PROCESS_FAILED : PROCESS_ENDED_WELL);
}

void program_step(struct sim_job *j)
{
    struct world *w = sim_job_world(j);
    struct task *t = j->holder;
    if (!j->mount->kernel.is_down && mount_now_ns(j->mount) > j->mount->awake_ns + MARGIN_NS)
        j->watched_ns = world_now_ns(w);
    if (j->is_child_astray) { /* Neither process is a member, so the mount need not kill it. */
        task_exit(j->child, PROCESS_ENDED_WELL);
        task_exit(j->cleaner, PROCESS_ENDED_WELL);
    }
    /* The mount does not stop a holder that has given up its locks, so the holder exits itself. */
    if (j->holder_state == HOLDER_HAS_LEFT && (world_is_quiet(w) || chance(j, 40)))
        task_exit(t, PROCESS_FAILED);
    if (j->signaled_ns == 0 && chance(j, 40))
        leave_begin(j);
    if (!j->is_working || j->signaled_ns != 0 || t->call != NULL)
        return;
    /* A job with one lock has waited for another job's lock, and finishes sooner. */
    if (world_is_quiet(w) || chance(j, j->n_locks == 1 ? 200 : 25)) {
        finish_job(j);
    } else if (task_is_running(t) && chance(j, 15)) {
        exit_acquirer(t, PROCESS_KILLED);
    } else if (task_is_running(t)) {
        t->fd = (unsigned)world_below(w, j->n_locks);
        if (sim_lock_is_lease(current_lock(t)) && current_lock(t)->is_held &&
            !current_lock(t)->is_changed)
            use_lease(t);
    }
}
