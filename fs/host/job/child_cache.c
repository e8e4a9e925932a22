#include "fs/host/job/child_cache.h"

#include "fs/host/job/membership.h"
#include "raftstore/base/proc.h"

#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#define CHEAP_THREADS 4u   /* Listing this many threads costs no more than using the cache. */
#define REFRESH_READS 256u /* For the threads, and again for the parents. */
#define NO_PARENT     UINT32_MAX

struct fork_mark child_cache_mark(struct child_cache *c, uint32_t last_pid)
{
    struct fork_mark now = {c->now.era, last_pid, clock_mono_ns(clock_system())};
    /* The kernel needs more than a second to cycle through all PIDs. */
    if (now.era == 0 || last_pid < c->now.last_pid || now.mono_ns - c->now.mono_ns > NS_PER_S) {
        now.era++;
        c->read_pid = last_pid;
    }
    c->now = now;
    return last_pid != 0 ? now : (struct fork_mark){0};
}

bool fork_mark_differs(struct fork_mark earlier, struct fork_mark later)
{
    return earlier.era == 0 || earlier.era != later.era || earlier.last_pid != later.last_pid ||
           earlier.mono_ns / NS_PER_S != later.mono_ns / NS_PER_S;
}

static struct known_parent *known_parent(struct child_cache *c, uint32_t pid)
{
    struct known_parent *k = &c->parents[pid % CHILD_CACHE_PARENTS];
    return k->era == c->now.era && k->pid == pid ? k : NULL;
}

/* Return: NO_PARENT if the process has exited or cannot be read. */
static uint32_t parent_of(struct child_cache *c, uint32_t pid)
{
    const struct known_parent *k = known_parent(c, pid);
    uint32_t parent =
        k != NULL ? k->parent : (uint32_t)proc_status_number(pid, "PPid", 10, NO_PARENT);
    if (parent != NO_PARENT)
        c->parents[pid % CHILD_CACHE_PARENTS] = (struct known_parent){c->now.era, pid, parent};
    return parent;
}

static void family_reset(struct family *f, uint32_t pid)
{
    free(f->children.ids);
    *f = (struct family){.pid = pid};
}

static bool is_listed(const struct child_cache *c, const struct family *f)
{
    bool may_be_reused = f->pid > f->seen.last_pid && f->pid <= c->now.last_pid;
    return f->is_listed && f->seen.era == c->now.era && !may_be_reused;
}

static void list_threads(const struct child_cache *c, struct family *f)
{
    f->children.n = 0;
    f->seen = c->now;
    /* child_cache_list() finds adopted orphans in a file that not every kernel has. */
    f->is_listed = process_list_children(f->pid, JOB_FEW_THREADS, &f->children) &&
                   access("/proc/thread-self/children", F_OK) == 0;
}

/* Update a listed family with the processes after the PID `first`.
 * Return: false if that fails, or needs more than `n_reads_max` reads. */
static bool add_new(struct child_cache *c, struct family *f, uint32_t first, size_t n_reads_max)
{
    struct id_list started = {0};
    size_t n_unknown = 0, n_kept = 0;
    bool is_complete = process_list_range(first, c->now.last_pid, SIZE_MAX, &started) == 0;
    for (size_t i = 0; i < started.n; i++)
        n_unknown += known_parent(c, started.ids[i]) == NULL;
    is_complete &= n_unknown <= n_reads_max;
    /* A PID in the range may have passed from a former child to another process. */
    for (size_t i = 0; i < f->children.n; i++) {
        if (f->children.ids[i] <= first || f->children.ids[i] > c->now.last_pid)
            f->children.ids[n_kept++] = f->children.ids[i];
    }
    f->children.n = n_kept;
    for (size_t i = 0; i < started.n && is_complete; i++) {
        uint32_t pid = started.ids[i], parent = parent_of(c, pid);
        if (parent == f->pid)
            id_list_add(&f->children, pid);
        is_complete = parent != NO_PARENT || !process_has_thread(pid, pid);
    }
    free(started.ids);
    pid_list_compact(&f->children);
    f->seen = c->now;
    return is_complete;
}

void child_cache_watch(struct child_cache *c, uint32_t pid)
{
    struct family *f = &c->families[pid % CHILD_CACHE_FAMILIES];
    /* Short-lived lockers must not displace a service. */
    if (f->pid != pid && !is_listed(c, f))
        family_reset(f, pid);
}

void child_cache_refresh(struct child_cache *c)
{
    struct id_list started = {0};
    size_t n_reads = 0;
    bool has_listed = false;
    if (child_cache_mark(c, proc_last_pid()).era == 0)
        return;
    for (struct family *f = c->families; f < c->families + CHILD_CACHE_FAMILIES; f++) {
        if (f->pid != 0 && !process_has_thread(f->pid, f->pid))
            family_reset(f, 0);
        bool may_have_grown = f->seen.era != c->now.era || f->seen.last_pid != c->now.last_pid;
        if (f->pid != 0 && !is_listed(c, f) && may_have_grown && n_reads < REFRESH_READS) {
            size_t n_threads = process_count_threads(f->pid);
            f->seen = c->now;
            f->is_listed = false;
            if (n_threads > CHEAP_THREADS)
                list_threads(c, f);
            n_reads += MIN(n_threads, JOB_FEW_THREADS);
        }
        has_listed |= is_listed(c, f);
    }
    if (has_listed)
        (void)process_list_range(c->read_pid, c->now.last_pid, REFRESH_READS, &started);
    for (size_t i = 0; i < started.n; i++)
        (void)parent_of(c, started.ids[i]);
    c->read_pid = started.n == REFRESH_READS ? started.ids[started.n - 1] : c->now.last_pid;
    free(started.ids);
}

bool child_cache_list(
    struct child_cache *c, struct fork_mark opened, uint32_t pid, uint32_t tid, struct id_list *out)
{
    struct family *f = &c->families[pid % CHILD_CACHE_FAMILIES];
    size_t n_threads = pid != 0 && opened.era == c->now.era ? process_count_threads(pid) : 0;
    /* The first living thread adopts orphans.  It is unknown once the main thread has exited. */
    if (n_threads <= CHEAP_THREADS || proc_memory(pid).total == 0)
        return false;
    if (f->pid != pid)
        family_reset(f, pid);
    /* The kernel assigns a PID before /proc shows the process, so an earlier read may have missed a
     * child.  The range therefore covers all PIDs since the open, whose processes can have the file. */
    uint32_t first = MIN(f->seen.last_pid, opened.last_pid);
    if (!is_listed(c, f) || !add_new(c, f, first, MIN(n_threads, JOB_FEW_THREADS)))
        list_threads(c, f);
    for (size_t i = 0; i < f->children.n; i++)
        id_list_add(out, f->children.ids[i]);
    (void)process_list_children(pid, 0, out);
    if (tid != pid)
        (void)process_list_children(tid, 0, out);
    return true;
}

void child_cache_deinit(struct child_cache *c)
{
    for (unsigned i = 0; i < CHILD_CACHE_FAMILIES; i++)
        family_reset(&c->families[i], 0);
}
