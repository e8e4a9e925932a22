#include "tests/sim/jobs/task.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define OPEN_FILE_OWNER (UINT64_C(1) << 32) /* Separates the lock owners of files from PIDs. */

static void continue_exit(struct task *t);

static void trace(const struct task *t, const char *what, unsigned number)
{
    const struct site *s = t->table->kernel->site;
    world_trace(s->world, "task %u.%u: %s %u", s->number, t->pid, what, number);
}

struct task *task_find(const struct task_table *table, uint32_t pid)
{
    bool exists = table != NULL && pid >= TASK_FIRST_PID && pid - TASK_FIRST_PID < table->n;
    return exists ? table->all[pid - TASK_FIRST_PID] : NULL;
}

bool task_is_running(const struct task *t)
{
    return t != NULL && t->state == TASK_RUNNING;
}

bool task_is_alive(const struct task *t)
{
    return t != NULL && t->state != TASK_EXITED;
}

struct task *task_fork(struct task_table *table, struct task *parent, bool inherits_files)
{
    struct task *t = xcalloc(1, sizeof *t);
    uint32_t pid = TASK_FIRST_PID + (uint32_t)table->n;
    *t = (struct task){.table = table, .pid = pid, .parent = parent, .ids = {pid, pid}};
    ARRAY_RESERVE(table->all, table->n, table->n_alloc);
    table->all[table->n++] = t;
    if (parent == NULL)
        return t;
    t->ids = parent->ids;
    t->job = parent->job;
    t->fd = parent->fd;
    if (inherits_files)
        memcpy(t->files, parent->files, sizeof t->files);
    trace(parent, inherits_files ? "forks, with descriptors," : "forks", pid);
    return t;
}

/* ---- Calls ------------------------------------------------------------------------------- */

void task_forget(struct task *t)
{
    while (t->n_inodes > 0)
        call_forget(kernel_call(t->table->kernel, 0, NULL, NULL), t->inodes[--t->n_inodes]);
}

static void drop_descriptor(struct task *t)
{
    const struct task_table *table = t->table;
    struct task_file f = t->files[t->fd];
    t->files[t->fd] = (struct task_file){0};
    for (size_t i = 0; i < table->n; i++) {
        if (task_is_alive(table->all[i]) && table->all[i]->files[t->fd].fi.fh == f.fi.fh)
            return;
    }
    call_release(kernel_call(table->kernel, 0, NULL, NULL), f.ino, &f.fi);
    call_forget(kernel_call(table->kernel, 0, NULL, NULL), f.ino);
}

static void on_return(void *arg, const struct answer *a)
{
    struct task *t = arg;
    struct task_file *f = &t->files[t->fd];
    uint32_t opcode = a->request->head.opcode;
    trace(t, "result", (unsigned)a->error);
    if (a->error == 0 && (opcode == FUSE_LOOKUP || opcode == FUSE_CREATE)) {
        assert(t->n_inodes < TASK_INODES);
        t->inodes[t->n_inodes++] = a->entry.ino;
        if (f->fi.fh == 0)
            f->st_ino = a->entry.attr.st_ino;
    }
    if (a->error == 0 && (opcode == FUSE_OPEN || opcode == FUSE_CREATE)) {
        f->ino = t->inodes[--t->n_inodes];
        f->fi = a->fi;
    }
    t->call = NULL;
    if (opcode == FUSE_FLUSH)
        drop_descriptor(t);
    if (t->state == TASK_RUNNING)
        t->then(t, a);
    else
        continue_exit(t);
}

struct kernel_call *task_call(struct task *t, const char *what, task_step then)
{
    assert(t->call == NULL);
    trace(t, what, t->fd);
    t->then = then;
    t->call = kernel_call(t->table->kernel, t->pid, on_return, t);
    return t->call;
}

void task_look_up(struct task *t, const char *name, task_step then)
{
    struct kernel_call *c = task_call(t, "look up", then);
    c->locked[0] = FUSE_ROOT_ID;
    call_lookup(c, FUSE_ROOT_ID, name);
}

void task_open(struct task *t, const char *name, int flags, task_step then)
{
    struct fuse_file_info fi = {.flags = flags,
                                .lock_owner = OPEN_FILE_OWNER + t->table->n_opens++};
    if (t->n_inodes > 0) {
        call_open(task_call(t, "open", then), t->inodes[t->n_inodes - 1], &fi);
        return;
    }
    fi.flags |= O_CREAT;
    call_create(task_call(t, "create", then), FUSE_ROOT_ID, name, 0644, &fi);
}

struct fuse_file_info task_owned_file(const struct task *t)
{
    struct fuse_file_info fi = t->files[t->fd].fi;
    fi.lock_owner = t->pid;
    return fi;
}

void task_close(struct task *t, task_step then)
{
    struct fuse_file_info fi = task_owned_file(t);
    call_flush(task_call(t, "close", then), t->files[t->fd].ino, &fi);
}

/* ---- Exits ------------------------------------------------------------------------------- */

/* As in Linux, a process closes its descriptors before its children get another parent. */
static void continue_exit(struct task *t)
{
    const struct task_table *table = t->table;
    task_forget(t);
    for (unsigned fd = 0; fd < TASK_FILES; fd++) {
        if (t->files[fd].fi.fh != 0) {
            t->fd = fd;
            task_close(t, NULL);
            return;
        }
    }
    trace(t, "has exited, end", t->end);
    t->state = TASK_EXITED;
    for (size_t i = 0; i < table->n; i++) {
        if (table->all[i]->parent == t)
            table->all[i]->parent = NULL;
    }
    site_readable(table->kernel->site, kernel_pidfd(t->pid));
    table->on_exit(t);
}

static void on_exit_begun(struct call *c)
{
    struct task *t = c->arg;
    if (t->state == TASK_EXITED)
        return;
    site_enter(t->table->kernel->site);
    if (t->call == NULL)
        continue_exit(t);
    else if (t->call->message.head.opcode != FUSE_FLUSH)
        kernel_kill(t->call);
}

/* The requests follow in a later event, because the caller may be the daemon that serves them. */
void task_exit(struct task *t, enum process_end end)
{
    if (!task_is_running(t))
        return;
    struct world *w = t->table->kernel->site->world;
    t->state = TASK_EXITING;
    t->end = end;
    world_call(w, 1 + world_below(w, NS_PER_MS), on_exit_begun, t);
}

void task_table_abort(struct task_table *table)
{
    for (size_t i = 0; i < table->n; i++)
        table->all[i]->state = TASK_EXITED;
}

void task_table_deinit(struct task_table *table)
{
    for (size_t i = 0; i < table->n; i++)
        free(table->all[i]);
    free(table->all);
}
