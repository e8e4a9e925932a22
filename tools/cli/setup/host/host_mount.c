/* Configures and starts this host's mount on /locks. */
#include "tools/cli/setup/host/host.h"

#include "tools/cli/core/probe.h"
#include "tools/cli/setup/host/advice.h"

#include "raftstore/base/durable_file.h"
#include "raftstore/base/text_file.h"
#include "raftstore/options/config_file.h"

#include <errno.h>
#include <mntent.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <unistd.h>

#define UNMOUNT_ATTEMPTS 10u
#define UNMOUNT_PAUSE_MS 100

#define FILE_BYTES_MAX 65536u
#define HEAD           "# The locks on " HOST_MOUNT_POINT ": see holdfast.conf(5).\nsource "
#define TAIL           "\ntls " HOST_MOUNT_TLS "\n"
#define PROTECT        "protect"
#define NOPROTECT      "noprotect"

/* Read the node addresses from the mount's generated configuration.
 *
 * Return: an owned string; NULL if the file is missing or was edited by hand and must not be
 * changed. */
static char *read_source(void)
{
    struct buf old = BUF_INIT;
    size_t head = strlen(HEAD);
    char *source = NULL;
    if (text_file_read(HOST_MOUNT_CONF, FILE_BYTES_MAX, &old) == 0 && old.size > head &&
        memcmp(old.data, HEAD, head) == 0) {
        buf_add(&old, "", 1);
        char *begin = (char *)old.data + head, *tail = strchr(begin, '\n');
        if (tail != NULL && (strcmp(tail, TAIL) == 0 || strcmp(tail, TAIL PROTECT "\n") == 0 ||
                             strcmp(tail, TAIL NOPROTECT "\n") == 0)) {
            *tail = '\0';
            source = xstrdup(begin);
        }
    }
    buf_deinit(&old);
    return source;
}

/* @option: a mount option that the line must have; NULL = any line for a cluster's mount. */
static bool is_in_fstab(const char *option)
{
    bool found = false;
    FILE *f = setmntent("/etc/fstab", "re");
    for (const struct mntent *m; f != NULL && !found && (m = getmntent(f)) != NULL;)
        found = strcmp(m->mnt_fsname, "local") != 0 &&
                (option == NULL || hasmntopt(m, option) != NULL) &&
                (strcmp(m->mnt_dir, HOST_MOUNT_POINT) == 0 ||
                 strcmp(m->mnt_dir, HOST_MOUNT_POINT "/") == 0) &&
                (strcmp(m->mnt_type, "holdfast") == 0 || strcmp(m->mnt_type, "fuse.holdfast") == 0);
    if (f != NULL)
        (void)endmntent(f);
    return found;
}

int host_mount_check(const char *source)
{
    char *generated = read_source(), *mounted = cli_cluster_of(HOST_MOUNT_POINT);
    int code = EXIT_DONE;
    /* host_mount() replaces a local mount. */
    bool is_remote = mounted != NULL && strncmp(mounted, "unix:", strlen("unix:")) != 0;
    if (generated == NULL && is_remote && !probe_mount_has_node(HOST_MOUNT_POINT, source, false))
        code = cli_fail(
            EXIT_REFUSED,
            HOST_MOUNT_POINT
            " is a mount of another cluster (%s), or does not respond.  Stop the programs "
            "that use it, unmount it, remove it from /etc/fstab or " HOST_MOUNT_CONF ", and retry",
            mounted);
    else if (generated == NULL && !is_remote && is_in_fstab(NULL))
        code = cli_fail(EXIT_REFUSED,
                        "/etc/fstab has a line for " HOST_MOUNT_POINT
                        ", which could mount another cluster at the next boot.  "
                        "Remove the line, or mount it if it is for this cluster, and retry");
    free(mounted);
    free(generated);
    return code;
}

char *host_mount_denial(const char *source, const char *tls)
{
    struct cli cli = {.tls_dir = tls, .timeout_ms = PROBE_MS, .own_signals = true};
    Hf__Query query = HF__QUERY__INIT;
    char uri[IDENTITY_URI_BYTES_MAX + 1], *text = NULL, *message = NULL;
    if (uv_loop_init(&cli.loop) < 0)
        return NULL;
    cli.cluster = known_members_extend(tls, source);
    query.what = HF__QUERY__WHAT__SHOW; /* Of the root directory: a mount's first request. */
    query.brief = true;
    if (tls_context_load(tls, &cli.tls, &message) == 0 && cli_connect(&cli, false) == EXIT_DONE &&
        cli_query(&cli, &query, NULL, NULL) == -EACCES)
        text = xasprintf("add the binding {\"certificate\": \"%s\", \"roles\": [...]} to the "
                         "policy file on every node, and send SIGHUP to each holdfastd",
                         strchr(identity_format(tls_context_identity(cli.tls), uri), ':') + 1);
    cli_disconnect(&cli);
    (void)uv_loop_close(&cli.loop);
    tls_context_unref(cli.tls);
    free(cli.cluster);
    free(message);
    return text;
}

static int start_mount(void)
{
    const char *const argv[] = {"mount.holdfast", "--config", HOST_MOUNT_CONF, HOST_MOUNT_POINT,
                                NULL};
    char *source = read_source();
    char *denial = source != NULL ? host_mount_denial(source, HOST_MOUNT_TLS) : NULL;
    char *command = advice_mount(HOST_MOUNT_CONF, HOST_MOUNT_POINT);
    int code = EXIT_DONE;
    if (denial != NULL)
        code = cli_fail(EXIT_OS,
                        "cannot mount " HOST_MOUNT_POINT
                        ": the cluster's policy gives this host no access: %s.  Then retry",
                        denial);
    else if (host_has_systemd())
        code = host_start_service("holdfast-mount@locks");
    else if (host_run(argv) != 0)
        code =
            cli_fail(EXIT_OS, HOST_MOUNT_POINT " cannot be mounted: fix the error above and retry");
    else
        (void)fprintf(stderr,
                      "systemd does not run here.  " HOST_MOUNT_POINT
                      " is mounted; to mount it again, run this at every boot:" ADVICE_RUN "%s\n",
                      command);
    free(command);
    free(denial);
    free(source);
    return code;
}

/* Return true if the mount's service has outlived a purge under another name, which it cannot change. */
static bool runs_under_old_name(void)
{
    struct identity own;
    char *status = NULL;
    if (!host_is_mounted() || service_pid(SERVICE_MOUNT) == 0 ||
        !host_identity_read(HOST_MOUNT_TLS, &own))
        return false;
    (void)probe_finish(probe_file(HOST_MOUNT_POINT "/.holdfast/status"), &status, NULL);
    char *line = xasprintf("host=%s\n", own.name);
    bool differs =
        status != NULL && strstr(status, "host=") != NULL && strstr(status, line) == NULL;
    free(line);
    free(status);
    return differs;
}

/* Make a mount that outlived a purge, or that was started manually, return after a reboot. */
static int adopt_running_mount(bool may_have_new_key)
{
    pid_t pid = may_have_new_key ? service_pid(SERVICE_MOUNT) : 0;
    if (pid != 0)
        (void)kill(pid, SIGHUP);
    if (!host_has_systemd() || is_in_fstab(NULL) ||
        service_control(SERVICE_MOUNT, "is-enabled", NULL) ||
        service_control(SERVICE_MOUNT, "enable", NULL))
        return EXIT_DONE;
    return cli_fail(EXIT_OS, "cannot enable holdfast-mount@locks: fix the error above and retry");
}

static bool config_is_unprotected(void)
{
    AUTO(config_file_deinit) struct config_file config = {0};
    AUTO_FREE char *message = NULL;
    bool is_unprotected = false;
    (void)config_file_read_mount(HOST_MOUNT_CONF, &config, &message); /* An error gives no lines. */
    for (unsigned i = 0; i < config.n_lines; i++) {
        const char *name = config.lines[i].name;
        if (strcmp(name, PROTECT) == 0 || strcmp(name, NOPROTECT) == 0)
            is_unprotected = strcmp(name, NOPROTECT) == 0;
    }
    return is_unprotected;
}

bool host_mount_is_unprotected(void)
{
    return is_in_fstab(NULL) ? is_in_fstab(NOPROTECT) : config_is_unprotected();
}

void host_mount_print_protection(void)
{
    if (host_mount_is_unprotected())
        (void)puts("With 'noprotect', this host's jobs keep running after their locks have moved.\n"
                   "Only 'holdfast run' still stops its job.");
    else
        (void)puts("By default, a job is stopped after about 45 s without the cluster, and its\n"
                   "locks move after 50 s.");
}

int host_mount_check_options(const struct cli_setup_options *opt)
{
    if (opt->protect && opt->no_protect)
        return cli_fail(EXIT_USAGE, "--protect and --no-protect are mutually exclusive");
    return EXIT_DONE;
}

/* Remove the lines that consist of the option `name` from the mount's configuration. */
static int remove_config_line(const char *name)
{
    AUTO(buf_deinit) struct buf old = BUF_INIT;
    AUTO(buf_deinit) struct buf kept = BUF_INIT;
    AUTO_FREE char *unwanted = xasprintf("%s\n", name);
    int rv = text_file_read(HOST_MOUNT_CONF, FILE_BYTES_MAX, &old);
    buf_add(&old, "", 1);
    for (const char *line = (const char *)old.data; *line != '\0';) {
        size_t size = (size_t)(strchrnul(line, '\n') - line);
        size += line[size] == '\n';
        if (size < strlen(name) || strncmp(line, unwanted, size) != 0)
            buf_add(&kept, line, size);
        line += size;
    }
    if (rv == 0)
        rv = durable_file_replace(HOST_MOUNT_CONF, buf_bytes(&kept), 0644, NULL);
    if (rv < 0)
        return cli_fail(EXIT_CANT_WRITE, "cannot update " HOST_MOUNT_CONF ": %s", strerror(-rv));
    return EXIT_DONE;
}

/* The mount stops before the file changes, because a retry after a refusal must not conclude from the
 * file that the change is in effect. */
static int change_protection(bool protects)
{
    const char *option = protects ? "--protect" : "--no-protect";
    const char *edit = protects ? "Remove 'noprotect' from" : "Add 'noprotect' to";
    AUTO_FREE char *purpose = xasprintf("apply %s", option);
    if (is_in_fstab(NULL) || (host_is_mounted() && service_pid(SERVICE_MOUNT) == 0))
        return cli_fail(EXIT_REFUSED,
                        "cannot %s: " HOST_MOUNT_POINT " is not mounted from " HOST_MOUNT_CONF
                        ".  %s its options in /etc/fstab or in its mount command, mount it again, "
                        "and retry without %s",
                        purpose, edit, option);
    if (host_is_mounted())
        RETURN_IF_FAILED(host_unmount_idle(purpose));
    RETURN_IF_FAILED(remove_config_line(protects ? NOPROTECT : PROTECT));
    if (config_is_unprotected() == protects) /* The last of the two options counts. */
        RETURN_IF_FAILED(
            host_complete_config(HOST_MOUNT_CONF, protects ? PROTECT "\n" : NOPROTECT "\n"));
    if (config_is_unprotected() == protects)
        return cli_fail(EXIT_REFUSED,
                        "cannot %s: " HOST_MOUNT_CONF
                        " has both 'protect' and 'noprotect'.  Remove one of them, and retry",
                        purpose);
    return EXIT_DONE;
}

int host_mount(const char *source, const struct cli_setup_options *opt)
{
    RETURN_IF_FAILED(local_mount_retire());
    if (source != NULL)
        RETURN_IF_FAILED(host_mount_check(source));
    RETURN_IF_FAILED(host_make_dir("/etc/holdfast/mounts", 0755));
    if (source != NULL) {
        AUTO_FREE char *text = xasprintf(HEAD "%s" TAIL, source);
        RETURN_IF_FAILED(host_complete_config(HOST_MOUNT_CONF, text));
    }
    RETURN_IF_FAILED(host_make_dir(HOST_MOUNT_POINT, 0755));
    if (opt != NULL && (host_mount_is_unprotected() ? opt->protect : opt->no_protect))
        RETURN_IF_FAILED(change_protection(opt->protect));
    if (source != NULL && runs_under_old_name())
        RETURN_IF_FAILED(host_unmount_idle("give the mount its new name"));
    return host_is_mounted() ? adopt_running_mount(source != NULL) : start_mount();
}

bool host_is_mounted(void)
{
    char *cluster = cli_cluster_of(HOST_MOUNT_POINT);
    bool found = cluster != NULL;
    free(cluster);
    return found;
}

static bool has_holds(const char *dir)
{
    char *path = xasprintf("%s/.holdfast/status", dir), *status = NULL;
    (void)probe_finish(probe_file(path), &status, NULL);
    bool has_any = status != NULL && strstr(status, "\nholds=") != NULL &&
                   strstr(status, "\nholds=0\n") == NULL;
    free(status);
    free(path);
    return has_any;
}

/* The mount's own inotify thread can make it busy for a moment after a file is closed, so EBUSY is
 * retried.  Each attempt checks the holds again, because a program may have taken a lease. */
int host_unmount_dir(const char *dir, const char *purpose)
{
    const char *cause = "this host holds locks";
    for (unsigned n = 1; !has_holds(dir); n++) {
        if (umount2(dir, 0) == 0)
            return EXIT_DONE;
        if (errno != EBUSY || n == UNMOUNT_ATTEMPTS) {
            cause = strerror(errno);
            break;
        }
        (void)poll(NULL, 0, UNMOUNT_PAUSE_MS);
    }
    return cli_fail(EXIT_REFUSED,
                    "cannot %s: %s cannot be unmounted (%s).  Stop the programs that use it "
                    "('fuser -vm %s'), and retry",
                    purpose, dir, cause, dir);
}

int host_unmount_idle(const char *purpose)
{
    if (host_is_mounted())
        RETURN_IF_FAILED(host_unmount_dir(HOST_MOUNT_POINT, purpose));
    (void)service_control(SERVICE_MOUNT, "stop", NULL); /* The mount need not be a service. */
    return EXIT_DONE;
}

bool host_mount_config_is_generated(void)
{
    AUTO_FREE char *source = read_source();
    return source != NULL;
}

void host_mount_remove_config(void)
{
    if (host_mount_config_is_generated())
        (void)unlink(HOST_MOUNT_CONF); /* Without a certificate, the file mounts nothing. */
}

static void write_source(const char *source)
{
    char *text =
        xasprintf(HEAD "%s" TAIL "%s", source, config_is_unprotected() ? NOPROTECT "\n" : "");
    int rv = durable_file_replace(HOST_MOUNT_CONF, bytes_str(text), 0644, NULL);
    if (rv < 0)
        (void)cli_fail(EXIT_DONE,
                       "warning: cannot write " HOST_MOUNT_CONF ": %s.  Set its source to %s",
                       strerror(-rv), source);
    free(text);
}

void host_mount_add_node(const char *client)
{
    char *source = read_source();
    if (source == NULL)
        return;
    char *others = xasprintf(",%s,", source), *own = xasprintf(",%s,", client);
    if (strstr(others, own) == NULL) {
        char *all = xasprintf("%s,%s", source, client);
        write_source(all);
        free(all);
    }
    free(own);
    free(others);
    free(source);
}

void host_mount_set_nodes(const char *source)
{
    char *old = read_source();
    if (old != NULL)
        write_source(source);
    free(old);
}
