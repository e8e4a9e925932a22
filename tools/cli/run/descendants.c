/* Finds and signals the descendants of the command that `holdfast run` starts.
 *
 * The guard (guard.h) is a subreaper, so every orphaned descendant becomes its child, even after a
 * double fork or setsid().  All descendants have therefore exited once it has no children, and until
 * then /proc shows them as a tree below it.  If the guard dies, `run` takes its place. */
#include "tools/cli/run/run.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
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
    char state;    /* State letter as in ps(1); 'T' = stopped. */
    char name[16]; /* Command name, possibly truncated. */
};

struct processes {
    struct process *list; /* Owned. */
    size_t n;
    bool incomplete; /* An error such as ENOMEM may have hidden running processes. */
};

/* Closed during a scan of /proc, so that the scan works even if no other descriptor is free. */
static int spare_fd = -1;

/* ---- Reading /proc --------------------------------------------------------------------------- */

/* Read /proc/PID/NAME into `text`.  Return: false with errno set on failure. */
static bool read_file(pid_t pid, const char *name, char *text, size_t size)
{
    char path[64];
    (void)snprintf(path, sizeof path, "/proc/%ld/%s", (long)pid, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd < 0 ? -1 : read(fd, text, size - 1);
    int error = n < 0 ? errno : EIO;
    if (fd >= 0)
        (void)close(fd);
    text[n > 0 ? n : 0] = '\0';
    errno = error;
    return n > 0;
}

static bool read_process(pid_t pid, struct process *ret)
{
    char text[512];
    struct process p = {.pid = pid};
    if (!read_file(pid, "stat", text, sizeof text))
        return false;
    char *name = strchr(text, '('),
         *behind = strrchr(text, ')'); /* The name may contain parentheses. */
    if (name == NULL || behind == NULL ||
        sscanf(behind + 1, " %c %d %d", &p.state, &p.parent, &p.group) != 3)
        return false;
    *behind = '\0';
    (void)snprintf(p.name, sizeof p.name, "%s", name + 1);
    *ret = p;
    return true;
}

static int by_pid(const void *a, const void *b)
{
    const struct process *x = a, *y = b;
    return (x->pid > y->pid) - (x->pid < y->pid);
}

static int by_parent(const void *a, const void *b)
{
    const struct process *x = a, *y = b;
    return x->parent != y->parent ? (x->parent > y->parent) - (x->parent < y->parent)
                                  : by_pid(a, b);
}

/* Return true if /proc belongs to this PID namespace.  Otherwise its PIDs name other processes. */
static bool proc_is_ours(void)
{
    char name[24];
    uint64_t pid;
    /* Reported if /proc belongs to another PID namespace; a failed readlink() overwrites it. */
    errno = ENOENT;
    ssize_t n = readlink("/proc/self", name, sizeof name - 1);
    name[n > 0 ? n : 0] = '\0';
    return text_number(name, &pid) == 0 && pid == (uint64_t)getpid();
}

bool process_is_ancestor(pid_t pid)
{
    struct process p = {.parent = getppid()};
    bool known = proc_is_ours();
    for (unsigned i = 0; known && p.parent != pid && i < ANCESTORS_MAX; i++)
        known = read_process(p.parent, &p);
    return known && p.parent == pid;
}

/* Return an environment variable of a process as of its exec, or NULL.  The caller frees it. */
static char *first_value(pid_t pid, const char *name)
{
    char path[64], *entry = NULL, *value = NULL;
    size_t n_alloc = 0, n_name = strlen(name);
    (void)snprintf(path, sizeof path, "/proc/%ld/environ", (long)pid);
    FILE *f = fopen(path, "re");
    while (f != NULL && value == NULL && getdelim(&entry, &n_alloc, '\0', f) > 0)
        if (strncmp(entry, name, n_name) == 0 && entry[n_name] == '=')
            value = xstrdup(entry + n_name + 1);
    free(entry);
    if (f != NULL)
        (void)fclose(f);
    return value;
}

char *ancestor_getenv(const char *name)
{
    struct process p = {.parent = getppid()};
    bool known = proc_is_ours();
    char *value = NULL;
    for (unsigned i = 0; known && value == NULL && i < ANCESTORS_MAX; i++) {
        value = first_value(p.parent, name);
        known = read_process(p.parent, &p);
    }
    return value;
}

/* Return true if this errno from /proc means that a process has exited or is hidden (hidepid=). */
static bool is_absent(int error)
{
    return error == ENOENT || error == ESRCH || error == EACCES || error == EPERM;
}

/* List all processes, but fill in only their pids. */
static struct processes list_pids(void)
{
    DIR *proc = proc_is_ours() ? opendir("/proc") : NULL;
    struct processes all = {.incomplete = proc == NULL && !is_absent(errno)};
    size_t n_alloc = 0;
    uint64_t pid;
    while (proc != NULL) {
        errno = 0;
        const struct dirent *e = readdir(proc);
        if (e == NULL) {
            all.incomplete = errno != 0;
            (void)closedir(proc);
            break;
        }
        if (text_number(e->d_name, &pid) < 0 || pid > INT32_MAX)
            continue;
        if (all.n == n_alloc) {
            n_alloc = n_alloc == 0 ? 256 : 2 * n_alloc;
            all.list = xrealloc(all.list, n_alloc * sizeof *all.list);
        }
        all.list[all.n++].pid = (pid_t)pid;
    }
    return all;
}

/* List all processes, sorted by parent PID.  Uses one descriptor at a time. */
static struct processes list_all(void)
{
    if (spare_fd >= 0)
        (void)close(spare_fd);
    struct processes all = list_pids();
    size_t n_pids = all.n;
    all.n = 0;
    for (size_t i = 0; i < n_pids; i++) {
        if (read_process(all.list[i].pid, &all.list[all.n]))
            all.n++;
        else if (!is_absent(errno))
            all.incomplete = true;
    }
    spare_fd = eventfd(0, EFD_CLOEXEC);
    if (all.n > 0)
        qsort(all.list, all.n, sizeof *all.list, by_parent);
    return all;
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
    pids->list = xrealloc(pids->list, (pids->n + 1) * sizeof *pids->list);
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

static void add_children(const struct descendants *d,
                         enum selection selection,
                         const struct processes *all,
                         pid_t parent,
                         struct processes *out)
{
    size_t begin = 0, end = all->n;
    while (begin < end) {
        size_t middle = begin + (end - begin) / 2;
        if (all->list[middle].parent < parent)
            begin = middle + 1;
        else
            end = middle;
    }
    for (; begin < all->n && all->list[begin].parent == parent; begin++) {
        const struct process *p = &all->list[begin];
        if (!pids_have(&d->inherited, p->pid) &&
            (selection != SELECT_UNSIGNALED || !pids_have(&d->signaled, p->pid)))
            out->list[out->n++] = *p;
    }
}

static bool is_run(pid_t pid)
{
    char name[64];
    struct stat own, other;
    (void)snprintf(name, sizeof name, "/proc/%ld/exe", (long)pid);
    return stat("/proc/self/exe", &own) == 0 && stat(name, &other) == 0 &&
           own.st_dev == other.st_dev && own.st_ino == other.st_ino;
}

/* List the descendants, parents before children.  Signals must be sent in this order, because a
 * shell whose child is killed first would start its next command. */
static struct processes list_tree(const struct descendants *d, enum selection selection)
{
    struct processes all = list_all();
    struct processes tree = {xcalloc(all.n + 1, sizeof *tree.list), 0, all.incomplete};
    add_children(d, selection, &all, d->guard != 0 ? d->guard : getpid(), &tree);
    for (size_t i = 0; i < tree.n; i++)
        if (selection == SELECT_ALL || !is_run(tree.list[i].pid))
            add_children(d, selection, &all, tree.list[i].pid, &tree);
    free(all.list);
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
        (void)cli_fail(0, "cannot read /proc, so descendants of the command may miss a signal; "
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
    *d = (struct descendants){.children_fd = -1};
    spare_fd = eventfd(0, EFD_CLOEXEC); /* The guard has closed the inherited one. */
}

void descendants_init(struct descendants *d)
{
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGCHLD};
    *d = (struct descendants){.children_fd = -1};
    if (spare_fd < 0)
        spare_fd = eventfd(0, EFD_CLOEXEC);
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
    if (group == -1)
        return;
    struct processes tree = list_tree_retrying(d, SELECT_DIRECT);
    for (size_t i = 0; i < tree.n; i++)
        if (tree.list[i].group == group)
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
        struct processes now = list_tree_retrying(d, is_final ? SELECT_ALL : SELECT_DIRECT);
        if (command != 0 && !is_final)
            (void)kill(command, number);
        is_new = false;
        for (size_t k = 0; k < now.n; k++) {
            const struct process *p = &now.list[k];
            if (signaled.n > 0 && bsearch(p, signaled.list, signaled.n, sizeof *p, by_pid) != NULL)
                continue;
            if (p->pid != command)
                (void)kill(p->pid, number);
            if (p->state == 'T' && continues && !is_final)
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

bool descendants_have_foreign(const struct descendants *d)
{
    struct processes tree = list_tree(d, SELECT_ALL);
    bool is_found = false;
    for (size_t i = 0; i < tree.n && !is_found; i++)
        is_found = kill(tree.list[i].pid, 0) < 0 && errno == EPERM;
    free(tree.list);
    /* With hidepid=, /proc does not show the processes of other users. */
    return is_found || (tree.n == 0 && have_children());
}

void descendants_open_children(struct descendants *d)
{
    char byte;
    d->children_fd = proc_is_ours() ? open("/proc/thread-self/children", O_RDONLY | O_CLOEXEC) : -1;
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

/* ---- Unresponsive processes ------------------------------------------------------------------ */

static uint64_t mask_of(const char *status, const char *name)
{
    const char *line = strstr(status, name);
    return line != NULL ? strtoull(line + strlen(name), NULL, 16) : 0;
}

bool process_has_pending(pid_t pid, int number)
{
    char text[8192];
    if (!read_file(pid, "status", text, sizeof text))
        return false;
    uint64_t pending = mask_of(text, "\nSigPnd:") | mask_of(text, "\nShdPnd:");
    return (pending & ~mask_of(text, "\nSigBlk:") & UINT64_C(1) << (number - 1)) != 0;
}
