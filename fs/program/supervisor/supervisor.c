#include "fs/program/supervisor/supervisor.h"

#include "fs/calls/proxy/socket_dir.h"
#include "fs/program/supervisor/daemon_link.h"
#include "fs/program/supervisor/lost_signal.h"
#include "fs/program/supervisor/mount_takeover.h"
#include "fs/program/supervisor/standby.h"
#include "fs/program/supervisor/watchdog.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"
#include "raftstore/base/notify.h"
#include "raftstore/base/proc.h"
#include "raftstore/client/resume.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define EXIT_FAILED 32 /* The exit status that mount(8) defines for a mount failure. */
#define REAP_MS     50 /* Time allowed for a killed daemon to close its descriptors. */
/* Restarts are delayed after this many consecutive daemons have died soon after starting. */
#define BACKOFF_AFTER_DEATHS 4u
#define BACKOFF_FIRST_MS     10u /* First restart delay; doubles with each death. */
#define BACKOFF_MAX_MS       500u
#define FORK_PAUSE_MS        50 /* Delay before retrying a failed fork(). */

struct supervisor {
    const struct supervisor_config *config;
    int signal_fd;
    int stat_fd;      /* The supervisor's /proc/self/stat, for its daemons to read. */
    int records_fd;   /* The memfd with the mount's saved state; -1: none. */
    int fuse_fd;      /* /dev/fuse; -1 before mounting and after the mount is closed. */
    int link_fd;      /* Socket to the daemon. */
    int pid_fd;       /* The daemon's pidfd; -1 if unavailable. */
    int offer_fd;     /* Socket on which takeover requests arrive; -1: none. */
    int requester_fd; /* Socket to the program that requested a takeover, or -1. */
    struct socket_dir place;
    struct watchdog watchdog;
    enum watchdog_verdict stall; /* WATCHDOG_OK unless the watchdog killed this daemon. */
    struct holders holders;      /* Empty while a daemon is ready and on time. */
    pid_t pid;
    int end_signal; /* The termination signal received, or 0. */
    bool foreign;   /* The saved state comes from another program, perhaps of another version. */
    bool reported;  /* config->on_ready() was called. */
    bool mounted;   /* A mount exists that a new daemon can resume. */
    bool ready;     /* The current daemon is serving. */
    bool over;      /* The mount is shutting down: start no more daemons. */
    bool upgrade;   /* SIGUSR2 requested a live upgrade. */
    bool restart;   /* SIGUSR1 announced a restart by systemd. */
    /* SIGTERM arrived for a restart by systemd, which holds the descriptors: exit without
     * unmounting. */
    bool left;
    uint64_t ready_boot_ns; /* When the current daemon became ready. */
    bool has_session;       /* The mount's session was live when `until_boot_ns` was set. */
    uint64_t until_boot_ns; /* Deadline for the next daemon to become ready. */
    unsigned n_deaths;      /* Number of consecutive daemons that died soon after starting. */
    unsigned n_crashes;     /* Consecutive daemon crashes. */
    unsigned n_unexplained; /* See struct inheritance. */
    unsigned n_explained;
    struct active_request fatal;
    bool killed; /* The last daemon died of a SIGKILL that was not due to a hang. */
};

static uint64_t now(void)
{
    return clock_boot_ns(clock_system());
}

static void close_fd(int *fd)
{
    if (*fd >= 0)
        (void)close(*fd);
    *fd = -1;
}

/* ---- Starting a daemon ---- */

static int begin_signals(struct supervisor *k)
{
    sigset_t set;
    /* If SIGCHLD were ignored, the daemon's exit status would be lost. */
    (void)signal(SIGCHLD, SIG_DFL);
    (void)sigemptyset(&set); /* These calls fail only for invalid signal numbers. */
    (void)sigaddset(&set, SIGTERM);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGHUP);
    (void)sigaddset(&set, SIGUSR1);
    (void)sigaddset(&set, SIGUSR2);
    (void)sigaddset(&set, SIGCHLD);
    (void)sigaddset(&set, SIGCONT); /* A daemon inherits the mask. */
    if (sigprocmask(SIG_BLOCK, &set, NULL) < 0)
        return -errno;
    k->signal_fd = signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
    return k->signal_fd < 0 ? -errno : 0;
}

/* Create the memfd for the mount's saved state.  If that fails, the daemon cannot be restarted, and
 * the mount stops when the first daemon exits. */
static void begin_records(struct supervisor *k)
{
    struct records *r;
    int error = records_new(&r);
    if (error == 0) {
        k->records_fd = fcntl(records_fd(r), F_DUPFD_CLOEXEC, 0);
        records_close(r);
    }
    if (k->records_fd < 0)
        LOG_WARN(
            "cannot save the mount's state: out of memory; the mount will end with its daemon, "
            "because a daemon cannot be restarted without that state",
            "error=%d", -error);
}

/* Create the socket for local clients unless it already exists.  The mount also works without it.
 */
static void ensure_socket(struct supervisor *k)
{
    char *message = NULL;
    if (k->place.socket != NULL && access(k->place.socket, F_OK) == 0)
        return;
    if (socket_dir_acquire(&k->place, k->config->dir, k->config->options->allow_other, &message) <
        0)
        LOG_WARN("cannot create the mount's socket; holdfast(1) must connect to the nodes directly",
                 "why=%s", log_quote(bytes_str(message)));
    free(message);
    mount_takeover_offer_socket(k->offer_fd, k->place.listen_fd);
}

static void close_socket(struct supervisor *k)
{
    socket_dir_release(&k->place);
    mount_takeover_offer_socket(k->offer_fd, -1);
}

/* Run the daemon in the forked child.  Return: its exit status. */
static int run_daemon(struct supervisor *k, int link_fd, pid_t supervisor_pid)
{
    struct daemon_link link;
    struct inheritance i = {.link = &link,
                            .supervisor = supervisor_pid,
                            .journal = k->holders.journal,
                            .fuse_fd = k->fuse_fd,
                            .socket_fd = k->place.listen_fd,
                            .socket_path = k->place.socket,
                            .killed = k->killed,
                            .n_crashes = k->n_crashes,
                            .n_unexplained = k->n_unexplained,
                            .n_explained = k->n_explained,
                            .fatal = k->fatal,
                            .foreign = k->foreign};
    /* SIGCONT also reaches a stopped daemon.  The call fails only for an invalid signal number. */
    (void)prctl(PR_SET_PDEATHSIG, stop_plan_applies(k->config->options, true) ? SIGCONT : SIGKILL);
    if (getppid() != supervisor_pid)
        return EXIT_FAILED;
    close_fd(&k->signal_fd);
    close_fd(&k->link_fd);
    close_fd(&k->pid_fd);
    close_fd(&k->place.lock_fd); /* A dead daemon must not keep the directory locked. */
    mount_takeover_forget(k->offer_fd);
    lost_signal_clear(&k->holders);
    int r = k->records_fd >= 0 ? records_open(k->records_fd, &i.records) : 0;
    if (r < 0 && k->fuse_fd >= 0) {
        LOG_ERROR("cannot read the mount's saved state", "error=%d", -r);
        return EXIT_FAILED;
    }
    daemon_link_open(&link, link_fd, k->stat_fd);
    int status =
        k->config->run(k->config->arg, &i); /* The link stays open until the process exits. */
    records_close(i.records);
    socket_dir_unlock(&k->place);
    return status;
}

/* Fork a daemon.
 * Return: 1 in the supervisor; 0 in the child after the daemon has finished, with *ret_status set;
 * or a negative errno. */
static int start(struct supervisor *k, int *ret_status)
{
    int fds[2];
    pid_t supervisor_pid = getpid();
    ensure_socket(k);
    crash_context_leave((struct active_request){0});
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) < 0)
        return -errno;
    k->pid = fork();
    if (k->pid < 0) {
        int error = -errno;
        (void)close(fds[0]);
        (void)close(fds[1]);
        return error;
    }
    if (k->pid == 0) {
        (void)close(fds[0]);
        *ret_status = run_daemon(k, fds[1], supervisor_pid);
        return 0;
    }
    (void)close(fds[1]);
    k->link_fd = fds[0];
    k->pid_fd = (int)syscall(SYS_pidfd_open, k->pid, 0);
    k->ready = false;
    k->stall = WATCHDOG_OK;
    watchdog_start(&k->watchdog, k->pid, k->until_boot_ns, now());
    if (k->end_signal != 0)
        (void)kill(k->pid, k->end_signal);
    return 1;
}

/* ---- Monitoring the daemon ---- */

static void on_ready(struct supervisor *k, const struct daemon_link_message *m)
{
    k->ready = m->number != 0;
    k->ready_boot_ns = now();
    if (!k->reported)
        k->config->on_ready(k->config->arg, k->ready, m->has_text ? m->text : NULL);
    if (k->ready && k->foreign)
        live_upgrade_unstore();
    if (k->ready && k->holders.live_fd < 0) /* An earlier heartbeat's deadline stays armed. */
        lost_signal_expect(&k->holders, k->records_fd, STOP_NEVER);
    if (k->ready)
        k->holders.journal->is_incomplete = false;
    k->foreign &= !k->ready;
    k->reported = true;
    k->mounted |= k->ready;
}

/* Open the saved state of a dead daemon.  Return: 0, or a negative errno. */
static int open_records(const struct supervisor *k, struct records **ret_records)
{
    int fd = fcntl(k->records_fd, F_DUPFD_CLOEXEC, 0);
    int error = fd < 0 ? -errno : records_open(fd, ret_records);
    if (error < 0)
        close_fd(&fd);
    return error;
}

/* Shut down the mount.  When the last /dev/fuse descriptor is closed, the kernel fails all pending
 * requests, including those of dead daemons' threads. */
static void close_mount(struct supervisor *k)
{
    lost_signal_send_final(&k->holders);
    struct records *records = NULL;
    /* A daemon that shuts down normally logs the lost locks itself. */
    if (k->mounted && !k->over && open_records(k, &records) == 0) {
        lost_signal_log_final(records);
        records_close(records);
    }
    if (k->restart || k->foreign)
        live_upgrade_unstore();
    close_fd(&k->fuse_fd);
    close_socket(k);
    lost_signal_finish(&k->holders);
}

/* Handle the daemon's pending messages.  Return: false if the daemon has died. */
static bool receive(struct supervisor *k)
{
    struct daemon_link_message m;
    int fd, r;
    while ((r = daemon_link_receive(k->link_fd, &m, &fd)) > 0) {
        if (m.type == DAEMON_LINK_MOUNTED && fd >= 0) {
            close_fd(&k->fuse_fd);
            k->fuse_fd = fd;
        } else if (m.type == DAEMON_LINK_READY) {
            on_ready(k, &m);
        } else if (m.type == DAEMON_LINK_STOPPING) {
            k->over = true;
            watchdog_stop(&k->watchdog);
            if (k->ready) /* The daemon stops the jobs itself. */
                lost_signal_clear(&k->holders);
            close_mount(k);
        } else if (m.type == DAEMON_LINK_HEARTBEAT && k->stall == WATCHDOG_OK) {
            watchdog_heartbeat(&k->watchdog, m.number, now());
            lost_signal_expect(&k->holders, k->records_fd, m.deadline_boot_ns);
        }
    }
    return r != 0;
}

/* Reap all exited children except the current daemon: earlier daemons whose last thread was blocked
 * in the mount, and orphans if the supervisor is PID 1 of a container. */
static void reap_others(const struct supervisor *k)
{
    siginfo_t child = {0};
    while (waitid(P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT) == 0 && child.si_pid != 0 &&
           child.si_pid != k->pid) {
        (void)waitpid(child.si_pid, NULL, 0);
        child.si_pid = 0;
    }
}

/* Handle a signal to the supervisor.  The daemon has not been reaped, so its pid cannot be reused.
 */
static void on_signal(struct supervisor *k, int number)
{
    if (number == SIGCHLD || number == SIGCONT) {
        reap_others(k);
    } else if (number == SIGUSR1) {
        k->restart = k->ready && k->records_fd >= 0 && notify_is_wanted() &&
                     live_upgrade_store(k->config->call, k->fuse_fd, k->records_fd);
        k->holders.journal->has_no_successor = notify_is_wanted() && !k->restart;
    } else if (number == SIGUSR2) {
        k->upgrade = k->records_fd >= 0;
    } else if (number == SIGTERM && k->restart) {
        k->left = true;
        (void)kill(k->pid, SIGKILL);
    } else {
        (void)kill(k->pid, number);
        if (number != SIGHUP)
            k->end_signal = number;
    }
}

static void take_signals(struct supervisor *k)
{
    struct signalfd_siginfo info;
    while (read(k->signal_fd, &info, sizeof info) == (ssize_t)sizeof info)
        on_signal(k, (int)info.ssi_signo);
}

/* Return the time that remains for the next daemon to become ready. */
static uint64_t time_left_ms(const struct supervisor *k)
{
    uint64_t t = now();
    return t < k->until_boot_ns ? (k->until_boot_ns - t) / NS_PER_MS + 1 : 0;
}

/* Return whether to start a live upgrade.  A mount that is shutting down or restarting is not
 * upgraded, because the new program would not know of the pending shutdown or restart. */
static bool is_to_upgrade(const struct supervisor *k)
{
    return k->upgrade && !k->over && !k->restart && k->end_signal == 0;
}

/* Handle a takeover request.  It is refused during startup, shutdown, restart and upgrade, and the
 * requester retries. */
static void on_takeover_request(struct supervisor *k)
{
    int fd = mount_takeover_accept(k->offer_fd);
    bool is_stopping = k->over || k->restart || k->upgrade || k->end_signal != 0;
    bool can_hand_over = k->ready && k->records_fd >= 0 && k->requester_fd < 0;
    if (fd >= 0 && can_hand_over && !is_stopping) {
        k->requester_fd = fd;
        (void)kill(k->pid, SIGKILL);
    } else {
        close_fd(&fd);
    }
}

/* Load the lock holders from the saved state, and set the time by which the next daemon must be
 * ready: the deadline of the mount's session.  If that has passed, or the watchdog killed the
 * daemon, allow at least SUPERVISOR_RESTART_MS: a kill just before the deadline must not end the
 * mount.
 * Return: 0, or a negative errno if the saved state cannot be read. */
static int set_limit(struct supervisor *k)
{
    struct records *r = NULL;
    int error = open_records(k, &r);
    if (error < 0) {
        LOG_ERROR("cannot read the mount's saved state; shutting down the mount", "error=%d",
                  -error);
        return error;
    }
    uint64_t t = now(), deadline_boot_ns = client_records_deadline_boot_ns(r, NULL);
    uint64_t earliest_boot_ns = t + SUPERVISOR_RESTART_MS * NS_PER_MS;
    k->has_session = deadline_boot_ns > t;
    k->until_boot_ns = deadline_boot_ns;
    if (deadline_boot_ns <= t || (k->stall != WATCHDOG_OK && deadline_boot_ns < earliest_boot_ns))
        k->until_boot_ns = earliest_boot_ns;
    lost_signal_load(&k->holders, r);
    records_close(r);
    return 0;
}

/* Kill a daemon that makes no progress.  The daemon exits only when it returns from its current
 * system call, and the next daemon cannot start before that.  A killed daemon no longer writes to
 * the saved state, so if it is slow to exit, the lock holders are loaded now and can be signaled in
 * the meantime. */
static void kill_stalled(struct supervisor *k)
{
    struct pollfd p = {.fd = k->link_fd};
    (void)kill(k->pid, SIGKILL);
    LOG_WARN("replacing a daemon that makes no progress", "pid=%d state=%s timeout_ms=%llu",
             (int)k->pid, watchdog_verdict_name(k->stall),
             (unsigned long long)k->watchdog.timeout_ms);
    watchdog_stop(&k->watchdog);
    if (poll(&p, 1, REAP_MS) == 0 && k->ready)
        (void)set_limit(k);
}

/* Kill the daemon if the watchdog finds it stalled.  Without saved state no other daemon could
 * resume the mount, so a stalled daemon is then left alone. */
static void check_progress(struct supervisor *k)
{
    enum watchdog_verdict verdict = watchdog_check(&k->watchdog, now());
    /* The supervisor itself may have stalled since it last read the heartbeats. */
    if (verdict == WATCHDOG_OK || k->records_fd < 0 ||
        poll(&(struct pollfd){k->link_fd, POLLIN, 0}, 1, 0) > 0)
        return;
    k->stall = verdict;
    kill_stalled(k);
}

/* Return the poll(2) timeout until the next watchdog check, the next signal to a lock holder or, if
 * `limited` is set, the deadline for the daemon to become ready. */
static int poll_timeout_ms(const struct supervisor *k, bool limited)
{
    uint64_t t = now(), due = watchdog_due_boot_ns(&k->watchdog);
    if (lost_signal_due_boot_ns(&k->holders) < due)
        due = lost_signal_due_boot_ns(&k->holders);
    if (limited && k->until_boot_ns < due)
        due = k->until_boot_ns;
    uint64_t ms = due > t ? (due - t) / NS_PER_MS + 1 : 0;
    return ms < INT_MAX ? (int)ms : -1;
}

/* Monitor the daemon until it dies.  Return: false if it did not become ready in time. */
static bool watch(struct supervisor *k)
{
    struct pollfd fds[] = {{.fd = k->link_fd, .events = POLLIN},
                           {.fd = k->signal_fd, .events = POLLIN},
                           {.fd = k->offer_fd, .events = POLLIN}};
    for (;;) {
        bool limited = k->until_boot_ns != 0 && !k->ready;
        lost_signal_send_due(&k->holders, k->records_fd);
        if (limited && time_left_ms(k) == 0)
            return false;
        if (poll(fds, 3, poll_timeout_ms(k, limited)) < 0 && errno != EINTR)
            return false;
        take_signals(k);
        if (!receive(k))
            return true;
        if (is_to_upgrade(k) && k->ready)
            (void)kill(k->pid, SIGKILL);
        if ((fds[2].revents & POLLIN) != 0)
            on_takeover_request(k);
        check_progress(k);
    }
}

/* ---- After the daemon's death ---- */

/* Kill and reap the daemon.  Unless `patient` is set, wait at most REAP_MS, because one of its
 * threads may be blocked in the mount.
 *
 * Return: true if the daemon was reaped. */
static bool reap(struct supervisor *k, bool patient, int *ret_status)
{
    struct pollfd p = {.fd = k->pid_fd, .events = POLLIN};
    (void)kill(k->pid, SIGKILL);
    if (!patient && k->pid_fd >= 0)
        (void)poll(&p, 1, REAP_MS);
    pid_t pid;
    do
        pid = waitpid(k->pid, ret_status, patient ? 0 : WNOHANG);
    while (pid < 0 && errno == EINTR);
    close_fd(&k->pid_fd);
    return pid == k->pid;
}

/* Read the wait status of a dead daemon from /proc.  waitpid(2) cannot report it while one of the
 * daemon's threads is blocked in the mount.
 *
 * Return: the wait status, or 0 if it is unknown. */
static int read_status(pid_t pid)
{
    char text[PROC_STAT_BYTES];
    (void)proc_read((uint32_t)pid, "stat", text, sizeof text);
    return (int)proc_stat_number(text, PROC_STAT_EXIT_CODE);
}

/* Count a daemon's death, and return whether the supervisor must stop restarting. */
static bool must_give_up(struct supervisor *k)
{
    uint64_t t = now();
    bool young = !k->ready || t - k->ready_boot_ns < SUPERVISOR_YOUNG_MS * NS_PER_MS;
    k->n_deaths = young && k->fatal.source == REQUEST_NONE ? k->n_deaths + 1 : 1;
    if ((k->ready || k->until_boot_ns == 0) && set_limit(k) < 0)
        return true;
    bool may_keep_locks = k->ready && k->has_session;
    return (k->n_deaths > SUPERVISOR_DEATHS_MAX && !may_keep_locks) || t >= k->until_boot_ns;
}

/* Back off exponentially, so that a crash loop does not occupy a CPU. */
static void back_off(const struct supervisor *k)
{
    uint64_t ms = BACKOFF_FIRST_MS;
    if (k->n_deaths <= BACKOFF_AFTER_DEATHS)
        return;
    for (unsigned i = BACKOFF_AFTER_DEATHS + 1; i < k->n_deaths && ms < BACKOFF_MAX_MS; i++)
        ms *= 2;
    (void)poll(NULL, 0, (int)(ms < BACKOFF_MAX_MS ? ms : BACKOFF_MAX_MS));
}

/* Shut down the mount, and exit with the daemon's exit status or signal. */
static int end(struct supervisor *k, bool reaped, int status)
{
    struct rlimit none = {0};
    sigset_t all;
    close_mount(k);
    if (!reaped)
        (void)reap(k, true, &status);
    if (WIFEXITED(status))
        return WEXITSTATUS(status);
    (void)setrlimit(RLIMIT_CORE, &none); /* The daemon has already dumped its own core. */
    (void)signal(WTERMSIG(status), SIG_DFL);
    (void)sigfillset(&all);
    (void)sigprocmask(SIG_UNBLOCK, &all, NULL);
    (void)raise(WTERMSIG(status));
    return EXIT_FAILED;
}

/* Update the counts of consecutive daemon crashes.  SIGKILL counts as a crash only if the daemon was
 * stuck, which a request may have caused. */
static void count_crash(struct supervisor *k, int status)
{
    k->killed = WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL && k->stall != WATCHDOG_STUCK;
    if (k->ready && now() - k->ready_boot_ns >= SUPERVISOR_SOUND_MS * NS_PER_MS)
        k->n_crashes = k->n_unexplained = k->n_explained = 0;
    struct active_request request = crash_context()->request;
    bool is_explained = request.source != REQUEST_NONE;
    k->n_crashes += !k->killed;
    k->n_unexplained = is_explained ? 0 : k->n_unexplained + !k->killed;
    k->n_explained = is_explained ? k->n_explained + 1 : 0;
    k->fatal = k->killed ? (struct active_request){0} : request;
}

static void log_death(const struct supervisor *k, int status)
{
    const char *name = WIFSIGNALED(status) ? sigabbrev_np(WTERMSIG(status)) : NULL;
    char request[80] = "";
    if (k->fatal.source != REQUEST_NONE)
        (void)snprintf(request, sizeof request, " operation=%s%.*s uid=%u",
                       k->fatal.source == REQUEST_SOCKET ? "socket_" : "",
                       (int)sizeof k->fatal.operation, k->fatal.operation, k->fatal.uid);
    LOG_WARN("the daemon has died; restarting it", "pid=%d signal=%s in_a_row=%u%s", (int)k->pid,
             name != NULL ? name : "unknown", k->n_deaths, request);
}

/* Return whether the daemon's exit ends the mount.  A daemon that exits before it is ready is
 * restarted, because the cause, such as a missing certificate, may be temporary. */
static bool is_end(const struct supervisor *k, bool reaped, int status)
{
    bool can_resume = k->mounted && k->records_fd >= 0 && k->fuse_fd >= 0;
    bool exited_after_ready = k->ready && reaped && WIFEXITED(status);
    return k->over || !can_resume || exited_after_ready;
}

/* The journal ends with this program, and the last daemon may have died before it saved its jobs. */
static void save_jobs(struct supervisor *k)
{
    struct records *records = NULL;
    if (k->holders.journal->n_orders > k->holders.journal->n_saved &&
        open_records(k, &records) == 0)
        lost_signal_save(&k->holders, records);
    records_close(records);
}

/* Execute the installed program.  Returns only if the upgrade fails. */
static void upgrade(struct supervisor *k)
{
    k->upgrade = false;
    save_jobs(k);
    /* Leave most of the remaining time for starting the next daemon. */
    if (!live_upgrade_check(k->config->call, k->records_fd, time_left_ms(k) / 3) ||
        !standby_start(&k->holders, k->config->dir))
        return;
    int error =
        live_upgrade_execute(k->config->call, k->fuse_fd, k->records_fd, k->place.listen_fd);
    LOG_ERROR("live upgrade failed: cannot execute the installed program", "error=%d", -error);
}

/* Fork a daemon.  If a mount exists, retry failures until the restart deadline.
 * Return: 1 in the supervisor; 0 in the child after the daemon has finished; or a negative
 * errno. */
static int start_in_time(struct supervisor *k, int *ret_status)
{
    /* The new daemon would otherwise find the same expired locks at the same moment. */
    lost_signal_send_due(&k->holders, -1);
    int r = start(k, ret_status);
    if (r < 0 && k->mounted)
        LOG_WARN("no daemon can be started for the mount: cannot create a process; retrying",
                 "error=%d", -r);
    while (r < 0 && k->mounted && now() < k->until_boot_ns) {
        (void)poll(NULL, 0, FORK_PAUSE_MS);
        lost_signal_send_due(&k->holders, -1);
        r = start(k, ret_status);
    }
    return r;
}

/* Leave the mount to the process that systemd starts next.  Return: the exit status. */
static int leave_for_restart(struct supervisor *k)
{
    save_jobs(k);
    if (set_limit(k) < 0 || !standby_start(&k->holders, k->config->dir)) {
        close_mount(k);
        return EXIT_FAILED;
    }
    LOG_INFO("exiting without unmounting; systemd keeps the mount open while the service restarts",
             "%s", "");
    socket_dir_unlock(&k->place);
    return 0;
}

/* ---- Takeover by another program ---- */

/* Pass the mount to the requesting program and wait for the outcome.
 * Return: false if that program exited first, in which case this supervisor keeps the mount. */
static bool transfer_mount(struct supervisor *k)
{
    struct pollfd p = {.fd = k->requester_fd, .events = POLLIN};
    socket_dir_unlock(&k->place);
    save_jobs(k);
    int r = set_limit(k);
    if (r == 0)
        r = mount_takeover_give(k->requester_fd, k->fuse_fd, k->records_fd);
    if (r < 0)
        LOG_ERROR("cannot transfer the mount to the new process", "error=%d", -r);
    else /* The new program may hang until the locks expire. */
        (void)lost_signal_send_until(&k->holders, k->requester_fd);
    while (r == 0 && poll(&p, 1, -1) < 0 && errno == EINTR) {
    }
    if (r == 0 && mount_takeover_is_done(k->requester_fd))
        return true;
    close_fd(&k->requester_fd);
    return false;
}

/* After a takeover, idle until SIGTERM or SIGINT arrives or the new program exits.  Exiting earlier
 * would make a container runtime restart this program. */
static int idle_after_takeover(struct supervisor *k)
{
    struct pollfd fds[] = {{.fd = k->requester_fd, .events = POLLIN},
                           {.fd = k->signal_fd, .events = POLLIN}};
    LOG_INFO("another process has taken over the mount", "%s", "");
    close_fd(&k->fuse_fd);
    close_fd(&k->records_fd);
    close_socket(k);
    lost_signal_hand_over(&k->holders);
    while (k->end_signal == 0 && fds[0].revents == 0) {
        struct signalfd_siginfo info;
        (void)poll(fds, 2, -1);
        while (read(k->signal_fd, &info, sizeof info) == (ssize_t)sizeof info) {
            if (info.ssi_signo == SIGTERM || info.ssi_signo == SIGINT)
                k->end_signal = (int)info.ssi_signo;
            reap_others(k);
        }
    }
    return 0;
}

static int supervise(struct supervisor *k)
{
    int status = 0, r;
    while ((r = start_in_time(k, &status)) > 0) {
        bool died = watch(k);
        if (!died)
            LOG_ERROR("the restarted daemon was not ready in time; shutting down the mount", "%s",
                      "");
        bool reaped = reap(k, false, &status);
        close_fd(&k->link_fd);
        if (k->left)
            return leave_for_restart(k);
        if (died && k->requester_fd >= 0 && !k->over && transfer_mount(k))
            return idle_after_takeover(k);
        if (!died || is_end(k, reaped, status))
            return end(k, reaped, status);
        if (!reaped)
            status = read_status(k->pid);
        count_crash(k, status);
        if (must_give_up(k)) {
            LOG_ERROR("cannot keep the mount's daemon running; shutting down the mount", "times=%u",
                      k->n_deaths);
            return end(k, reaped, status);
        }
        log_death(k, status);
        if (is_to_upgrade(k))
            upgrade(k);
        back_off(k);
    }
    if (r == 0)
        return status;
    LOG_ERROR("no daemon can be started for the mount: cannot create a process; giving up",
              "error=%d", -r);
    close_mount(k);
    return EXIT_FAILED;
}

/* Prepare to resume a mount inherited from the previous program. */
static int begin_mounted(struct supervisor *k)
{
    k->mounted = k->foreign = k->killed = true;
    int r = set_limit(k);
    if (r < 0)
        close_mount(k);
    return r;
}

int supervisor_run(const struct supervisor_config *config)
{
    struct supervisor k = {.config = config,
                           .signal_fd = -1,
                           .stat_fd = daemon_link_stat(),
                           .records_fd = config->records_fd,
                           .fuse_fd = config->fuse_fd,
                           .link_fd = -1,
                           .pid_fd = -1,
                           .offer_fd = -1,
                           .requester_fd = -1,
                           .place = {.lock_fd = -1, .listen_fd = config->socket_fd}};
    int r = begin_signals(&k);
    if (r < 0) {
        LOG_ERROR("cannot set up signal handling", "error=%d", -r);
        return EXIT_FAILED;
    }
    k.holders.options = config->options;
    k.holders.journal = mmap(NULL, sizeof *k.holders.journal, PROT_READ | PROT_WRITE,
                             MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (k.holders.journal == MAP_FAILED) {
        LOG_ERROR("cannot allocate the memory that is shared with the daemon; raise the mount's "
                  "memory limit",
                  "error=%d", errno);
        return EXIT_FAILED;
    }
    k.holders.journal->is_incomplete = k.fuse_fd >= 0;
    lost_signal_clear(&k.holders);
    crash_context_share();
    if (k.fuse_fd < 0)
        begin_records(&k);
    else if (begin_mounted(&k) < 0)
        return EXIT_FAILED;
    if (config->options->take_over)
        k.offer_fd = mount_takeover_offer();
    int status = supervise(&k);
    lost_signal_clear(&k.holders);
    return status;
}
