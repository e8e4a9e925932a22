/* Finds and signals the descendants of the command that `holdfast run` starts.
 *
 * The guard (guard.h) is a subreaper, so every orphaned descendant becomes its child, even after a
 * double fork or setsid().  All descendants have therefore exited once it has no children, and until
 * then /proc shows them as a tree below it.  If the guard dies, `run` takes its place.
 *
 * No call here may wait for a file system of the job, whose server can hang.  That excludes following
 * /proc/PID/exe, and reading /proc/PID/stat, which waits while an exec closes its files. */
#include "tools/cli/run/run.h"

#include "raftstore/base/proc.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define PASSES_MAX    16   /* Maximum rounds of signaling processes that keep forking. */
#define ANCESTORS_MAX 1000 /* Maximum number of ancestors to inspect. */
#define RETRY_NS      (50 * 1000 * 1000) /* Pause before /proc is scanned again after an error. */
#define RETRIES_MAX   10

struct process {
    pid_t pid;
    pid_t parent;
    pid_t group;
    char state; /* State letter as in ps(1); 'T' = stopped; '\0' if hidepid= hides the process. */
    char name[PROC_NAME_BYTES];
};

struct processes {
    struct process *list; /* Owned. */
    size_t n, n_alloc;
    bool incomplete; /* An error such as ENOMEM may have hidden running processes. */
};

/* ---- Reading /proc --------------------------------------------------------------------------- */

/* Return: 0, or a negative errno. */
static int read_process(pid_t pid, pid_t parent, struct process *ret)
{
    char text[256];
    ssize_t n = proc_read((uint32_t)pid, "status", text, sizeof text);
    if (n < 0 && !process_is_absent((int)-n))
        return (int)n;
    *ret = (struct process){pid, parent, getpgid(pid), proc_value(text, "State")[0], "hidden"};
    if (ret->group < 0 && errno == ESRCH)
        return -ESRCH;
    (void)sscanf(text, "Name:\t%16[^\n]", ret->name);
    return 0;
}

static int by_pid(const void *a, const void *b)
{
    const struct process *x = a, *y = b;
    return (x->pid > y->pid) - (x->pid < y->pid);
}

/* Return this process's parent, or 0 if the PIDs in /proc name the processes of another namespace. */
static uint32_t first_ancestor(void)
{
    return proc_check_namespace() == 0 ? (uint32_t)getppid() : 0;
}

bool process_is_ancestor(pid_t pid)
{
    uint32_t at = first_ancestor();
    for (unsigned i = 0; at != 0 && at != (uint32_t)pid && i < ANCESTORS_MAX; i++)
        at = process_parent_of(at);
    return at != 0 && at == (uint32_t)pid;
}

/* Return an environment variable of a process as of its exec, or NULL.  The caller frees it. */
static char *first_value(uint32_t pid, const char *name)
{
    char *entry = NULL, *value = NULL;
    size_t n_alloc = 0, n_name = strlen(name);
    FILE *f = proc_open(pid, "environ");
    while (f != NULL && value == NULL && getdelim(&entry, &n_alloc, '\0', f) > 0)
        if (strncmp(entry, name, n_name) == 0 && entry[n_name] == '=')
            value = xstrdup(entry + n_name + 1);
    free(entry);
    if (f != NULL)
        proc_close(f);
    return value;
}

char *ancestor_getenv(const char *name)
{
    uint32_t at = first_ancestor();
    char *value = NULL;
    for (unsigned i = 0; at != 0 && value == NULL && i < ANCESTORS_MAX; i++) {
        value = first_value(at, name);
        at = process_parent_of(at);
    }
    return value;
}

/* ---- The tree -------------------------------------------------------------------------------- */

static bool pids_have(const struct pids *pids, pid_t pid)
{
    for (size_t i = 0; i < pids->n; i++)
        if (pids->list[i] == pid)
            return true;
    return false;
}

static void pids_add(struct pids *pids, pid_t pid)
{
    ARRAY_RESERVE(pids->list, pids->n, pids->n_alloc);
    pids->list[pids->n++] = pid;
}

static void pids_remove(struct pids *pids, pid_t pid)
{
    for (size_t i = 0; i < pids->n; i++)
        if (pids->list[i] == pid)
            pids->list[i] = pids->list[--pids->n];
}

enum selection {
    SELECT_ALL,
    /* Skip the children of a nested `holdfast run`, which forwards signals itself. */
    SELECT_DIRECT,
    /* Skip the children of a nested `holdfast run`, and the subtrees of processes already signaled.
     */
    SELECT_UNSIGNALED,
};

/* Append the children of `parent` that are not in `seen`, which may be NULL. */
static void add_children(const struct descendants *d,
                         enum selection selection,
                         struct process parent,
                         const struct id_list *seen,
                         struct processes *out)
{
    struct id_list children = {0};
    out->incomplete |= parent.state == '\0'
                           ? !process_search_children((uint32_t)parent.pid, &children)
                           : !process_list_children((uint32_t)parent.pid, SIZE_MAX, &children);
    for (size_t i = 0; i < children.n; i++) {
        pid_t pid = (pid_t)children.ids[i];
        if (pids_have(&d->inherited, pid) || (seen != NULL && id_list_has(seen, children.ids[i])) ||
            (selection == SELECT_UNSIGNALED && pids_have(&d->signaled, pid)))
            continue;
        ARRAY_RESERVE(out->list, out->n, out->n_alloc);
        int r = read_process(pid, parent.pid, &out->list[out->n]);
        out->incomplete |= r < 0 && !process_is_absent(-r);
        out->n += r == 0;
    }
    free(children.ids);
}

static bool is_run(pid_t pid)
{
    char own[PATH_MAX], other[PATH_MAX];
    bool is_in_exec = proc_memory((uint32_t)pid).text == 0; /* Reading the link could then wait. */
    return !is_in_exec && proc_read_link(0, "exe", own, sizeof own) > 0 &&
           proc_read_link((uint32_t)pid, "exe", other, sizeof other) > 0 && strcmp(own, other) == 0;
}

/* List the descendants, parents before children.  Signals must be sent in this order, because a
 * shell whose child is killed first would start its next command. */
static struct processes list_tree(const struct descendants *d, enum selection selection)
{
    int status = proc_check_namespace();
    struct processes tree = {.incomplete = status < 0 && status != -ESRCH};
    struct id_list seen = {0};
    struct process root = {.pid = d->guard != 0 ? d->guard : getpid(), .state = 'S'};
    /* The root adopts the children of a process that exits during the walk, so it is read again. */
    for (unsigned pass = 0; status == 0 && pass < PASSES_MAX; pass++) {
        add_children(d, selection, root, &seen, &tree);
        if (tree.n == seen.n)
            break;
        for (size_t i = seen.n; i < tree.n; i++) {
            id_list_add(&seen, (uint32_t)tree.list[i].pid);
            if (selection == SELECT_ALL || !is_run(tree.list[i].pid))
                add_children(d, selection, tree.list[i], NULL, &tree);
        }
    }
    free(seen.ids);
    return tree;
}

/* List the descendants, retrying an incomplete scan of /proc for up to half a second.  Used before
 * sending a signal, because a process that the scan misses would never receive it. */
static struct processes list_tree_retrying(const struct descendants *d, enum selection selection)
{
    struct processes tree = list_tree(d, selection);
    for (unsigned i = 0; tree.incomplete && i < RETRIES_MAX; i++) {
        free(tree.list);
        (void)nanosleep(&(struct timespec){.tv_nsec = RETRY_NS}, NULL);
        tree = list_tree(d, selection);
    }
    if (tree.incomplete)
        run_report("cannot read /proc, so descendants of the command may miss a signal; "
                   "check the memory and descriptor limits");
    return tree;
}

/* ---- Public functions ------------------------------------------------------------------------ */

static bool have_children(void)
{
    siginfo_t info;
    return waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) == 0;
}

void descendants_init_guard(struct descendants *d)
{
    *d = (struct descendants){.is_guard = true, .children_fd = -1};
    proc_reserve();
}

void descendants_init(struct descendants *d)
{
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGCHLD};
    *d = (struct descendants){.children_fd = -1};
    proc_reserve();
    /* Exclude children that predate the command only if the rescan timer can be created.  Otherwise
     * they count as descendants, and the locks stay held until they exit. */
    d->has_rescan = have_children() && timer_create(CLOCK_MONOTONIC, &event, &d->rescan) == 0;
    if (!d->has_rescan)
        return;
    struct processes tree = list_tree(d, SELECT_ALL);
    for (size_t i = 0; i < tree.n && tree.list[i].parent == getpid(); i++)
        pids_add(&d->inherited, tree.list[i].pid);
    free(tree.list);
}

void descendants_deinit(struct descendants *d)
{
    if (d->has_rescan)
        (void)timer_delete(d->rescan);
    free(d->inherited.list);
    free(d->signaled.list);
}

void descendants_reaped(struct descendants *d, pid_t pid)
{
    pids_remove(&d->inherited, pid);
    pids_remove(&d->signaled, pid);
}

bool descendants_are_left(const struct descendants *d)
{
    if (!have_children())
        return false;
    if (d->inherited.n == 0)
        return true;
    struct processes tree = list_tree(d, SELECT_ALL);
    free(tree.list);
    if (tree.incomplete) /* Fails only for invalid arguments. */
        (void)timer_settime(d->rescan, 0, &(struct itimerspec){.it_value.tv_nsec = RETRY_NS}, NULL);
    return tree.n > 0 || tree.incomplete;
}

char *descendants_text(const struct descendants *d)
{
    struct processes tree = list_tree(d, SELECT_ALL);
    struct buf out = BUF_INIT;
    if (tree.n > 1)
        buf_printf(&out, "%zu processes, such as ", tree.n);
    if (tree.n > 0) {
        buf_printf(&out, "%s%ld (", tree.n == 1 ? "process " : "", (long)tree.list[0].pid);
        text_add(&out, bytes_str(tree.list[0].name));
        buf_add(&out, ")", 2); /* Includes the NUL. */
    }
    free(tree.list);
    return (char *)out.data;
}

void descendants_begin_signal(struct descendants *d, pid_t group)
{
    d->signaled.n = 0;
    if (group == GROUP_NONE)
        return;
    struct processes tree = list_tree_retrying(d, SELECT_DIRECT);
    for (size_t i = 0; i < tree.n; i++)
        if (group == GROUP_ALL || tree.list[i].group == group)
            pids_add(&d->signaled, tree.list[i].pid);
    free(tree.list);
}

void descendants_signal(struct descendants *d, int number, pid_t command)
{
    /* List the descendants before signaling, so that processes started for cleanup are not
     * signaled. */
    struct processes tree = list_tree_retrying(d, SELECT_UNSIGNALED);
    if (command != 0)
        (void)kill(command, number);
    for (size_t i = 0; i < tree.n; i++) {
        if (tree.list[i].pid != command)
            (void)kill(tree.list[i].pid, number);
        pids_add(&d->signaled, tree.list[i].pid);
    }
    free(tree.list);
}

void descendants_stop(const struct descendants *d, int number, pid_t command, bool continues)
{
    struct processes signaled = {0};
    bool is_final = number == SIGKILL || number == SIGSTOP, is_new = true;
    if (command != 0 && is_final)
        (void)kill(command, number); /* Do not wait for the /proc scan. */
    for (unsigned i = 0; is_new && i < (is_final ? PASSES_MAX : 1); i++) {
        /* The guard must not sleep past the end of the grace period. */
        struct processes now = (d->is_guard ? list_tree : list_tree_retrying)(
            d, is_final ? SELECT_ALL : SELECT_DIRECT);
        if (command != 0 && !is_final)
            (void)kill(command, number);
        is_new = false;
        for (size_t k = 0; k < now.n; k++) {
            const struct process *p = &now.list[k];
            if (signaled.n > 0 && bsearch(p, signaled.list, signaled.n, sizeof *p, by_pid) != NULL)
                continue;
            if (p->pid != command)
                (void)kill(p->pid, number);
            if ((p->state == 'T' || p->state == '\0') && continues && !is_final)
                (void)kill(p->pid, SIGCONT); /* A stopped process cannot handle the signal. */
            is_new = true;
        }
        free(signaled.list);
        signaled = now;
        if (signaled.n > 0)
            qsort(signaled.list, signaled.n, sizeof *signaled.list, by_pid);
    }
    free(signaled.list);
}

bool descendants_are_visible(void)
{
    int status = proc_check_namespace();
    return !process_is_absent(-status);
}

/* Only kill(2) identifies a foreign process.  /proc fails alike for a hidden process and at a memory
 * limit, where a guard that began to renew the locks would block instead of ending the job. */
size_t descendants_count(const struct descendants *d, bool *ret_has_foreign)
{
    struct id_list tree = {0};
    *ret_has_foreign = false;
    if (proc_check_namespace() != 0)
        return 0;
    id_list_add(&tree, (uint32_t)(d->guard != 0 ? d->guard : getpid()));
    for (size_t i = 0; i < tree.n; i++) {
        *ret_has_foreign |= kill((pid_t)tree.ids[i], 0) < 0 && errno == EPERM;
        (void)process_list_children(tree.ids[i], SIZE_MAX, &tree);
    }
    free(tree.ids);
    return tree.n - 1;
}

void descendants_open_children(struct descendants *d)
{
    char byte;
    d->children_fd =
        proc_check_namespace() == 0 ? open("/proc/thread-self/children", O_RDONLY | O_CLOEXEC) : -1;
    (void)!pread(d->children_fd, &byte, 1, 0); /* The first read allocates the kernel's buffer. */
}

void descendants_kill_children(const struct descendants *d)
{
    char text[4096], *at = text;
    ssize_t n = pread(d->children_fd, text, sizeof text - 1, 0);
    text[n > 0 ? n : 0] = '\0';
    for (long pid; (pid = strtol(at, &at, 10)) > 0 && *at == ' ';)
        (void)kill((pid_t)pid, SIGKILL);
}
