/* The process table: caches processes, and finds the ancestors of a caller. */
#include "fs/host/sys/process.h"

#include "fs/host/sys/container.h"
#include "fs/host/sys/process_internal.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/proc.h"
#include "raftstore/base/process_tree.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <uthash.h>

#define THREAD_HINTS 1024u /* A collision only costs a read of /proc. */

/* exec(2) changes a process's name without notice, so a cached name expires.  It is valid for
 * half of the time for which it has not changed, within these bounds. */
#define NAME_VALID_MIN_NS (20 * NS_PER_MS)
#define NAME_VALID_MAX_NS NS_PER_S

struct process_entry {
    struct process_id id; /* Key is id.pid. */
    /* The parent process; its start time is 0 until read. Changes only when the parent exits. */
    struct process_id parent;
    uint32_t session;     /* Session ID. */
    bool has_terminal;    /* The session has a controlling terminal. */
    bool reaper;          /* The process has the name of a known subreaper, which adopts orphans. */
    bool init;            /* PID 1 of a PID namespace, such as a container's. */
    int pidfd;            /* Readable after the exit.  Negative: the errno of pidfd_open(2). */
    bool is_finished;     /* The process has exited, and the pidfd is closed. */
    enum process_end end; /* Valid if `is_finished`. */
    unsigned n_refs;      /* Includes the table's reference. */
    char name[16 + 1];    /* Command name (comm). */
    uint64_t named_ns;    /* Monotonic time at which `name` was read. */
    uint64_t renamed_ns;  /* Monotonic time at which `name` was first seen. */
    bool has_container;   /* `container` has been read. */
    char container[CONTAINER_NAME_BYTES];
    UT_hash_handle hh;
};

struct process_table {
    struct process_entry *by_pid;   /* uthash. */
    unsigned n_max;                 /* The cache is emptied at this size. */
    bool proc_is_ours;              /* /proc is known to belong to the daemon's PID namespace. */
    char name[16 + 1];              /* The command name that was read last. */
    uint32_t leaders[THREAD_HINTS]; /* By thread ID: a process that may have that thread. */
    /* One lock request needs its caller's lineage several times, and verifies it once. */
    struct {
        uint32_t tid;
        uint64_t request; /* See proc_caller_request(). */
        struct lineage lineage;
        bool may_signal; /* process_may_signal() has succeeded for the user `signaler`. */
        uint32_t signaler;
    } caller;
};

struct process_table *process_table_new(void)
{
    struct process_table *t = xcalloc(1, sizeof *t);
    proc_reserve();
    proc_reserve_last_pid();
    return t;
}

static void process_entry_ref(struct process_entry *p)
{
    p->n_refs++;
}

void process_entry_unref(struct process_entry *p)
{
    if (--p->n_refs > 0)
        return;
    if (p->pidfd >= 0)
        (void)close(p->pidfd);
    free(p);
}

static void process_drop(struct process_table *t, struct process_entry *p)
{
    HASH_DEL(t->by_pid, p);
    process_entry_unref(p);
}

static void process_drop_all(struct process_table *t)
{
    struct process_entry *p, *next;
    HASH_ITER(hh, t->by_pid, p, next)
    {
        process_drop(t, p);
    }
}

void process_table_free(struct process_table *t)
{
    if (t == NULL)
        return;
    process_drop_all(t);
    proc_unreserve();
    free(t);
}

/* Empty the cache if it is full.  Invalidates entry pointers that hold no reference. */
static void process_trim(struct process_table *t)
{
    if (HASH_COUNT(t->by_pid) >= t->n_max)
        process_drop_all(t);
}

/* The kernel does not report which processes are child subreapers, so recognize the common
 * subreapers and container init programs by name. */
static bool is_reaper(const char *name)
{
    static const char *const reapers[] = {
        "systemd",
        "init",
        "tini",
        "dumb-init",
        "docker-init",
        "catatonit",
        "containerd-shim",
        "containerd-shim-",
        "conmon",
        "s6-svscan",
        "runsvdir",
        "supervisord",
    };
    for (size_t i = 0; i < sizeof reapers / sizeof reapers[0]; i++)
        if (strncmp(name, reapers[i], 15) == 0) /* comm is truncated to 15 bytes. */
            return true;
    return false;
}

/* Add a running process to the table.  An entry without a pidfd, or with a provisional ID, is
 * valid for one lookup only.
 *
 * Return: as process_read_running(); -ESRCH also if `pid` is not the main thread. */
static int process_read(struct process_table *t, uint32_t pid, struct process_entry **ret)
{
    struct stat_line s;
    struct status_lines status;
    int fd = process_open_pidfd(pid);
    if (fd == -ESRCH)
        return fd;
    /* If descriptors are short, the next process_trim() frees those of the cache. */
    unsigned share = fd < 0 ? 0 : process_descriptor_limit() / PROCESS_CACHE_DIVISOR;
    t->n_max = share < PROCESS_CACHE_MAX ? share : PROCESS_CACHE_MAX;
    proc_keep_status_files(share - t->n_max);
    int status_error = process_read_status(pid, &status);
    int r = process_read_running(pid, fd, &s);
    if (r == 0)
        r = status_error == 0 && status.leader != pid ? -ESRCH : status_error;
    if (r < 0) {
        if (fd >= 0)
            (void)close(fd);
        return r;
    }
    struct process_entry *p = xcalloc(1, sizeof *p);
    p->id = (struct process_id){pid, s.start};
    p->parent.pid = s.parent;
    p->session = s.session;
    p->has_terminal = s.has_terminal;
    p->reaper = is_reaper(s.name);
    memcpy(p->name, s.name, sizeof p->name);
    p->named_ns = p->renamed_ns = clock_mono_ns(clock_system());
    p->init = status.is_init;
    p->pidfd = fd;
    p->n_refs = 1;
    HASH_ADD(hh, t->by_pid, id.pid, sizeof p->id.pid, p);
    *ret = p;
    return 0;
}

/* Find the running process with this pid.  Return: as process_read(). */
static int process_get(struct process_table *t, uint32_t pid, struct process_entry **ret)
{
    struct process_entry *p;
    HASH_FIND(hh, t->by_pid, &pid, sizeof pid, p);
    if (p != NULL && !process_is_provisional(p->id) && pidfd_liveness(p->pidfd) == RUNNING) {
        *ret = p;
        return 0;
    }
    if (p != NULL)
        process_drop(t, p);
    return process_read(t, pid, ret);
}

/* Find the running process with this pid and start time.
 * Return: 0; -ESRCH if it has exited or its pid was reused; another negative errno. */
static int process_find(struct process_table *t, struct process_id id, struct process_entry **ret)
{
    process_trim(t);
    int r = id.pid != 0 ? process_get(t, id.pid, ret) : -ESRCH;
    return r == 0 && !process_equal((*ret)->id, id) ? -ESRCH : r;
}

/* Read the name of a process into `t->name`, which is empty after a failure. */
static bool read_name(struct process_table *t, uint32_t pid)
{
    bool is_read = pid != 0 && process_read_file(pid, "comm", t->name, sizeof t->name) == 0;
    t->name[is_read ? strlen(t->name) - 1 : 0] = '\0'; /* The file ends with a newline. */
    return is_read;
}

const char *process_name(struct process_table *t, struct process_id id)
{
    struct process_entry *p;
    HASH_FIND(hh, t->by_pid, &id.pid, sizeof id.pid, p);
    if (p == NULL)
        return read_name(t, id.pid) ? t->name : "";
    if (!process_equal(p->id, id))
        return "";
    uint64_t now = clock_mono_ns(clock_system());
    uint64_t age_ns = now - p->named_ns;
    bool is_expired = age_ns >= NAME_VALID_MAX_NS ||
                      (age_ns >= NAME_VALID_MIN_NS && age_ns >= (p->named_ns - p->renamed_ns) / 2);
    if (is_expired && read_name(t, id.pid) && pidfd_liveness(p->pidfd) == RUNNING) {
        if (strcmp(p->name, t->name) != 0)
            p->renamed_ns = now;
        memcpy(p->name, t->name, sizeof p->name);
        p->named_ns = now;
    }
    return p->name;
}

bool process_has_thread(uint32_t pid, uint32_t tid)
{
    return syscall(SYS_tgkill, (pid_t)pid, (pid_t)tid, 0) == 0 || errno == EPERM;
}

/* Check that /proc shows the daemon's own PID namespace.
 * Return: 0; -ESRCH if /proc is missing or belongs to another PID namespace; another negative
 * errno. */
static int check_proc(struct process_table *t)
{
    int r = t->proc_is_ours ? 0 : proc_check_namespace();
    t->proc_is_ours = r == 0;
    return r;
}

/* Return the process of a thread other than a main thread, if an earlier lookup has found it;
 * else 0.  Thread IDs are reused, so the kernel must confirm the hint each time. */
static uint32_t hinted_leader(const struct process_table *t, uint32_t tid)
{
    uint32_t leader = t->leaders[tid % THREAD_HINTS];
    if (leader == 0 || leader == tid)
        return 0;
    return syscall(SYS_tgkill, (pid_t)leader, (pid_t)tid, 0) == 0 ? leader : 0;
}

/* Find the running process that thread `tid` belongs to.
 * Return: 0; -ESRCH if it has exited or is outside the daemon's PID namespace; another negative
 * errno. */
static int find_thread(struct process_table *t, uint32_t tid, struct process_entry **ret)
{
    struct status_lines status;
    int r = tid != 0 ? check_proc(t) : -ESRCH;
    if (r < 0)
        return r;
    process_trim(t);
    uint32_t leader = hinted_leader(t, tid);
    if (leader != 0)
        return process_get(t, leader, ret);
    r = process_get(t, tid, ret);
    if (r != -ESRCH)
        return r;
    r = process_read_status(tid, &status);
    if (r < 0)
        return r;
    t->leaders[tid % THREAD_HINTS] = status.leader;
    return status.leader != tid ? process_get(t, status.leader, ret) : -ESRCH;
}

/* Return true if the current request has already identified its caller, the thread `tid`. */
static bool knows_caller(const struct process_table *t, uint32_t tid)
{
    return t->caller.request != 0 && t->caller.request == proc_caller_request(tid);
}

/* Return true if the current request has already identified its caller as this process. */
static bool is_known_caller(const struct process_table *t, struct process_id id)
{
    return knows_caller(t, t->caller.tid) && process_equal(t->caller.lineage.ids[0], id);
}

struct process_id process_of_thread(struct process_table *t, uint32_t tid)
{
    struct process_entry *p;
    if (knows_caller(t, tid))
        return t->caller.lineage.ids[0];
    return find_thread(t, tid, &p) == 0 ? p->id : (struct process_id){0, 0};
}

uint32_t process_pid_of_thread(const struct process_table *t, uint32_t tid)
{
    return knows_caller(t, tid) ? t->caller.lineage.ids[0].pid : process_leader_of(tid);
}

/* Return true if `id`, which has the pid of the child's parent, is that parent. */
static bool is_parent_of(struct process_id id, const struct process_entry *child)
{
    if (process_is_provisional(id))
        return process_parent_of(child->id.pid) == id.pid;
    /* A parent that is younger than its child has a recycled pid. */
    return child->parent.start != 0 ? id.start == child->parent.start : id.start <= child->id.start;
}

/* Find the parent of `*p`.  A cached parent is valid while it runs, because the kernel reparents a
 * child only when its parent exits.  In that case `*p` is replaced by a fresh entry.
 *
 * Return: as process_read_file(); -ESRCH also if the parent is outside the daemon's PID namespace. */
static int
process_parent(struct process_table *t, struct process_entry **p, struct process_entry **ret)
{
    for (int attempt = 0; attempt < 3 && (*p)->parent.pid != 0; attempt++) {
        struct process_entry *child = *p, *parent;
        int r = process_get(t, child->parent.pid, &parent);
        if (r < 0 && r != -ESRCH)
            return r;
        if (r == 0 && is_parent_of(parent->id, child)) {
            if (!process_is_provisional(parent->id))
                child->parent.start = parent->id.start;
            *ret = parent;
            return 0;
        }
        struct process_id id = child->id;
        process_drop(t, child);
        r = process_read(t, id.pid, p);
        if (r < 0 || !process_equal((*p)->id, id))
            return r < 0 ? r : -ESRCH;
    }
    return -ESRCH;
}

/* Guess whether `parent` adopted `p` as an orphan.  An adoptive parent did not start the process,
 * so it must not inherit the process's locks. */
static bool is_adopted(const struct process_entry *p, const struct process_entry *parent)
{
    if (parent->reaper)
        return true;
    if (p->session == parent->session)
        return false; /* Even if the parent is a script that runs as PID 1 of a container. */
    /* The sessions differ.  A session leader may still have its original parent, with two
     * exceptions: a container's init adopts all orphans, and the process that starts a container is
     * unrelated to the locks inside.  Any other process has lost its original parent. */
    return parent->init || p->init || p->session != p->id.pid;
}

/* A lineage omits the guard of `holdfast run`, whose own session would make the command look adopted. */
static bool is_run_guard(const struct process_entry *p)
{
    return p->session == p->id.pid && strcmp(p->name, PROCESS_RUN_GUARD) == 0;
}

/* Return the cached entry of exactly this process, even if it has exited; NULL if there is none. */
static struct process_entry *process_cached(const struct process_table *t, struct process_id id)
{
    struct process_entry *p;
    HASH_FIND(hh, t->by_pid, &id.pid, sizeof id.pid, p);
    return p != NULL && process_equal(p->id, id) ? p : NULL;
}

/* Fill `l` with a process and its ancestors from the cache, and verify with a single poll(2) that
 * they all still run.
 * Return: false if they must be read from /proc instead. */
static bool cached_lineage(const struct process_table *t, struct process_id id, struct lineage *l)
{
    struct pollfd all[LINEAGE_MAX];
    bool successors_end = false, whole = false;
    l->n = l->n_successors = 0;
    for (struct process_entry *p = process_cached(t, id), *parent; p != NULL && !whole;
         p = parent) {
        if (p->pidfd < 0 || process_is_provisional(p->id))
            return false;
        all[l->n] = (struct pollfd){.fd = p->pidfd, .events = POLLIN};
        l->ids[l->n++] = p->id;
        if (!successors_end)
            l->n_successors = l->n;
        parent = process_cached(t, p->parent);
        if (parent != NULL && is_run_guard(parent))
            parent = process_cached(t, parent->parent);
        successors_end = successors_end || (parent != NULL && is_adopted(p, parent));
        whole = p->parent.pid == 0 || l->n == LINEAGE_MAX;
    }
    return whole && poll(all, l->n, 0) == 0;
}

/* Read a process and its ancestors. Any failed read fails the whole lineage, because with a
 * truncated list of ancestors the daemon would release an auto-renewed lease when a helper exits
 * although its script still runs.
 *
 * Return: as process_read_running(). */
static int read_lineage(struct process_table *t, struct process_id id, struct lineage *l)
{
    struct process_entry *p, *parent;
    bool successors_end = false;
    if (cached_lineage(t, id, l))
        return 0;
    l->n = l->n_successors = 0;
    int r = process_find(t, id, &p);
    if (r < 0)
        return r;
    while (l->n < LINEAGE_MAX) {
        l->ids[l->n++] = p->id;
        if (!successors_end)
            l->n_successors = l->n;
        r = process_parent(t, &p, &parent);
        if (r == 0 && is_run_guard(parent)) {
            struct process_entry *guard = parent;
            r = process_parent(t, &guard, &parent);
        }
        if (r == -ESRCH || r == -EACCES)
            break;
        if (r < 0) {
            l->n = l->n_successors = 0;
            return r;
        }
        successors_end = successors_end || is_adopted(p, parent);
        p = parent;
    }
    return 0;
}

static void copy_caller(const struct process_table *t, struct lineage *ret_lineage)
{
    const struct lineage *known = &t->caller.lineage;
    ret_lineage->n = known->n;
    ret_lineage->n_successors = known->n_successors;
    memcpy(ret_lineage->ids, known->ids, known->n * sizeof known->ids[0]);
}

bool process_lineage(struct process_table *t, struct process_id id, struct lineage *ret_lineage)
{
    if (!is_known_caller(t, id))
        return read_lineage(t, id, ret_lineage) == 0;
    copy_caller(t, ret_lineage);
    return true;
}

static int identify(struct process_table *t, uint32_t tid, struct lineage *ret_lineage)
{
    struct process_entry *p;
    uint32_t leader = hinted_leader(t, tid), pid = leader != 0 ? leader : tid;
    HASH_FIND(hh, t->by_pid, &pid, sizeof pid, p);
    if (p != NULL && t->proc_is_ours && cached_lineage(t, p->id, ret_lineage))
        return 0;
    ret_lineage->n = ret_lineage->n_successors = 0;
    int r = find_thread(t, tid, &p);
    if (r == 0)
        r = read_lineage(t, p->id, ret_lineage);
    return r == -ESRCH ? 0 : r;
}

int process_identify(struct process_table *t, uint32_t tid, struct lineage *ret_lineage)
{
    if (knows_caller(t, tid)) {
        copy_caller(t, ret_lineage);
        return 0;
    }
    int r = identify(t, tid, ret_lineage);
    t->caller.tid = tid;
    t->caller.may_signal = false;
    t->caller.request = ret_lineage->n > 0 ? proc_caller_request(tid) : 0;
    if (t->caller.request != 0)
        t->caller.lineage = *ret_lineage;
    return r;
}

bool process_is_cached(const struct process_table *t, uint32_t pid)
{
    struct process_entry *p;
    HASH_FIND(hh, t->by_pid, &pid, sizeof pid, p);
    return p != NULL && HASH_COUNT(t->by_pid) < t->n_max &&
           cached_lineage(t, p->id, &(struct lineage){0});
}

bool process_alive(struct process_table *t, struct process_id id)
{
    struct process_entry *p;
    return process_find(t, id, &p) != -ESRCH;
}

const char *process_container(struct process_table *t, struct process_id id)
{
    struct process_entry *p = process_cached(t, id);
    if (p == NULL)
        return "";
    if (!p->has_container)
        container_name(p->pidfd, p->container);
    p->has_container = true;
    return p->container;
}

bool process_has_terminal(struct process_table *t, struct process_id id)
{
    struct process_entry *p = process_cached(t, id);
    return (p != NULL || process_find(t, id, &p) == 0) && p->has_terminal;
}

int process_entry_get(struct process_table *t, struct process_id id, struct process_entry **ret)
{
    struct process_entry *p = process_cached(t, id);
    if (p == NULL || (p->pidfd < 0 && !p->is_finished)) {
        int r = process_find(t, id, &p);
        if (r < 0 || p->pidfd < 0)
            return r < 0 ? r : p->pidfd;
    }
    process_entry_ref(p);
    *ret = p;
    return 0;
}

int process_entry_pidfd(const struct process_entry *p)
{
    return p->pidfd;
}

bool process_entry_ended(const struct process_entry *p)
{
    return p->is_finished || pidfd_liveness(p->pidfd) == EXITED;
}

enum process_end process_entry_end(const struct process_entry *p)
{
    return p->is_finished ? p->end : process_read_end(p->id, p->pidfd);
}

void process_entry_finish(struct process_entry *p)
{
    if (p->is_finished)
        return;
    p->end = process_entry_end(p);
    p->is_finished = true;
    (void)close(p->pidfd);
    p->pidfd = -ESRCH;
}

/* The cached pidfd refers to exactly this process, so its start time needs no check. */
static int probe_signal(const struct process_table *t, struct process_id id, uint32_t uid)
{
    const struct process_entry *p = process_cached(t, id);
    return p == nullptr || p->pidfd < 0 ? process_signal(id, uid, 0)
                                        : process_probe_signal(id.pid, p->pidfd, uid);
}

int process_may_signal(struct process_table *t, struct process_id id, uint32_t uid)
{
    if (!is_known_caller(t, id))
        return probe_signal(t, id, uid);
    int r = t->caller.may_signal && t->caller.signaler == uid ? 0 : probe_signal(t, id, uid);
    t->caller.may_signal = r == 0;
    t->caller.signaler = uid;
    return r;
}
