#include "fs/host/sys/process.h"

#include "fs/host/sys/container.h"
#include "fs/host/sys/locked_proc.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"
#include "raftstore/base/proc.h"
#include "raftstore/base/process_tree.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include <uthash.h>

#define PID_REUSE_TICKS 5u    /* The kernel cannot cycle through all pids in so few clock ticks. */
#define TICK_PIDS_MAX   4096u /* Nor can it start more processes in one tick. */
#define THREAD_HINTS    1024u /* A collision only costs a read of /proc. */
#define SIGHTINGS       8192u /* Likewise. */

/* exec(2) changes a process's name without notice, so a cached name expires.  It is valid for
 * half of the time for which it has not changed, within these bounds. */
#define NAME_VALID_MIN_NS (20 * NS_PER_MS)
#define NAME_VALID_MAX_NS NS_PER_S

/* Argument of PIDFD_GET_INFO, copied from include/uapi/linux/pidfd.h of Linux 6.15 because Debian's
 * headers are older. */
struct pidfd_info_v0 {
    uint64_t mask; /* In: the requested fields.  Out: the valid fields. */
    uint64_t cgroup;
    uint32_t pid, tgid, ppid;
    uint32_t ruid, rgid, euid, egid, suid, sgid, fsuid, fsgid;
    int32_t exit_code; /* Wait status, as from waitpid(). */
};
static_assert(sizeof(struct pidfd_info_v0) == 64, "the kernel's first version has 64 bytes");

#define PIDFD_WANT_USERS  (UINT64_C(1) << 1)
#define PIDFD_WANT_EXIT   (UINT64_C(1) << 3)
#define PIDFD_GET_INFO_V0 _IOWR(0xff, 11, struct pidfd_info_v0)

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

unsigned process_descriptor_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) < 0 || limit.rlim_cur > INT32_MAX)
        return INT32_MAX;
    return (unsigned)limit.rlim_cur;
}

#define INITIAL_PID_NAMESPACE 0xeffffffcu /* Inode number of the initial PID namespace. */

uint64_t process_pid_namespace(void)
{
    struct stat st;
    if (stat("/proc/self/ns/pid", &st) < 0 || st.st_ino == INITIAL_PID_NAMESPACE)
        return 0;
    return st.st_ino;
}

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

/* Interpret the result `n` of reading a file of /proc/PID.
 *
 * Return: 0; -ESRCH if no process has this pid; -EACCES if /proc hides the process; -EWOULDBLOCK if
 * an exec has locked the file; another negative errno if the read failed, which implies nothing
 * about the process. */
static int check_read(uint32_t pid, const char *name, ssize_t n)
{
    if (n == -EWOULDBLOCK)
        return -EWOULDBLOCK;
    if (n > 0)
        return 0;
    if (n == -ESRCH || (kill((pid_t)pid, 0) < 0 && errno == ESRCH))
        return -ESRCH;
    if (n == -ENOENT || n == -EACCES || n == -EPERM) /* hidepid=, or a security module. */
        return -EACCES;
    int error = n < 0 ? (int)-n : EIO;
    LOG_WARN_LIMITED("cannot read /proc; check the daemon's descriptor and memory limits",
                     "path=/proc/%u/%s error=\"%s\"", pid, name, strerror(error));
    return -error;
}

/* Read a small file of /proc/PID that has no lock as a string.  Return: as check_read(). */
static int read_proc(uint32_t pid, const char *name, char *out, size_t size)
{
    return check_read(pid, name, proc_read(pid, name, out, size));
}

/* The fields of /proc/PID/stat that the mount uses. */
struct stat_line {
    char state;       /* State of the main thread; 'Z' if it has exited. */
    uint32_t parent;  /* PID of the parent. */
    uint32_t session; /* Session ID. */
    bool has_terminal;
    uint64_t start;    /* Start time in clock ticks since boot. */
    int n_threads;     /* num_threads, which includes a main thread that has exited. */
    int exit_code;     /* exit_code: the wait status of a zombie. */
    char name[16 + 1]; /* Command name (comm). */
};

/* Return: 0, or -EIO. */
static int parse_stat(const char *text, struct stat_line *ret)
{
    *ret = (struct stat_line){.state = proc_stat_field(text, PROC_STAT_STATE)[0],
                              .parent = (uint32_t)proc_stat_number(text, PROC_STAT_PARENT),
                              .session = (uint32_t)proc_stat_number(text, PROC_STAT_SESSION),
                              .has_terminal = proc_stat_number(text, PROC_STAT_TERMINAL) != 0,
                              .start = proc_stat_number(text, PROC_STAT_START_TICKS),
                              .n_threads = (int)proc_stat_number(text, PROC_STAT_THREADS),
                              .exit_code = (int)proc_stat_number(text, PROC_STAT_EXIT_CODE)};
    proc_stat_name(text, ret->name);
    return proc_stat_field(text, PROC_STAT_START_TICKS)[0] != '\0' ? 0 : -EIO;
}

/* Parse /proc/PID/stat.  Return: as check_read(). */
static int read_stat(uint32_t pid, struct stat_line *ret)
{
    char text[PROC_STAT_BYTES];
    int r = check_read(pid, "stat", locked_proc_read(pid, "stat", text, sizeof text));
    return r < 0 ? r : parse_stat(text, ret);
}

/* Describe a process whose `stat` an exec has locked.  Its terminal stays unknown.
 * Return: as read_proc(). */
static int read_in_exec(uint32_t pid, struct stat_line *ret)
{
    *ret = (struct stat_line){.state = 'S',
                              .parent = process_parent_of(pid),
                              .session = process_job_of((struct process_id){pid, 0}).session,
                              .start = process_seen_now(pid).start | PROCESS_IN_EXEC,
                              .n_threads = 1};
    int r = read_proc(pid, "comm", ret->name, sizeof ret->name);
    ret->name[strcspn(ret->name, "\n")] = '\0';
    return r;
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

/* The fields of /proc/PID/status that the mount uses. */
struct status_lines {
    uint32_t leader; /* Tgid: the process that the thread belongs to. */
    bool is_init;    /* The process is PID 1 of its innermost PID namespace. */
};

/* Parse /proc/TID/status.  Return: as read_proc(). */
static int read_status(uint32_t tid, struct status_lines *ret)
{
    char text[4096];
    int r = read_proc(tid, "status", text, sizeof text);
    if (r < 0)
        return r;
    const char *ids = proc_value(text, "NSpid"); /* One for each namespace, the innermost last. */
    const char *last = memrchr(ids, '\t', strcspn(ids, "\n"));
    ret->is_init = strtoul(last != NULL ? last : ids, NULL, 10) == 1;
    ret->leader = (uint32_t)strtoul(proc_value(text, "Tgid"), NULL, 10);
    return ret->leader != 0 ? 0 : -EIO;
}

/* Return: a pidfd (close-on-exec); -ESRCH if no process has this pid; another negative errno. */
static int open_pidfd(uint32_t pid)
{
    int fd = (int)syscall(SYS_pidfd_open, (pid_t)pid, 0u);
    if (fd >= 0)
        return fd;
    int error = errno;
    /* EINVAL and ENOENT mean that `pid` is a thread other than the main thread. */
    if (error == ESRCH || error == EINVAL || error == ENOENT)
        return -ESRCH;
    LOG_WARN_LIMITED("cannot open a pidfd; check the daemon's descriptor and memory limits",
                     "pid=%u error=\"%s\"", pid, strerror(error));
    return -error;
}

enum liveness { RUNNING, EXITED, UNKNOWN };

static enum liveness pidfd_liveness(int pidfd)
{
    struct pollfd p = {.fd = pidfd, .events = POLLIN};
    int n = pidfd >= 0 ? poll(&p, 1, 0) : -1;
    return n < 0 ? UNKNOWN : n > 0 ? EXITED : RUNNING;
}

/* Read /proc/PID/stat of a running process.  If the pidfd was opened earlier and the process still
 * runs afterwards, the data cannot belong to another process with the same pid.
 *
 * @pidfd: negative if none could be opened.
 * Return: as read_proc(); -ESRCH also for a zombie.  During an exec, the start may be provisional. */
static int read_running(uint32_t pid, int pidfd, struct stat_line *ret)
{
    int r = read_stat(pid, ret);
    if (r == -EWOULDBLOCK)
        r = read_in_exec(pid, ret);
    enum liveness liveness = pidfd_liveness(pidfd);
    /* The state is that of the main thread, which may exit before the other threads. */
    if (r == 0 && liveness == UNKNOWN && (ret->state == 'Z' || ret->state == 'X') &&
        ret->n_threads <= 1)
        liveness = EXITED;
    return liveness == EXITED ? -ESRCH : r;
}

/* Add a running process to the table.  An entry without a pidfd, or with a provisional ID, is
 * valid for one lookup only.
 *
 * Return: as read_running(); -ESRCH also if `pid` is not the main thread. */
static int process_read(struct process_table *t, uint32_t pid, struct process_entry **ret)
{
    struct stat_line s;
    struct status_lines status;
    int fd = open_pidfd(pid);
    if (fd == -ESRCH)
        return fd;
    /* If descriptors are short, the next process_trim() frees those of the cache. */
    unsigned share = fd < 0 ? 0 : process_descriptor_limit() / PROCESS_CACHE_DIVISOR;
    t->n_max = share < PROCESS_CACHE_MAX ? share : PROCESS_CACHE_MAX;
    proc_keep_status_files(share - t->n_max);
    int status_error = read_status(pid, &status);
    int r = read_running(pid, fd, &s);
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
    bool is_read = pid != 0 && read_proc(pid, "comm", t->name, sizeof t->name) == 0;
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
    r = read_status(tid, &status);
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
 * Return: as read_proc(); -ESRCH also if the parent is outside the daemon's PID namespace. */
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
 * Return: as read_running(). */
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

struct process_job process_job_of(struct process_id id)
{
    pid_t group = getpgid((pid_t)id.pid), session = getsid((pid_t)id.pid);
    return (struct process_job){group > 0 ? (uint32_t)group : 0,
                                session > 0 ? (uint32_t)session : 0};
}

/* Get the wait status of a process that its parent has already reaped. */
static bool reaped_status(int pidfd, int *ret)
{
    struct pidfd_info_v0 info = {.mask = PIDFD_WANT_EXIT};
    if (ioctl(pidfd, PIDFD_GET_INFO_V0, &info) < 0 || (info.mask & PIDFD_WANT_EXIT) == 0)
        return false;
    *ret = info.exit_code;
    return true;
}

/* Get the wait status of a process that has exited but has not been reaped. */
static bool zombie_status(struct process_id id, int *ret)
{
    char text[PROC_STAT_BYTES];
    struct stat_line s;
    int fd = open_pidfd(id.pid);
    enum liveness liveness = pidfd_liveness(fd);
    if (fd >= 0)
        (void)close(fd);
    if (fd == -ESRCH || liveness == RUNNING)
        return false;
    /* A zombie cannot exec, and its parent may reap it while a helper thread waits for a CPU. */
    (void)(liveness == EXITED ? proc_read : locked_proc_read)(id.pid, "stat", text, sizeof text);
    if (parse_stat(text, &s) < 0 || !process_start_matches(id, s.start) || s.state != 'Z')
        return false;
    *ret = s.exit_code;
    return true;
}

static enum process_end end_of(int status)
{
    if (WIFSIGNALED(status))
        return PROCESS_KILLED;
    return WEXITSTATUS(status) == 0 ? PROCESS_ENDED_WELL : PROCESS_FAILED;
}

enum process_end process_entry_end(const struct process_entry *p)
{
    int status = 0;
    if (p->is_finished)
        return p->end;
    /* The third attempt covers a process that was reaped between the first two. */
    if (!reaped_status(p->pidfd, &status) && !zombie_status(p->id, &status) &&
        !reaped_status(p->pidfd, &status))
        return PROCESS_ENDED_WELL;
    return end_of(status);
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

enum process_end process_end_of(struct process_id id)
{
    int status = 0;
    return zombie_status(id, &status) ? end_of(status) : PROCESS_ENDED_WELL;
}

static bool is_root_for(uint32_t pid, uint32_t uid)
{
    FILE *map = proc_open(pid, "uid_map");
    uint32_t inner, outer;
    bool is_root = false;
    while (map != NULL && !is_root && fscanf(map, "%u %u %*u", &inner, &outer) == 2)
        is_root = inner == 0 && outer == uid;
    if (map != NULL)
        proc_close(map);
    return is_root;
}

/* Check that the user `uid` may signal a process.  Return: as read_proc(), or -EPERM. */
static int check_signal_permission(uint32_t pid, uint32_t uid)
{
    char text[1024];
    uint32_t real, saved;
    if (uid == 0 || (uid == getuid() && uid == geteuid())) /* The kernel's own check suffices. */
        return 0;
    int r = read_proc(pid, "status", text, sizeof text);
    if (r < 0)
        return r;
    bool is_known = sscanf(proc_value(text, "Uid"), "%u %*u %u", &real, &saved) == 2;
    return (is_known && (uid == real || uid == saved)) || is_root_for(pid, uid) ? 0 : -EPERM;
}

struct process_id process_seen_now(uint32_t pid)
{
    uint64_t tick_ns = NS_PER_S / (uint64_t)sysconf(_SC_CLK_TCK);
    struct timespec t;
    (void)clock_gettime(CLOCK_BOOTTIME, &t); /* Start times count suspends, even with `local`. */
    uint64_t boot_ns = (uint64_t)t.tv_sec * NS_PER_S + (uint64_t)t.tv_nsec;
    return (struct process_id){pid, PROCESS_SEEN | boot_ns / tick_ns};
}

/* Many children of a job can be in an exec at once.  This check saves most of the delays that their
 * locked `stat` files would cause. */
static bool is_in_exec(uint32_t pid)
{
    struct proc_memory memory = proc_memory(pid);
    return memory.total > 0 && memory.text == 0;
}

/* What the search for a job has learned about a process.  The mount polls the members of a job, and
 * must not wait for a helper thread each time.  The kernel gives /proc/PID a new inode for each
 * process, so the record is valid while that inode stays. */
struct sighting {
    uint32_t pid;
    uint64_t ino;
    struct timespec created; /* That of the inode, because inode numbers wrap around. */
    uint64_t ticks;          /* When the process was first seen. */
    uint64_t start;          /* 0 until it has been read. */
};

/* Return the record of the process that has `pid` now.  It is valid until the next call. */
static struct sighting *sighting_of(uint32_t pid)
{
    static struct sighting sightings[SIGHTINGS];
    struct sighting *s = &sightings[pid % SIGHTINGS];
    char path[32];
    struct stat st = {0};
    (void)snprintf(path, sizeof path, "/proc/%u", pid);
    if (stat(path, &st) < 0 || s->pid != pid || s->ino != st.st_ino ||
        s->created.tv_sec != st.st_ctim.tv_sec || s->created.tv_nsec != st.st_ctim.tv_nsec)
        *s = (struct sighting){pid, st.st_ino, st.st_ctim, process_ticks(process_seen_now(pid)), 0};
    return s;
}

struct job_origin job_origin_now(uint32_t pid)
{
    uint64_t ticks = process_seen_now(0).start - PROCESS_SEEN;
    pid_t session = pid != 0 ? getsid((pid_t)pid) : 0;
    return (struct job_origin){ticks, proc_last_pid(), session > 0 ? (uint32_t)session : 0};
}

bool process_started_since(uint32_t pid, struct job_origin origin)
{
    struct sighting *seen = sighting_of(pid);
    struct stat_line s;
    if (seen->start == 0) {
        if (is_in_exec(pid) || read_stat(pid, &s) < 0)
            return true;
        seen->start = s.start;
    }
    /* The subtraction also yields a large number for a PID that has wrapped around. */
    return seen->start != origin.ticks ? seen->start > origin.ticks
                                       : origin.last_pid - pid > TICK_PIDS_MAX;
}

/* Check that `id` still runs.  Return: as read_running(). */
static int check_running(struct process_id id, int pidfd)
{
    struct sighting *seen = sighting_of(id.pid);
    struct stat_line s;
    enum liveness liveness = pidfd_liveness(pidfd);
    if (liveness == EXITED)
        return -ESRCH;
    bool was_seen =
        (id.start & PROCESS_SEEN) != 0 && seen->ticks <= process_ticks(id) + PID_REUSE_TICKS;
    if ((liveness == RUNNING && was_seen) || (seen->start == 0 && is_in_exec(id.pid)))
        return 0;
    /* Without a pidfd, only `stat` shows whether the process is a zombie. */
    if (liveness == UNKNOWN || seen->start == 0) {
        int r = read_running(id.pid, pidfd, &s);
        if (r < 0 || (s.start & PROCESS_IN_EXEC) != 0)
            return r;
        seen->start = s.start;
    }
    return process_start_matches(id, seen->start) ? 0 : -ESRCH;
}

int process_signal(struct process_id id, uint32_t uid, int number)
{
    int fd = id.pid == 0 ? -ESRCH : open_pidfd(id.pid);
    if (fd == -ESRCH)
        return fd;
    int r = check_running(id, fd);
    if (r == 0)
        r = check_signal_permission(id.pid, uid);
    /* Without a pidfd, the check of the start time just above is what guards against pid reuse. */
    if (r == 0 && (fd >= 0 ? syscall(SYS_pidfd_send_signal, fd, number, NULL, 0u)
                           : kill((pid_t)id.pid, number)) < 0)
        r = -errno;
    if (fd >= 0)
        (void)close(fd);
    return r;
}

/* Return true if `uid` is the real or saved user of a process, and /proc shows that process.  This
 * costs a fraction of reading `status`, but the ioctl needs Linux 6.13. */
static bool is_user_of(const struct process_entry *p, uint32_t uid)
{
    struct pidfd_info_v0 info = {.mask = PIDFD_WANT_USERS};
    if (ioctl(p->pidfd, PIDFD_GET_INFO_V0, &info) < 0 || (info.mask & PIDFD_WANT_USERS) == 0)
        return false;
    char path[32];
    (void)snprintf(path, sizeof path, "/proc/%u/status", p->id.pid);
    return (uid == info.ruid || uid == info.suid) && access(path, R_OK) == 0;
}

/* The cached pidfd refers to exactly this process, so its start time needs no check. */
static int probe_signal(const struct process_table *t, struct process_id id, uint32_t uid)
{
    const struct process_entry *p = process_cached(t, id);
    if (p == nullptr || p->pidfd < 0)
        return process_signal(id, uid, 0);
    int r = uid == 0 || is_user_of(p, uid) ? 0 : check_signal_permission(id.pid, uid);
    return r == 0 && syscall(SYS_pidfd_send_signal, p->pidfd, 0, NULL, 0u) < 0 ? -errno : r;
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
