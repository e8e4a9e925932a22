/* Shows the tasks of the current host to its mount, in place of /proc and kill(2).
 *
 * Without --jobs, a host has no tasks.  Its processes then share one group, have no children,
 * receive no signals, and count as killed when they exit. */
#include "tests/sim/jobs/task.h"

#include "fs/host/job/descriptors.h"
#include "raftstore/base/proc.h"

#include <assert.h>
#include <errno.h>

static struct task_table *host_tasks(void)
{
    return site_current()->kernel->tasks;
}

static struct task *find_alive(uint32_t pid)
{
    struct task *t = task_find(host_tasks(), pid);
    return task_is_alive(t) ? t : NULL;
}

/* ---- raftstore/base/proc.h and process_tree.h -------------------------------------------- */

uint32_t __wrap_proc_last_pid(void);
uint32_t __wrap_process_parent_of(uint32_t pid);
size_t __wrap_process_count_threads(uint32_t pid);
uint32_t __wrap_process_leader_of(uint32_t tid);
bool __wrap_process_list_children(uint32_t tid, size_t n_threads, struct id_list *out);

uint32_t __wrap_proc_last_pid(void)
{
    const struct task_table *table = host_tasks();
    return table != NULL ? TASK_FIRST_PID + (uint32_t)table->n - 1 : 0;
}

uint32_t __wrap_process_parent_of(uint32_t pid)
{
    const struct task *t = find_alive(pid);
    return t == NULL ? 0 : t->parent != NULL ? t->parent->pid : 1;
}

size_t __wrap_process_count_threads(uint32_t pid)
{
    return find_alive(pid) != NULL;
}

uint32_t __wrap_process_leader_of(uint32_t tid)
{
    return find_alive(tid) != NULL ? tid : 0;
}

bool __wrap_process_list_children(uint32_t tid, size_t n_threads, struct id_list *out)
{
    const struct task *parent = find_alive(tid);
    (void)n_threads;
    for (size_t i = 0; parent != NULL && i < parent->table->n; i++) {
        const struct task *t = parent->table->all[i];
        if (t->parent == parent && task_is_alive(t))
            id_list_add(out, t->pid);
    }
    return true;
}

/* ---- fs/host/sys/process.h -------------------------------------------------------------------- */

struct process_id process_seen_now(uint32_t pid)
{
    return (struct process_id){pid, PROCESS_SEEN | __wrap_proc_last_pid()};
}

struct process_job process_job_of(struct process_id id)
{
    const struct task *t = find_alive(id.pid);
    if (host_tasks() == NULL)
        return (struct process_job){1, 1};
    return t != NULL ? t->ids : (struct process_job){0, 0};
}

/* A clock tick passes with each fork. */
struct job_origin job_origin_now(uint32_t pid)
{
    uint32_t last_pid = __wrap_proc_last_pid();
    return (struct job_origin){.ticks = last_pid + 1,
                               .last_pid = last_pid,
                               .session = process_job_of((struct process_id){pid, pid}).session};
}

bool process_started_since(uint32_t pid, struct job_origin origin)
{
    return pid >= origin.ticks;
}

bool process_has_terminal(struct process_table *t, struct process_id id)
{
    (void)t;
    (void)id;
    return false;
}

enum process_end process_end_of(struct process_id id)
{
    const struct task *t = task_find(host_tasks(), id.pid);
    return t != NULL ? t->end : PROCESS_KILLED;
}

int process_signal(struct process_id id, uint32_t uid, int number)
{
    struct site *s = site_current();
    struct task *t = find_alive(id.pid);
    (void)uid;
    if (t == NULL || !process_start_matches(id, t->pid))
        return -ESRCH;
    if (number == 0)
        return 0;
    site_step(s);
    if (!s->is_dead)
        t->table->on_signal(t, number);
    site_step(s);
    return 0;
}

int process_may_signal(struct process_table *t, struct process_id id, uint32_t uid)
{
    (void)t;
    return process_signal(id, uid, 0);
}

/* ---- fs/host/job/descriptors.h ---------------------------------------------------------------- */

/* Return the handle through which a process has the file open, or 0. */
static uint64_t find_handle(const struct descriptors *d, const struct file_identity *file)
{
    const struct task *t = find_alive(d->pid);
    assert(d->is_read);
    /* An exiting process gives up its descriptor table before it sends the first FLUSH. */
    bool is_closing = t != NULL && t->call != NULL && t->call->message.head.opcode == FUSE_FLUSH;
    for (unsigned fd = 0; t != NULL && fd < TASK_FILES; fd++) {
        if (t->files[fd].fi.fh == 0 || (is_closing && (fd == t->fd || t->then == NULL)))
            continue;
        for (unsigned i = 0; i < FILE_IDENTITY_INOS; i++) {
            if (t->files[fd].st_ino == file->inos[i])
                return t->files[fd].fi.fh;
        }
    }
    return 0;
}

bool descriptors_read(struct descriptors *d, long *budget)
{
    *budget -= d->is_read ? 0 : TASK_FILES;
    d->is_read = true;
    d->n = task_is_running(find_alive(d->pid)); /* Its standard streams. */
    return true;
}

bool descriptors_are_closing(const struct descriptors *d)
{
    const struct task *t = find_alive(d->pid);
    return t != NULL && t->state == TASK_EXITING;
}

bool descriptors_may_have(struct descriptors *d, const struct file_identity *file)
{
    return find_handle(d, file) != 0;
}

size_t descriptors_count_opens(struct descriptors *d, const struct file_identity *file)
{
    return find_handle(d, file) != 0;
}

enum sharing
descriptors_compare(struct descriptors *a, struct descriptors *b, const struct file_identity *file)
{
    uint64_t x = find_handle(a, file), y = find_handle(b, file);
    if (x == 0 || y == 0 || a->pid % 2 == 0) /* The mount cannot compare a busy process. */
        return SHARING_UNKNOWN;
    return x == y ? SHARING_ALL : SHARING_NONE;
}
