/* Holders that give up their locks and live on, and cleanups that take a closed lock again. */
#include "tests/sim/jobs/job.h"

#include "tests/sim/outage.h"

#include <errno.h>
#include <sys/file.h>

#define STEPS_OF_A_CLOSE 4u

static void set_lock(struct task *t, bool locks, task_step then)
{
    const struct task_file *f = &t->files[t->fd];
    struct fuse_file_info owned = task_owned_file(t);
    struct flock whole = {.l_type = locks ? F_WRLCK : F_UNLCK, .l_pid = (pid_t)t->pid};
    struct kernel_call *c = task_call(t, locks ? "lock again" : "unlock", then);
    if (t->job->locks[t->fd].kind == JOB_FLOCK)
        call_flock(c, f->ino, &f->fi, locks ? LOCK_EX : LOCK_UN);
    else
        call_setlk(c, f->ino, &owned, &whole, locks);
}

static bool has_child_lock(const struct sim_job *j, unsigned fd)
{
    return j->locks[fd].kind == JOB_FLOCK && task_is_running(j->child) &&
           j->child->files[fd].fi.fh != 0;
}

static bool is_idle(const struct sim_job *j)
{
    return j->is_working && j->holder_state == HOLDER_RELIES && task_is_running(j->holder) &&
           j->holder->call == NULL;
}

/* ---- Leaving ----------------------------------------------------------------------------- */

void leave_to_child(struct sim_job *j)
{
    j->is_child_astray = true;
    for (unsigned fd = 0; fd < j->n_locks; fd++) {
        j->locks[fd].is_held &= has_child_lock(j, fd);
        j->is_child_astray &= !j->locks[fd].is_held;
    }
}

static void give_up(struct task *t);

static void on_given_up(struct task *t, const struct answer *a)
{
    struct sim_job *j = t->job;
    (void)a;
    if (t->fd + 1 < j->n_locks) {
        t->fd++;
        give_up(t);
        return;
    }
    j->holder_state = HOLDER_HAS_LEFT;
    task_fork(t->table, t, false)->job = NULL;
}

static void give_up(struct task *t)
{
    struct sim_job *j = t->job;
    if (j->holder_state == HOLDER_CLOSES) {
        task_close(t, on_given_up);
        return;
    }
    if (t->fd + 1 == j->n_locks)
        j->unlocked_ns = world_now_ns(sim_job_world(j));
    set_lock(t, false, on_given_up);
}

void leave_begin(struct sim_job *j)
{
    if (!is_idle(j) || sim_lock_is_lease(&j->locks[0]) || sim_lock_is_lease(&j->locks[1]))
        return;
    j->holder_state = world_chance(sim_job_world(j), 500) ? HOLDER_CLOSES : HOLDER_UNLOCKS;
    for (unsigned fd = 0; fd < j->n_locks; fd++)
        j->locks[fd].is_held &= j->holder_state == HOLDER_CLOSES;
    if (j->signaled_ns == 0)
        leave_to_child(j);
    else if (world_chance(sim_job_world(j), 150))
        keeper_plan(j->mount, STEPS_OF_A_CLOSE);
    j->holder->fd = 0;
    give_up(j->holder);
}

static void on_leave_due(struct call *c)
{
    struct task *t = c->arg;
    if (!task_is_running(t))
        return;
    site_enter(&t->job->mount->site);
    leave_begin(t->job);
}

void leave_after(struct sim_job *j, uint64_t ns)
{
    world_call(sim_job_world(j), ns, on_leave_due, j->holder);
}

/* ---- Taking a lock again ----------------------------------------------------------------- */

static void on_retaken(struct task *t, const struct answer *a)
{
    (void)a;
    t->job->retaken_ns = 0;
    task_exit(t, PROCESS_ENDED_WELL);
}

static void on_opened(struct task *t, const struct answer *a)
{
    if (a->error != 0) {
        task_exit(t, PROCESS_FAILED);
        return;
    }
    t->job->locks[t->fd].is_held = false; /* A request that fails releases the lock. */
    t->job->retaken_ns = world_now_ns(sim_job_world(t->job));
    set_lock(t, true, on_retaken);
}

static void on_looked_up(struct task *t, const struct answer *a)
{
    if (a->error == 0 || a->error == ENOENT)
        task_open(t, t->job->locks[t->fd].name, O_RDWR, on_opened);
    else
        task_exit(t, PROCESS_FAILED);
}

static void on_closed(struct task *t, const struct answer *a)
{
    (void)a;
    task_look_up(t, t->job->locks[t->fd].name, on_looked_up);
}

/* The loss of the first lock keeps the holder a member. */
void leave_and_retake(struct sim_job *j)
{
    const struct sim_lock *l = &j->locks[1];
    bool is_member =
        j->locks[0].is_taken && j->locks[0].is_held && sim_lock_is_covered(j, &j->locks[0]);
    /* An outage can stop the job for its second lock, while the mount takes its lease for valid. */
    if (sim_lock_is_lease(&j->locks[0]) &&
        outage_may_expire(sim_job_world(j), j->mount->site.number,
                          j->mount->options.session_ttl_ms))
        return;
    if (!is_idle(j) || j->n_locks < 2 || !is_member || l->ended_ns != 0)
        return;
    if (l->kind != JOB_FCNTL &&
        (l->kind != JOB_FLOCK || j->child->files[1].fi.fh != 0 || j->cleaner != NULL))
        return;
    j->holder->fd = 1;
    task_close(j->holder, on_closed);
}
