/* Entry point of mount.holdfast: parses the arguments, detaches from the terminal unless -f is
 * given, and starts the supervisor. */
#include "fs/host/config/mount_helper.h"
#include "fs/host/config/options.h"
#include "fs/host/sys/host.h"
#include "fs/host/sys/mount_point.h"
#include "fs/program/daemon/check_config.h"
#include "fs/program/daemon/daemon.h"
#include "fs/program/daemon/source_check.h"
#include "fs/program/supervisor/live_upgrade.h"
#include "fs/program/supervisor/lost_signal.h"
#include "fs/program/supervisor/mount_takeover.h"
#include "fs/state/core/mount_state.h"
#include "raftstore/base/log.h"
#include "raftstore/base/memory.h"
#include "raftstore/base/notify.h"
#include "raftstore/base/stdio_fds.h"
#include "raftstore/base/suspend.h"
#include "raftstore/base/version.h"
#include "raftstore/options/option_check.h"

#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define EXIT_USAGE 1 /* mount(8): incorrect invocation. */
#define CONFIG_REJECTED                                                                            \
    "the new configuration is invalid, so the mount keeps its previous one; run 'holdfast "        \
    "doctor', correct the error and restart the service"

struct program {
    struct options options;
    char *dir;    /* Absolute path of the mount point. */
    char *data;   /* Absolute data directory; NULL unless SOURCE is local. */
    char *tls;    /* Absolute certificate directory; NULL without TLS. */
    char *log;    /* Absolute log file; NULL to log to standard error. */
    int ready_fd; /* Pipe to the waiting parent; -1 in the foreground. */
    int error_fd; /* The original standard error. */
    struct live_upgrade live_upgrade;
    struct live_upgrade_call call;
    bool is_supervised; /* The supervisor was started. */
};

static char *join(const char *a, const char *b)
{
    struct buf text = BUF_INIT;
    buf_printf(&text, "%s/%s", a, b);
    buf_add(&text, "", 1);
    return (char *)text.data;
}

/* Make a path absolute, because the daemon changes to "/".  Leading "." and ".." components are
 * resolved textually, since the mount may soon cover the working directory. */
static char *absolute(const char *path)
{
    if (path[0] == '/')
        return xstrdup(path);
    char *here = getcwd(NULL, 0);
    if (here == NULL)
        return NULL;
    while (path[0] == '.' && strspn(path, ".") == strcspn(path, "/") && strspn(path, ".") <= 2) {
        char *slash = strrchr(here, '/');
        if (path[1] == '.' && slash != NULL)
            *slash = '\0';
        path += strcspn(path, "/");
        path += strspn(path, "/");
    }
    char *whole = join(here, path);
    free(here);
    return whole;
}

/* Return the default log file of a background daemon (malloc()ed), or NULL if there is none. */
static char *default_log(const struct program *p, bool is_root)
{
    if (p->data != NULL)
        return join(p->data, "mount.log");
    if (is_root)
        return xstrdup("/var/log/holdfast-mount.log");
    char *state = options_data_default(false, getenv("XDG_STATE_HOME"), getenv("HOME"));
    char *log = state != NULL ? join(state, "mount.log") : NULL;
    free(state);
    return log;
}

static int print_error(const char *what, const char *path)
{
    (void)fprintf(stderr, "mount.holdfast: %s: %s: %s\n", path, what, strerror(errno));
    return DAEMON_EXIT_MOUNT;
}

/* Resolve the paths in the options.  Return: 0, or an exit status. */
static int find_paths(struct program *p, bool is_root)
{
    const struct options *o = &p->options;
    if (o->make_dir && !o->fake && !o->remount && p->live_upgrade.records_fd < 0)
        (void)host_make_directory(o->dir); /* A failure is reported when mounting. */
    p->dir = host_mount_point(o->dir);
    if (p->dir == NULL)
        return print_error("no such mount point", o->dir);
    if (o->is_local) {
        char *chosen = o->data != NULL ? xstrdup(o->data)
                                       : options_data_default(is_root, getenv("XDG_STATE_HOME"),
                                                              getenv("HOME"));
        p->data = chosen != NULL ? absolute(chosen) : NULL;
        free(chosen);
        if (p->data == NULL) {
            (void)fprintf(stderr, "mount.holdfast: cannot choose a data directory: no home "
                                  "directory; use -o data=DIR\n");
            return EXIT_USAGE;
        }
    }
    if (o->tls != NULL)
        p->tls = absolute(o->tls);
    if (o->otlp_headers != NULL) { /* The file is reread later, after chdir("/"). */
        char *headers = absolute(o->otlp_headers);
        free(p->options.otlp_headers);
        p->options.otlp_headers = headers;
    }
    if (o->log != NULL)
        p->log = absolute(o->log);
    else if (!o->foreground)
        p->log = default_log(p, is_root);
    return 0;
}

/* In the parent process: wait until the mount is usable or has failed.  Return: the exit status. */
static int wait_for_daemon(int fd, pid_t child)
{
    char text[1024];
    size_t used = 0;
    ssize_t n;
    while (used < sizeof text - 1 &&
           ((n = read(fd, text + used, sizeof text - 1 - used)) > 0 || (n < 0 && errno == EINTR)))
        used += n > 0 ? (size_t)n : 0;
    text[used] = '\0';
    bool mounted = used > 0 && text[0] == '+';
    if (!mounted || used > 1)
        (void)fprintf(stderr, "mount.holdfast: %s\n",
                      used > 1 ? text + 1 : "the daemon died during startup; see its log");
    if (mounted)
        return 0;
    int status;
    while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    return DAEMON_EXIT_MOUNT;
}

/* Report the result of mounting.  A waiting parent receives "+" (mounted) or "-" (failed), followed
 * by an optional message. */
static void on_ready(void *arg, bool mounted, const char *message)
{
    struct program *p = arg;
    if (mounted)
        mount_takeover_ready(&p->live_upgrade);
    if (p->ready_fd < 0) {
        if (mounted)
            notify_systemd(
                "READY=1"); /* Dependent systemd units must not start before the mount exists. */
        if (message != NULL)
            (void)dprintf(p->error_fd, "mount.holdfast: %s\n", message);
        return;
    }
    struct buf text = BUF_INIT;
    buf_printf(&text, "%s%s", mounted ? "+" : "-", message != NULL ? message : "");
    ssize_t n = write(p->ready_fd, text.data, text.size);
    (void)n; /* The write fails only if the parent was killed. */
    buf_deinit(&text);
    (void)close(p->ready_fd);
    p->ready_fd = -1;
}

static int redirect(int target, const char *path, int flags)
{
    int fd = open(path, flags | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    int r = dup2(fd, target) < 0 ? -errno : 0;
    (void)close(fd);
    return r;
}

static int open_log(struct program *p)
{
    if (p->log == NULL)
        return 0;
    char *slash = strrchr(p->log, '/');
    if (slash != p->log) {
        *slash = '\0';
        int r = host_make_directory(p->log);
        *slash = '/';
        if (r < 0) {
            errno = -r;
            return print_error("cannot create the log directory", p->log);
        }
    }
    int r = redirect(STDERR_FILENO, p->log, O_WRONLY | O_CREAT | O_APPEND);
    if (r < 0) {
        errno = -r;
        return print_error("cannot open the log file", p->log);
    }
    return 0;
}

static struct daemon_config daemon_config(const struct program *p)
{
    return (struct daemon_config){
        .options = &p->options,
        .dir = p->dir,
        .data = p->data,
        .tls = p->tls,
    };
}

/* Main function of each daemon process that the supervisor forks. */
static int run_daemon(void *arg, const struct inheritance *inherited)
{
    struct program *p = arg;
    struct daemon_config config = daemon_config(p);
    config.inherited = inherited;
    if (p->ready_fd >= 0)
        (void)close(p->ready_fd); /* Only the supervisor reports to the parent. */
    p->ready_fd = -1;
    return daemon_run(&config);
}

static int run(struct program *p)
{
    const struct supervisor_config config = {
        .run = run_daemon,
        .on_ready = on_ready,
        .arg = p,
        .call = &p->call,
        .fuse_fd = p->live_upgrade.fuse_fd,
        .records_fd = p->live_upgrade.fuse_fd >= 0 ? p->live_upgrade.records_fd : -1,
        .socket_fd = p->live_upgrade.socket_fd,
        .dir = p->dir,
        .options = &p->options,
    };
    live_upgrade_call_set_mount(&p->call, p->dir);
    if (chdir("/") < 0)
        return print_error("cannot change directory", "/");
    p->is_supervised = true;
    (void)umask(022);
    /* The program may have been run through a symlink. */
    (void)prctl(PR_SET_NAME, "mount.holdfast");
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGXFSZ, SIG_IGN); /* `ulimit -f` also limits the memfd of the saved state. */
    return supervisor_run(&config);
}

/* Close all inherited descriptors except stdio and `keep`, so that a long-lived mount does not hold
 * its caller's pipes open. */
static void close_inherited(int keep)
{
    if (keep > STDERR_FILENO + 1)
        (void)close_range(STDERR_FILENO + 1, (unsigned)keep - 1, 0);
    (void)close_range((unsigned)keep + 1, ~0u, 0);
}

static int run_in_background(struct program *p)
{
    int fds[2];
    if (pipe2(fds, O_CLOEXEC) < 0)
        return print_error("cannot start the background daemon", "pipe2");
    pid_t child = fork();
    if (child < 0)
        return print_error("cannot start the background daemon", "fork");
    if (child > 0) {
        (void)close(fds[1]);
        return wait_for_daemon(fds[0], child);
    }
    (void)setsid(); /* Cannot fail: a new child is not a process group leader. */
    close_inherited(fds[1]);
    p->ready_fd = fds[1];
    if (p->log == NULL)
        p->log = xstrdup("/dev/null");
    int status = open_log(p);
    if (status != 0) {
        on_ready(p, false, "cannot open the log file; choose another with -o log=FILE");
        return status;
    }
    if (redirect(STDIN_FILENO, "/dev/null", O_RDONLY) < 0 ||
        redirect(STDOUT_FILENO, "/dev/null", O_WRONLY) < 0) {
        on_ready(p, false, "cannot open /dev/null");
        return DAEMON_EXIT_MOUNT;
    }
    return run(p);
}

static int run_in_foreground(struct program *p)
{
    p->error_fd = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    /* After a live upgrade, the log is already open. */
    int status = p->live_upgrade.by_program ? 0 : open_log(p);
    return status != 0 ? status : run(p);
}

/* Validate what can be validated without the cluster.  Return: 0, or an exit status. */
static int validate(struct program *p)
{
    const struct daemon_config config = daemon_config(p);
    char *message = NULL;
    if (daemon_check(&config, &message) == 0)
        return 0;
    (void)fprintf(stderr, "mount.holdfast: %s\n", message);
    free(message);
    return DAEMON_EXIT_MOUNT;
}

/* Before a live upgrade: tell the old program, by the exit status, whether this version accepts the
 * mount's options and saved state. */
static int run_check(struct program *p)
{
    const struct daemon_config config = daemon_config(p);
    char *message = NULL;
    int r = daemon_check(&config, &message);
    if (r < 0)
        LOG_ERROR("this version cannot serve the mount", "why=%s", log_quote(bytes_str(message)));
    else
        r = live_upgrade_check_records(p->live_upgrade.records_fd);
    free(message);
    return r < 0 || !source_check_saved(&config, p->live_upgrade.records_fd) ? DAEMON_EXIT_MOUNT
                                                                             : 0;
}

static int run_remount(struct program *p)
{
    int r = mount_point_remount(p->dir, buf_bytes(&p->options.fuse));
    if (r == 0)
        return 0;
    (void)fprintf(stderr, "mount.holdfast: %s: %s\n", p->dir,
                  r == -ENOENT ? "there is no Holdfast mount to remount"
                  : r == -EPERM
                      ? "only root can remount; to change other options, unmount and mount again"
                      : strerror(-r));
    return DAEMON_EXIT_MOUNT;
}

static bool has_previous_config(const struct program *p)
{
    return p->live_upgrade.fuse_fd >= 0 && p->live_upgrade.config_fd >= 0;
}

/* The store of SOURCE `local` is suspended with its host, so a suspend must not count against a lock.
 * An inherited mount keeps the clock of its saved deadlines. */
static void choose_clock(const struct program *p)
{
    struct records *records = NULL;
    uint64_t offset_ns = 0;
    if (p->options.is_local && p->live_upgrade.records_fd >= 0 &&
        live_upgrade_copy_records(p->live_upgrade.records_fd, &records) == 0) {
        offset_ns = mount_state_clock_offset_ns(records);
        records_close(records);
    }
    suspend_set_offset(p->options.is_local && offset_ns == 0 ? suspend_offset_now_ns() : offset_ns);
}

static int run_command(struct program *p, bool is_root)
{
    if (p->options.help) {
        options_print_help();
        return 0;
    }
    if (p->options.version) {
        (void)printf("mount.holdfast %s\n", version_text());
        return 0;
    }
    if (p->options.check)
        return option_check_end(EXIT_USAGE);
    log_set_level(p->options.log_level);
    int status = find_paths(p, is_root);
    if (status != 0)
        return status;
    choose_clock(p);
    if (p->live_upgrade.is_check)
        return run_check(p);
    if (has_previous_config(p) && (status = validate(p)) != 0)
        return status;
    const struct daemon_config config = daemon_config(p);
    if (has_previous_config(p) && !source_check_saved(&config, p->live_upgrade.records_fd))
        return DAEMON_EXIT_MOUNT;
    if (p->live_upgrade.fuse_fd >= 0)
        /* A mount inherited from a previous process must not fork into the background again. */
        return run_in_foreground(p);
    if (p->options.fake)
        return validate(p);
    if (p->options.remount)
        return run_remount(p);
    if (p->options.take_over && (status = validate(p)) != 0)
        return status;
    if (p->options.take_over) {
        source_check_await(&config);
        mount_takeover_take(p->dir, &p->live_upgrade);
        choose_clock(p);
    }
    return p->options.foreground ? run_in_foreground(p) : run_in_background(p);
}

/* Restore $HOME, which mount(8) removes from the environment when a non-root user runs a helper. */
static void find_home(void)
{
    const struct passwd *user = getenv("HOME") == NULL ? getpwuid(getuid()) : NULL;
    if (user != NULL && access(user->pw_dir, X_OK) == 0)
        (void)setenv("HOME", user->pw_dir, 1); /* find_paths() reports a missing $HOME. */
}

/* Print each line of an error message with the program's name as prefix. */
static void print_error_lines(char *messages)
{
    char *rest = messages, *line;
    while ((line = strsep(&rest, "\n")) != NULL)
        (void)fprintf(stderr, "mount.holdfast: %s\n", line);
}

/* Parse the command line and the configuration file at `path`, which may be NULL.
 * Return: 0, or -EINVAL after printing the errors. */
static int parse(struct program *p, int argc, char **argv, bool is_root, const char *path)
{
    struct config_file config = {0};
    char *message = NULL;
    int r = path != NULL ? config_file_read_mount(path, &config, &message) : 0;
    bool is_inherited = p->live_upgrade.fuse_fd >= 0 || p->live_upgrade.is_check;
    if (r == 0)
        r = (is_inherited ? options_parse_inherited
                          : options_parse)(argc, argv, is_root, p->call.by_mount,
                                           path != NULL ? &config : NULL, &p->options, &message);
    if (r < 0)
        print_error_lines(message);
    else if (p->options.check && !p->options.help && !p->options.version)
        check_mount(&p->options, message, &config);
    if (r == 0)
        live_upgrade_call_set_config(&p->call, &config);
    free(message);
    config_file_deinit(&config);
    return r;
}

/* Run the command with the configuration file at `path`, which is NULL or malloc()ed, and is freed.
 * Return: the exit status. */
static int run_configured(struct program *p, int argc, char **argv, char *path)
{
    bool is_root = geteuid() == 0;
    int r = parse(p, argc, argv, is_root, path);
    free(path);
    if (r < 0)
        return EXIT_USAGE;
    int status = run_command(p, is_root);
    options_deinit(&p->options);
    free(p->dir);
    free(p->data);
    free(p->tls);
    free(p->log);
    p->dir = p->data = p->tls = p->log = NULL;
    return status;
}

/* Resume the mount after a restart with an invalid configuration.  systemd has already stopped the
 * previous process, so exiting would drop the locks. */
static int run_with_previous_config(struct program *p, int argc, char **argv)
{
    char *path = xasprintf("/proc/self/fd/%d", p->live_upgrade.config_fd);
    p->live_upgrade.config_fd = -1;
    (void)fprintf(stderr, "mount.holdfast: " CONFIG_REJECTED "\n");
    notify_systemd("STATUS=" CONFIG_REJECTED);
    return run_configured(p, argc, argv, path);
}

/* End an inherited mount that this program cannot resume.  The previous program's standby process
 * signals the lock holders (fs/program/supervisor/standby.h). */
static void abandon_mount(const struct program *p)
{
    struct records *records = NULL;
    /* After a failed takeover, the old supervisor keeps the mount. */
    if (p->live_upgrade.predecessor_fd < 0 &&
        records_open(p->live_upgrade.records_fd, &records) == 0)
        lost_signal_log_final(records);
    records_close(records);
    live_upgrade_unstore();
}

int main(int argc, char **argv)
{
    struct program p = {.ready_fd = -1, .error_fd = STDERR_FILENO};
    bool is_root = geteuid() == 0;
    stdio_fds_reserve();
    live_upgrade_take(&p.live_upgrade);
    bool by_mount = p.live_upgrade.by_mount || mount_helper_detect(argc, argv);
    memory_init();
    live_upgrade_call_init(&p.call, argv, by_mount);
    if (by_mount)
        argv[1] = mount_helper_source(argv[1]);
    if (!is_root)
        find_home();
    int status = run_configured(&p, argc, argv, options_config(argc, argv));
    if (!p.is_supervised && has_previous_config(&p))
        status = run_with_previous_config(&p, argc, argv);
    if (!p.is_supervised && p.live_upgrade.fuse_fd >= 0)
        abandon_mount(&p);
    live_upgrade_call_deinit(&p.call);
    return status;
}
