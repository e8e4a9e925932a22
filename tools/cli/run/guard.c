#include "tools/cli/run/guard.h"

#include "raftstore/base/suspend.h"
#include "raftstore/client/deadline.h"
#include "tools/cli/run/run.h"

#include <errno.h>
#include <link.h>
#include <malloc.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

/* The head start of `run` at the deadline.  It is below the clock allowance of a 10 s TTL. */
#define LOSS_DELAY_NS (20 * NS_PER_MS)
#define RESIDENT_NS   (20 * NS_PER_MS) /* A shorter job does not pay for locking memory. */
#define TICK_NS       (50 * NS_PER_MS)
#define SCAN_NS       NS_PER_S /* The interval between scans for processes that have survived. */

struct guard {
    const struct guard_config *config;
    struct job_state *state;
    struct descendants descendants;
    pid_t run;
    pid_t command;     /* 0 once it has been reaped. */
    bool is_orphaned;  /* `run` has died. */
    bool is_in_charge; /* The guard has signaled the loss, so `run` stays stopped. */
    bool has_killed;   /* The guard has killed the job for its locks. */
    uint64_t now_ns;
    uint64_t resident_ns;                /* When to lock memory; 0 afterwards. */
    uint64_t kill_scan_ns, late_scan_ns; /* When the next scans may start. */
    size_t n_processes;    /* Of the job, as of the last scan; 0 unless a renewal is overdue. */
    uint64_t rest_kill_ns; /* When a service's descendants are killed; 0 while its command runs. */
    pid_t mlock_probe;     /* See become_resident(); 0 if there is none. */
    bool may_mlock;
    uint64_t wake_ns;
};

static void notify(const struct guard *g, struct signal_note note)
{
    /* If the socket is full, `run` has enough to read. */
    (void)send(g->config->link_fd, &note, sizeof note, MSG_DONTWAIT | MSG_NOSIGNAL);
}

/* Return whether a time has come, and otherwise wake up then.  0 never comes. */
static bool is_due(struct guard *g, uint64_t at_ns)
{
    if (at_ns > g->now_ns && at_ns < g->wake_ns)
        g->wake_ns = at_ns;
    return at_ns != 0 && at_ns <= g->now_ns;
}

static void on_command_changed(struct guard *g, int status)
{
    struct job_state *s = g->state;
    s->stop_signal = WIFSTOPPED(status) ? WSTOPSIG(status) : 0;
    s->n_stops += WIFSTOPPED(status);
    if (WIFSTOPPED(status) || WIFCONTINUED(status))
        return;
    s->status = status;
    s->has_ended = true;
    g->command = 0;
}

static void reap(struct guard *g)
{
    bool is_news = false;
    int status;
    pid_t pid;
    while ((pid = waitpid(-1, &status, WNOHANG | WUNTRACED | WCONTINUED)) > 0) {
        if (pid == g->mlock_probe) {
            g->mlock_probe = 0;
            g->may_mlock = status == 0;
        }
        g->state->fatal_signals |= child_fatal_signal_bit(status);
        if (pid == g->command)
            on_command_changed(g, status);
        is_news = true;
    }
    g->state->is_empty = pid < 0;
    if (is_news)
        notify(g, (struct signal_note){0});
}

/* A signal to the guard, as from `kill $PPID`, is meant for `run`. */
static void pass_signals(const struct guard *g, int signal_fd)
{
    struct signalfd_siginfo info;
    while (read(signal_fd, &info, sizeof info) == (ssize_t)sizeof info) {
        if (info.ssi_signo != SIGCHLD && info.ssi_pid != (uint32_t)g->run)
            notify(g, (struct signal_note){(int)info.ssi_signo, info.ssi_pid});
    }
}

/* Continue `run` if only the command has been continued or killed.  The signal is repeated, because it
 * may arrive before `run` has stopped. */
static void continue_run(struct guard *g)
{
    if (!g->state->is_following || g->state->stop_signal != 0 || g->is_in_charge || g->is_orphaned)
        return;
    (void)kill(g->run, SIGCONT);
    (void)is_due(g, g->now_ns + TICK_NS);
}

static void kill_job(struct guard *g)
{
    descendants_kill_children(&g->descendants);
    if (g->kill_scan_ns <= g->now_ns) {
        descendants_stop(&g->descendants, SIGKILL, g->command, false);
        g->kill_scan_ns = g->now_ns + SCAN_NS;
    }
    (void)is_due(g, g->kill_scan_ns);
}

/* End what the command of a service has left behind. */
static void end_rest(struct guard *g)
{
    struct job_state *s = g->state;
    if (!s->is_service || !s->has_ended)
        return;
    if (g->rest_kill_ns == 0) {
        g->rest_kill_ns = g->now_ns + s->grace_ms * NS_PER_MS;
        descendants_stop(&g->descendants, SIGTERM, 0, true);
    }
    if (is_due(g, g->rest_kill_ns)) {
        s->has_killed_rest = true;
        kill_job(g);
    }
}

static void end_job(struct guard *g)
{
    struct job_state *s = g->state;
    uint64_t signal_ns = s->signal_boot_ns;
    if (g->is_orphaned || s->has_killed_early || is_due(g, s->kill_boot_ns)) {
        s->command_only = false;
        g->has_killed = true;
        g->is_in_charge |= !atomic_exchange(&s->is_lost, true);
        kill_job(g);
    } else if (signal_ns != 0 && is_due(g, signal_ns + LOSS_DELAY_NS) &&
               !atomic_exchange(&s->is_lost, true)) {
        g->is_in_charge = true;
        s->command_only = false;
        notify(g, (struct signal_note){0});
        if (job_signals_all(s, g->config->loss_signal))
            descendants_stop(&g->descendants, g->config->loss_signal, g->command, false);
        else if (g->command != 0)
            (void)kill(g->command, g->config->loss_signal);
    }
}

/* Return when the next scan may start.  It is assumed to take as long as the one that has just ended,
 * and must not delay the SIGKILL. */
static uint64_t next_scan_ns(const struct guard *g)
{
    uint64_t now_ns = clock_boot_ns(clock_system()), scan_ns = now_ns - g->now_ns;
    uint64_t kill_ns = deadline_kill_start(g->state->kill_boot_ns, g->n_processes);
    uint64_t at_ns = now_ns + MIN(deadline_recount_ns(kill_ns, now_ns + scan_ns), SCAN_NS);
    return at_ns + scan_ns < kill_ns ? at_ns : now_ns + SCAN_NS;
}

/* While a renewal is overdue, find out whether the job can be killed, and how long that takes. */
static void scan_late_job(struct guard *g)
{
    /* A scan can delay the guard's renewals, so it then runs only to time an outstanding SIGKILL. */
    if (g->state->is_keeping && (!g->state->is_lost || g->now_ns >= g->state->kill_boot_ns))
        return;
    if (!g->is_orphaned && !is_due(g, g->state->late_boot_ns)) {
        g->n_processes = 0;
        return;
    }
    if (g->late_scan_ns <= g->now_ns) {
        bool has_foreign;
        g->n_processes = descendants_count(&g->descendants, &has_foreign);
        if (has_foreign && g->config->keep_locks != NULL)
            g->state->is_keeping = true;
        g->late_scan_ns = next_scan_ns(g);
    }
    (void)is_due(g, g->late_scan_ns);
}

/* A large job is killed early, so that its last process ends before the locks expire. */
static void end_large_job(struct guard *g)
{
    struct job_state *s = g->state;
    if (s->is_lost && is_due(g, deadline_kill_start(s->kill_boot_ns, g->n_processes)) &&
        g->now_ns < s->kill_boot_ns) {
        s->has_killed_early = true;
        kill_job(g);
    }
}

/* A process that cannot be stopped, such as one under sudo(8), needs the locks until it exits. */
static void keep_locks(struct guard *g)
{
    if (g->state->is_keeping) {
        g->config->keep_locks(g->config->locks_arg);
        (void)is_due(g, g->now_ns + TICK_NS);
    }
}

static void wait_for_event(struct guard *g, int signal_fd, int timer_fd)
{
    char byte;
    struct pollfd fds[] = {{.fd = g->is_orphaned ? -1 : g->config->link_fd, .events = POLLIN},
                           {.fd = signal_fd, .events = POLLIN},
                           {.fd = timer_fd, .events = POLLIN}};
    /* The clock may lag behind CLOCK_BOOTTIME (raftstore/base/suspend.h). */
    uint64_t offset_ns = suspend_offset_ns();
    uint64_t wake_ns = g->wake_ns + (offset_ns != 0 ? suspend_offset_now_ns() - offset_ns : 0);
    struct itimerspec at = {.it_value = {(time_t)(wake_ns / NS_PER_S), (long)(wake_ns % NS_PER_S)}};
    bool has_events =
        timerfd_settime(timer_fd, TFD_TIMER_ABSTIME, &at, NULL) == 0 && signal_fd >= 0;
    (void)poll(fds, 3, has_events ? -1 : (int)(TICK_NS / NS_PER_MS));
    if (fds[0].revents != 0) /* A byte announces new deadlines. */
        g->is_orphaned = recv(fds[0].fd, &byte, 1, MSG_DONTWAIT) <= 0;
}

static pid_t start_command(const struct guard_config *config)
{
    pid_t guard = getpid();
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) < 0)
        return -errno;
    pid_t pid = fork();
    if (pid != 0)
        return pid < 0 ? -errno : pid;
    (void)close(config->link_fd);
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == guard)
        config->become_command(config->arg);
    _exit(EXIT_OS);
}

#define HEAP_BYTES  (256u * 1024u) /* Enough for a scan of several thousand processes. */
#define STACK_BYTES (64u * 1024u)

static int lock_object(struct dl_phdr_info *object, size_t size, void *arg)
{
    const char *name = object->dlpi_name;
    (void)size;
    (void)arg;
    if (name[0] != '\0' && strstr(name, "/libc.") == NULL && object->dlpi_addr != _r_debug.r_ldbase)
        return 0;
    for (unsigned i = 0; i < object->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[i];
        if (segment->p_type == PT_LOAD)
            (void)mlock((const void *)(object->dlpi_addr + segment->p_vaddr), segment->p_memsz);
    }
    return 0;
}

/* Keeps the guard able to act when its job has used up the memory of their control group.  A page fault
 * can then wait indefinitely.
 *
 * mlockall(2) would load all shared libraries, and exceeds an ordinary user's limit of 8 MiB.  Failures
 * are ignored, because a container may allow less than that.  The function must not be inlined, because
 * `stack` stands for the frames of its caller's later calls. */
[[gnu::noinline]] static void resident_lock_memory(const void *shared, size_t size)
{
    char stack[STACK_BYTES] = "";
    (void)mallopt(M_MMAP_MAX, 0);
    (void)mallopt(M_TRIM_THRESHOLD, -1);
    void *volatile reserve = malloc(HEAP_BYTES);
    free(reserve);
    size_t heap_bytes = mallinfo2().arena;
    (void)mlock(stack, sizeof stack);
    (void)mlock(shared, size);
    (void)mlock(&errno, sizeof errno);
    (void)mlock((const char *)sbrk(0) - heap_bytes, heap_bytes);
    (void)dl_iterate_phdr(lock_object, NULL);
}

/* A system call filter can kill a process for calling mlock(2), so a child tries it first. */
static void become_resident(struct guard *g)
{
    if (is_due(g, g->resident_ns)) {
        g->resident_ns = 0;
        descendants_open_children(&g->descendants);
        g->may_mlock = prctl(PR_GET_SECCOMP) <= 0;
        pid_t pid = g->may_mlock ? -1 : fork();
        if (pid == 0) {
            (void)prctl(PR_SET_DUMPABLE, 0);
            (void)mlock(g->state, sizeof *g->state);
            _exit(0);
        }
        g->mlock_probe = pid > 0 ? pid : 0;
    }
    if (g->may_mlock)
        resident_lock_memory(g->state, sizeof *g->state);
    g->may_mlock = false;
}

[[noreturn]] static void exit_as_orphan(const struct guard *g)
{
    if (g->config->free_locks != NULL)
        g->config->free_locks(g->config->locks_arg,
                              child_exit_code(g->has_killed ? SIGKILL : g->state->status));
    _exit(0);
}

void guard_run(const struct guard_config *config)
{
    struct guard g = {.config = config, .state = config->state, .run = getppid()};
    g.state->command = g.command = start_command(config);
    (void)setsid();                   /* Fails only for the leader of a group. */
    helper_rename(PROCESS_RUN_GUARD); /* A mount must recognize it when the command starts. */
    notify(&g, (struct signal_note){0});
    int signal_fd = helper_begin(config->link_fd);
    int timer_fd = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC);
    descendants_init_guard(&g.descendants);
    g.resident_ns = clock_boot_ns(clock_system()) + RESIDENT_NS;
    for (;;) {
        pass_signals(&g, signal_fd);
        reap(&g);
        g.now_ns = clock_boot_ns(clock_system());
        g.wake_ns = g.now_ns + 3600 * NS_PER_S;
        continue_run(&g);
        bool is_over = g.state->is_empty || (g.state->has_ended && g.state->command_only);
        /* A SIGKILL to the group can end the job before `run`, so the guard waits until `run` has
         * either died or killed it. */
        if (is_over && g.is_orphaned)
            exit_as_orphan(&g);
        if (!is_over) {
            become_resident(&g);
            end_job(&g);
            end_rest(&g);
            scan_late_job(&g);
            end_large_job(&g);
            keep_locks(&g);
        }
        wait_for_event(&g, signal_fd, timer_fd);
    }
}
