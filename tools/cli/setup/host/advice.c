#include "tools/cli/setup/host/advice.h"
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/host/gateway.h"

#include "raftstore/base/text_file.h"

#include <dirent.h>
#include <glob.h>
#include <grp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define PROC_BYTES_MAX 65536u
#define OLD_DIR        " \"$(mktemp -d /var/lib/holdfast-old.XXXXXX)\""
#define AND_THEN       " &&" ADVICE_RUN

/* These must match the units in packaging/systemd. */
static const struct service_unit {
    const char *name, *program, *arguments;
    const char *user;     /* NULL = root. */
    const char *variable; /* Further options, which /etc/default/NAME may set; NULL = none. */
    const char *config;   /* The last argument, a configuration file; NULL = none. */
} units[] = {
    [SERVICE_NODE] = {"holdfastd", "holdfastd", "--config", HOST_NODE_USER, "HOLDFASTD_OPTIONS",
                      HOST_NODE_CONF},
    [SERVICE_GATEWAY] = {"holdfast-gateway", "holdfast-gateway", "--config", HOST_GATEWAY_USER,
                         "HOLDFAST_GATEWAY_OPTIONS", HOST_GATEWAY_CONF},
    [SERVICE_JOINS] = {"holdfast-invitations", "holdfast", "cluster serve", NULL, NULL, NULL},
    [SERVICE_RENEWAL] = {"holdfast-renew", "holdfast", "cert renew --watch", NULL, NULL, NULL},
    [SERVICE_MOUNT] = {"holdfast-mount@locks", "mount.holdfast", HOST_MOUNT_POINT " --config", NULL,
                       NULL, HOST_MOUNT_CONF},
};

static char *finish(struct buf *text)
{
    buf_add(text, "", 1);
    return (char *)text->data;
}

static bool exists(const char *path)
{
    struct stat st;
    return lstat(path, &st) == 0;
}

/* ---- Processes ------------------------------------------------------------------------------- */

/* Read /proc/PID/NAME, with spaces in place of null bytes and newlines. */
static char *read_proc(const char *pid, const char *name)
{
    struct buf text = BUF_INIT;
    char *path = xasprintf("/proc/%s/%s", pid, name);
    (void)text_file_read(path, PROC_BYTES_MAX, &text); /* The process may have exited. */
    for (size_t i = 0; i < text.size; i++)
        if (text.data[i] == '\0' || text.data[i] == '\n')
            text.data[i] = ' ';
    free(path);
    return finish(&text);
}

static bool runs_unit(const char *pid, const struct service_unit *unit)
{
    struct stat ours, theirs;
    char *name = read_proc(pid, "comm"), *root = xasprintf("/proc/%s/root", pid);
    char *expected = xasprintf("%.15s ", unit->program); /* The kernel truncates the name. */
    /* A process with another root directory belongs to a container. */
    bool found = strcmp(name, expected) == 0 && stat("/", &ours) == 0 && stat(root, &theirs) == 0 &&
                 ours.st_dev == theirs.st_dev && ours.st_ino == theirs.st_ino;
    if (found) {
        char *words = read_proc(pid, "cmdline");
        found = strstr(words, unit->config != NULL ? unit->config : unit->arguments) != NULL;
        free(words);
    }
    free(expected);
    free(root);
    free(name);
    return found;
}

pid_t service_pid(enum host_service service)
{
    DIR *proc = opendir("/proc");
    pid_t found = 0;
    for (const struct dirent *e; proc != NULL && found == 0 && (e = readdir(proc)) != NULL;) {
        uint64_t pid;
        if (text_number(e->d_name, &pid) == 0 && runs_unit(e->d_name, &units[service]))
            found = (pid_t)pid;
    }
    if (proc != NULL)
        (void)closedir(proc);
    return found;
}

/* ---- Services -------------------------------------------------------------------------------- */

bool service_control(enum host_service service, const char *verb, const char *option)
{
    const char *const argv[] = {"systemctl", "--quiet", verb, units[service].name, option, NULL};
    return host_has_systemd() && host_run(argv) == 0;
}

char *advice_quote(const char *word)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+=/.,:@";
    struct buf out = BUF_INIT;
    if (word[0] != '\0' && word[strspn(word, plain)] == '\0')
        return xstrdup(word);
    buf_printf(&out, "'");
    for (; *word != '\0'; word++)
        if (*word == '\'')
            buf_printf(&out, "'\\''");
        else
            buf_add(&out, word, 1);
    buf_printf(&out, "'");
    return finish(&out);
}

static void add_quoted(struct buf *out, const char *word)
{
    char *quoted = advice_quote(word);
    buf_printf(out, "%s", quoted);
    free(quoted);
}

/* Append a program's name, or its path if the shell may not find it.
 *
 * @keeps_path: the shell that runs the program has this process's $PATH. */
static void add_program(struct buf *out, const char *name, bool keeps_path)
{
    char *path = keeps_path && host_is_in_path(name) ? NULL : host_find_program(name);
    add_quoted(out, path != NULL ? path : name);
    free(path);
}

static void add_command_line(struct buf *out, const struct service_unit *unit, bool keeps_path)
{
    char *defaults = xasprintf("/etc/default/%s", unit->name);
    add_program(out, unit->program, keeps_path);
    buf_printf(out, " %s", unit->arguments);
    if (unit->config != NULL)
        buf_printf(out, " %s%s", exists(unit->config) ? "" : "-", unit->config);
    if (unit->variable != NULL && exists(defaults))
        buf_printf(out, " $(. %s; echo $%s)", defaults, unit->variable);
    free(defaults);
}

/* Append a unit's command line, run as its user.  BusyBox has only su, and a minimal Fedora has
 * only chroot. */
static void add_as_user(struct buf *out, const struct service_unit *unit)
{
    struct buf inner = BUF_INIT;
    bool has_runuser = host_has_program("runuser"),
         uses_su = !has_runuser && host_has_program("su");
    if (uses_su) {
        buf_printf(out, "su -s /bin/sh %s -c ", unit->user);
    } else {
        buf_printf(out, "sh -c ");
        add_program(&inner, has_runuser ? "runuser" : "chroot", true);
        buf_printf(&inner, has_runuser ? " -u %s -- " : " --userspec=%s / ", unit->user);
    }
    add_command_line(&inner, unit, !uses_su);
    add_quoted(out, finish(&inner));
    buf_deinit(&inner);
}

char *advice_start(enum host_service service)
{
    const struct service_unit *unit = &units[service];
    struct buf out = BUF_INIT;
    if (host_has_systemd())
        return xasprintf("systemctl start %s", unit->name);
    buf_printf(&out, "%s%s ", exists("/var/log") ? "" : "mkdir -p /var/log; ",
               host_is_in_path("setsid") ? "setsid" : "nohup");
    if (unit->user != NULL)
        add_as_user(&out, unit);
    else
        add_command_line(&out, unit, true);
    buf_printf(&out, " </dev/null >>/var/log/%s.log 2>&1 &", unit->name);
    return finish(&out);
}

void advice_print_start(enum host_service service, const char *purpose)
{
    char *start = advice_start(service);
    (void)fflush(stdout); /* Keep the order of the two streams. */
    (void)fprintf(stderr, "systemd does not run here.  To %s, run this%s:" ADVICE_RUN "%s\n",
                  purpose, service == SERVICE_JOINS ? "" : " now and at every boot", start);
    free(start);
}

/* Append a command that stops a service and waits for its exit, followed by `separator`. */
static void add_stop(struct buf *out, enum host_service service, const char *separator)
{
    int pid = service_pid(service);
    if (host_has_systemd())
        buf_printf(out, "systemctl disable --now %s%s", units[service].name, separator);
    else if (pid != 0) /* Unlike `kill -0`, this test fails for a zombie. */
        buf_printf(out, "kill %d && while [ -e /proc/%d/cwd ]; do sleep 1; done%s", pid, pid,
                   separator);
}

const char *advice_stop_other_node(void)
{
    return host_has_systemd() ? "'systemctl stop holdfastd'" : "send SIGTERM to holdfastd";
}

char *advice_restart(enum host_service service)
{
    struct buf out = BUF_INIT;
    if (host_has_systemd())
        return xasprintf("systemctl restart %s", units[service].name);
    char *start = advice_start(service);
    add_stop(&out, service, ADVICE_RUN);
    buf_printf(&out, "%s", start);
    free(start);
    return finish(&out);
}

char *advice_reload(enum host_service service)
{
    if (host_has_systemd())
        return xasprintf("systemctl reload-or-restart %s", units[service].name);
    int pid = service_pid(service);
    return pid != 0 ? xasprintf("kill -HUP %d", pid) : advice_start(service);
}

char *advice_log(enum host_service service)
{
    return xasprintf(host_has_systemd() ? "journalctl -u %s -n 20" : "tail -n 20 /var/log/%s.log",
                     units[service].name);
}

char *advice_mount(const char *file, const char *dir)
{
    struct buf out = BUF_INIT;
    add_program(&out, "mount.holdfast", true);
    buf_printf(&out, " --config ");
    add_quoted(&out, file);
    buf_printf(&out, " ");
    add_quoted(&out, dir);
    return finish(&out);
}

char *advice_add_user(const char *name)
{
    struct buf out = BUF_INIT;
    if (host_has_program("useradd")) {
        add_program(&out, "useradd", true);
        buf_printf(&out, " --system %s %s%s %s", getgrnam(name) != NULL ? "-g" : "-U",
                   getgrnam(name) != NULL ? name : "-M",
                   getgrnam("holdfast") != NULL ? " -G holdfast" : "", name);
    } else { /* BusyBox. */
        buf_printf(&out, "addgroup -S %s; adduser -S -D -H -G %s %s", name, name, name);
        if (getgrnam("holdfast") != NULL)
            buf_printf(&out, " && addgroup %s holdfast", name);
    }
    return finish(&out);
}

/* ---- Leaving a cluster ----------------------------------------------------------------------- */

static void add_unmount(struct buf *out)
{
    char *mounted = cli_cluster_of(HOST_MOUNT_POINT);
    if (host_has_systemd() && exists(HOST_MOUNT_CONF))
        buf_printf(out, "systemctl disable --now holdfast-mount@locks" AND_THEN);
    else if (mounted != NULL)
        buf_printf(out, "umount " HOST_MOUNT_POINT AND_THEN);
    free(mounted);
}

/* Append the commands that stop what `cluster create` and `join` have started. */
static void add_stop_all(struct buf *out)
{
    add_unmount(out);
    add_stop(out, SERVICE_RENEWAL, AND_THEN);
    if (exists(HOST_GATEWAY_TLS))
        add_stop(out, SERVICE_GATEWAY, AND_THEN);
    if (exists(HOST_NODE_CONF)) {
        add_stop(out, SERVICE_JOINS, AND_THEN);
        add_stop(out, SERVICE_NODE, AND_THEN);
    }
}

char *advice_leave(void)
{
    static const char *const files[] = {HOST_NODE_CONF, HOST_MOUNT_CONF, HOST_POLICY,  HOST_CA_DIR,
                                        HOST_NODE_TLS,  HOST_MOUNT_TLS,  HOST_ROOT_TLS};
    struct buf out = BUF_INIT;
    glob_t data = {0};
    add_stop_all(&out);
    buf_printf(&out, "mv");
    for (unsigned i = 0; i < sizeof files / sizeof files[0]; i++)
        if (exists(files[i]))
            buf_printf(&out, " %s", files[i]);
    if (exists(HOST_GATEWAY_TLS) && exists(HOST_GATEWAY_CONF))
        buf_printf(&out, " " HOST_GATEWAY_TLS " " HOST_GATEWAY_CONF);
    /* The data directory stays, because it may be a mount point. */
    if (glob(HOST_NODE_DATA "/*", 0, NULL, &data) == 0)
        buf_printf(&out, " " HOST_NODE_DATA "/*");
    globfree(&data);
    buf_printf(&out, OLD_DIR);
    return finish(&out);
}

char *advice_join_again(void)
{
    char host[256] = "";
    struct identity mount;
    (void)gethostname(host, sizeof host - 1);
    char *leave = advice_leave();
    char *name = advice_quote(host_identity_read(HOST_MOUNT_TLS, &mount) &&
                                      !host_identity_is_copy(HOST_MOUNT_TLS)
                                  ? mount.name
                                  : host);
    char *text = xasprintf(
        "stop the programs that use " HOST_MOUNT_POINT ", and move the old setup away:" ADVICE_RUN
        "%s" ADVICE_TEXT "to join again with a new id, run this on a node, and the command that it "
        "prints here:" ADVICE_RUN "rm -rf " HOST_CA_DIR "/mount-%s && holdfast cluster invite node",
        leave, name);
    free(name);
    free(leave);
    return text;
}

char *advice_new_key(enum identity_kind kind)
{
    struct buf out = BUF_INIT;
    bool is_mount = kind == IDENTITY_MOUNT;
    const char *conf = is_mount ? HOST_MOUNT_CONF : HOST_GATEWAY_CONF;
    /* A configuration with further options stays, because the jobs may rely on them. */
    bool moves_conf =
        is_mount ? host_mount_config_is_generated() && !host_mount_is_unprotected() : exists(conf);
    if (kind == IDENTITY_NODE)
        return advice_join_again();
    buf_printf(&out, "stop the programs that use the %s, and move its key%s away:" ADVICE_RUN,
               identity_kind_name(kind), moves_conf ? " and configuration" : "");
    if (is_mount)
        add_unmount(&out);
    else
        add_stop(&out, SERVICE_GATEWAY, AND_THEN);
    buf_printf(&out,
               "mv %s %s" OLD_DIR ADVICE_TEXT "to join again with a new key, run this on a node, "
               "and the command that it prints here:" ADVICE_RUN "holdfast cluster invite %s",
               is_mount ? HOST_MOUNT_TLS : HOST_GATEWAY_TLS, moves_conf ? conf : "",
               identity_kind_name(kind));
    /* Without its names, an HTTPS gateway would return on loopback and without authentication. */
    json_t *state = is_mount ? NULL : cert_read_json(HOST_GATEWAY_TLS, JOIN_STATE_FILE);
    if (cert_string(state, "names")[0] != '\0') {
        buf_printf(&out, " --name ");
        add_quoted(&out, cert_string(state, "names"));
        buf_printf(&out, ADVICE_TEXT
                   "then copy your own options, such as the port, from the old gateway.conf");
    }
    json_decref(state);
    return finish(&out);
}
