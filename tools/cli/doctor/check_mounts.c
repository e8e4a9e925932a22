/* Mount checks of `holdfast doctor`, for active mounts and those configured in /etc/fstab or as
 * services.
 *
 * Each mount is probed from a child process, because a hung daemon would block the caller. */
#include "tools/cli/core/paths.h"
#include "tools/cli/doctor/doctor.h"

#include "raftstore/base/config_file.h"

#include <dirent.h>
#include <errno.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>

#define MOUNTS_MAX 64
#define UNIT       "holdfast-mount@" /* The UNIT constants must match packaging/systemd. */
#define UNIT_FILES "/etc/holdfast/mounts"
#define UNIT_END   ".conf"

struct doctor_mount {
    char *dir, *source, *tls; /* Owned; `tls` is NULL if unknown. */
    char *unit;               /* Owned: NAME of holdfast-mount@NAME; NULL if not a service. */
    bool is_in_fstab;         /* An fstab entry takes precedence over a service. */
    char *next_source;        /* Owned: node addresses for the next start; NULL if unknown. */
    bool has_cluster_service; /* A service is configured to mount a cluster here. */
    bool has_invalid_file;    /* The service's configuration file has errors. */
    struct probe *probe;      /* NULL if the mount is configured but not mounted. */
};

static bool is_ours(const struct mntent *m)
{
    return strcmp(m->mnt_type, "holdfast") == 0 || strcmp(m->mnt_type, "fuse.holdfast") == 0;
}

/* Return the value of a mount option, or NULL if it has none.  The caller frees it. */
static char *option_of(const struct mntent *m, const char *name)
{
    const char *at = hasmntopt(m, name);
    const char *value = at != NULL ? at + strlen(name) : "";
    if (*value != '=')
        return NULL;
    char *copy = xstrdup(value + 1);
    copy[strcspn(copy, ",")] = '\0';
    return copy;
}

static unsigned read_mounts(struct doctor_mount *list)
{
    unsigned n = 0;
    FILE *f = setmntent("/proc/self/mounts", "re");
    for (const struct mntent *m; f != NULL && n < MOUNTS_MAX && (m = getmntent(f)) != NULL;) {
        if (!is_ours(m))
            continue;
        char *status = xasprintf("%s/.holdfast/status", m->mnt_dir);
        list[n++] = (struct doctor_mount){
            .dir = xstrdup(m->mnt_dir),
            .source = xstrdup(m->mnt_fsname),
            .probe = probe_file(status),
        };
        free(status);
    }
    if (f != NULL)
        (void)endmntent(f);
    return n;
}

/* Return the index of the mount on `dir`, or `n` if there is none. */
static unsigned find_dir(const struct doctor_mount *list, unsigned n, const char *dir)
{
    unsigned i = 0;
    while (i < n && strcmp(list[i].dir, dir) != 0)
        i++;
    return i;
}

/* Merge the Holdfast entries of /etc/fstab into `list`.  Return: the new length. */
static unsigned read_fstab(struct doctor_mount *list, unsigned n)
{
    FILE *f = setmntent("/etc/fstab", "re");
    for (const struct mntent *m; f != NULL && n < MOUNTS_MAX && (m = getmntent(f)) != NULL;) {
        if (!is_ours(m))
            continue;
        unsigned i = find_dir(list, n, m->mnt_dir);
        if (i == n && hasmntopt(m, "noauto") != NULL)
            continue;
        if (i == n)
            list[n++] =
                (struct doctor_mount){.dir = xstrdup(m->mnt_dir), .source = xstrdup(m->mnt_fsname)};
        list[i].is_in_fstab = true;
        if (list[i].next_source == NULL)
            list[i].next_source = xstrdup(m->mnt_fsname);
        if (list[i].tls == NULL)
            list[i].tls = option_of(m, "tls");
    }
    if (f != NULL)
        (void)endmntent(f);
    return n;
}

/* Convert a systemd instance name to an owned path: "srv-my\x2dlocks" becomes /srv/my-locks. */
static char *dir_of_unit(const char *name)
{
    struct buf dir = BUF_INIT;
    if (strcmp(name, "-") != 0)
        buf_add(&dir, "/", 1);
    for (const char *at = name; *at != '\0'; at++) {
        unsigned byte = 0;
        if (at[0] == '\\' && sscanf(at, "\\x%2x", &byte) == 1 && byte != 0)
            at += 3;
        else
            byte = *at == '-' ? '/' : (unsigned char)*at;
        buf_add(&dir, &(char){(char)byte}, 1);
    }
    buf_add(&dir, "", 1);
    return (char *)dir.data;
}

static char *value_in(const struct config_file *config, const char *name)
{
    const char *value = config_file_value(config, name);
    return value != NULL ? xstrdup(value) : NULL;
}

/* Merge the configuration files of the mount services into `list`.  Return: the new length. */
static unsigned read_units(struct doctor_mount *list, unsigned n)
{
    DIR *d = opendir(UNIT_FILES);
    for (const struct dirent *e; d != NULL && n < MOUNTS_MAX && (e = readdir(d)) != NULL;) {
        const char *end = strrchr(e->d_name, '.');
        struct config_file config;
        char *message = NULL;
        if (end == NULL || end == e->d_name || strcmp(end, UNIT_END) != 0)
            continue;
        char *path = xasprintf(UNIT_FILES "/%s", e->d_name);
        char *unit = xasprintf("%.*s", (int)(end - e->d_name), e->d_name), *dir = dir_of_unit(unit);
        unsigned i = find_dir(list, n, dir);
        /* check_file() reports the errors. */
        (void)config_file_read_mount(path, &config, &message);
        char *source = value_in(&config, "source");
        if (i == n)
            list[n++] = (struct doctor_mount){.dir = xstrdup(dir),
                                              .source = xstrdup(source != NULL ? source : "")};
        list[i].has_cluster_service |= source != NULL && strchr(source, ':') != NULL;
        if (list[i].unit == NULL && !list[i].is_in_fstab) {
            list[i].unit = xstrdup(unit);
            list[i].next_source = source != NULL ? xstrdup(source) : NULL;
        }
        if (list[i].tls == NULL)
            list[i].tls = value_in(&config, "tls");
        config_file_deinit(&config);
        free(message);
        free(source);
        free(dir);
        free(unit);
        free(path);
    }
    if (d != NULL)
        (void)closedir(d);
    return n;
}

/* Return the path of the file that configures a mount.  The caller frees it. */
static char *file_of(const struct doctor_mount *m)
{
    return m->unit != NULL ? xasprintf(UNIT_FILES "/%s" UNIT_END, m->unit) : xstrdup("/etc/fstab");
}

/* Return the command that starts a configured mount, or replaces an active one.  The caller frees
 * it. */
static char *mount_command(const struct doctor_mount *m)
{
    char *dir = advice_quote(m->dir), *file = file_of(m), *start;
    bool is_active = m->probe != NULL;
    if (m->unit == NULL)
        start = xasprintf("mount %s", dir);
    else if (host_has_systemd())
        start =
            xasprintf("systemctl %s '" UNIT "%s'", is_active ? "restart" : "enable --now", m->unit);
    else
        start = advice_mount(file, m->dir);
    char *command =
        m->unit != NULL || m->is_in_fstab
            ? xasprintf("%s %s; %s", is_active ? "umount -l" : "mkdir -p", dir, start)
            : xasprintf("umount -l %s" ADVICE_TEXT "then repeat the command that mounted it", dir);
    free(start);
    free(file);
    free(dir);
    return command;
}

/* Return the remedy `action`, followed by mount_command().  The caller frees it. */
static char *start_remedy(const struct doctor_mount *m, const char *action)
{
    char *file = file_of(m);
    char *text =
        m->has_invalid_file ? xasprintf("correct %s, then %s", file, action) : xstrdup(action);
    char *remedy = doctor_remedy(text, mount_command(m));
    free(text);
    free(file);
    return remedy;
}

/* Report the errors in the configuration file of a mount service. */
static void check_file(struct doctor *d, struct doctor_mount *m)
{
    char *file = file_of(m), *errors = doctor_mount_errors(d, file, m->dir, m->tls);
    m->has_invalid_file = errors != NULL;
    if (errors != NULL) {
        char *text = xasprintf("correct %s%s", file, host_has_systemd() ? ", and run" : "");
        doctor_report(
            d, "mount-options",
            xasprintf("The configuration of the mount %s is invalid: %s", m->dir, errors),
            host_has_systemd()
                ? doctor_remedy(text, xasprintf("systemctl restart '" UNIT "%s'", m->unit))
                : xstrdup(text));
        free(text);
    }
    free(errors);
    free(file);
}

/* Report a mount that the cluster's policy locks out. */
static void check_binding(struct doctor *d, const struct doctor_mount *m)
{
    char *remedy = m->tls != NULL && strchr(m->source, ':') != NULL
                       ? host_mount_denial(m->source, m->tls)
                       : NULL;
    if (remedy != NULL)
        doctor_report(d, "mount-denied",
                      xasprintf("The cluster's policy gives the mount %s no access", m->dir),
                      remedy);
}

static unsigned count_files(const char *dir)
{
    unsigned n = 0;
    DIR *d = opendir(dir);
    for (const struct dirent *e; d != NULL && (e = readdir(d)) != NULL;)
        n += strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0;
    if (d != NULL)
        (void)closedir(d);
    return n;
}

static void report_not_mounted(struct doctor *d, const struct doctor_mount *m)
{
    unsigned n = count_files(m->dir);
    char files[100] = "";
    if (n > 0)
        (void)snprintf(files, sizeof files, " (%u file%s already there: local files, not locks)", n,
                       n == 1 ? " is" : "s are");
    char *place = file_of(m);
    doctor_report(
        d, "not-mounted",
        xasprintf("%s is in %s, but not mounted: locks taken there are local to this host%s",
                  m->dir, place, files),
        start_remedy(m, "mount it"));
    free(place);
}

/* Return the value of the line "KEY=..." in .holdfast/status, or "".  The caller frees it. */
static char *line_of(const char *text, const char *key)
{
    size_t n = strlen(key);
    for (const char *at = text; at != NULL; at = strchr(at, '\n')) {
        at += *at == '\n';
        if (strncmp(at, key, n) == 0 && at[n] == '=')
            return xasprintf("%.*s", (int)strcspn(at + n + 1, "\n"), at + n + 1);
    }
    return xstrdup("");
}

/* Check the contents of a mount's .holdfast/status.  Return: true if the mount is connected. */
static bool check_text(struct doctor *d, const struct doctor_mount *m, const char *text)
{
    char *connected = line_of(text, "connected"), *error = line_of(text, "error");
    char *state = line_of(text, "session_state");
    bool cut_off = strcmp(connected, "no") == 0;
    bool lost = strcmp(state, "lost") == 0 || strcmp(state, "none") == 0;
    if (cut_off || lost)
        doctor_report(
            d, "mount-away",
            xasprintf("The mount %s has %s%s%s: nothing can be locked there now", m->dir,
                      cut_off ? "no connection to the cluster" : "no session in the cluster",
                      error[0] != '\0' ? ": " : "", error),
            xstrdup("fix the other findings; the mount reconnects automatically"));
    free(connected);
    free(error);
    free(state);
    return !cut_off;
}

/* Check an active mount.  Return: true if it responds and is connected. */
static bool check_mount(struct doctor *d, const struct doctor_mount *m)
{
    char *text = NULL;
    int error = 0;
    enum probe_result result = probe_finish(m->probe, &text, &error);
    bool fine = result == PROBE_FINE && check_text(d, m, text);
    doctor_checked(d, xasprintf("the mount %s", m->dir));
    free(text);
    if (!fine && d->cli->mount != NULL && strcmp(d->cli->mount, m->dir) == 0)
        d->cli->mount = NULL; /* Using this mount would hang the cluster checks too. */
    /* The lookup of the status file can queue in the kernel behind calls that wait for the cluster. */
    if (result == PROBE_SILENT && probe_finish(probe_daemon(m->dir), NULL, NULL) != PROBE_SILENT)
        doctor_report(
            d, "mount-away",
            xasprintf("The mount %s is waiting for the cluster: nothing can be locked there now",
                      m->dir),
            xstrdup("fix the other findings; the mount reconnects automatically"));
    else if (result == PROBE_SILENT)
        doctor_report(
            d, "mount-hangs",
            xasprintf("The mount %s does not respond: its daemon is stopped or hangs", m->dir),
            start_remedy(m, "replace the mount, which releases its locks"));
    else if (result == PROBE_FAILED && (error == ENOTCONN || error == ECONNABORTED || error == EIO))
        doctor_report(
            d, "mount-dead",
            xasprintf(
                "The mount %s is dead: its daemon has exited, and every operation on it fails",
                m->dir),
            start_remedy(m, "replace the mount"));
    return fine;
}

/* Return the client addresses of the node's cluster, comma-separated.  The caller frees them. */
static char *clients_of(const struct doctor_node *node)
{
    struct buf list = BUF_INIT;
    for (unsigned i = 0; i < node->n_members; i++)
        buf_printf(&list, "%s%s", i > 0 ? "," : "", node->members[i].client);
    buf_add(&list, "", 1);
    return (char *)list.data;
}

/* Check that a mount shares its locks with the cluster that this host is configured for. */
static void check_same_cluster(struct doctor *d,
                               const struct doctor_mount *m,
                               const struct doctor_node *node,
                               bool works)
{
    bool is_for_node =
        node->is_service && node->n_members > 0 && strcmp(m->dir, HOST_MOUNT_POINT) == 0;
    bool is_local = strcmp(m->source, "local") == 0;
    bool starts_local = m->next_source != NULL && strcmp(m->next_source, "local") == 0;
    bool is_for_cluster =
        is_for_node || m->has_cluster_service || (m->next_source != NULL && !starts_local);
    char *clients = clients_of(node), *text = NULL;
    if (is_for_cluster && (is_local || starts_local))
        text = xasprintf("%s %s a local mount, but this host is configured for a cluster: other "
                         "hosts can hold the same locks at the same time",
                         m->dir, is_local ? "is" : "will start again as");
    else if (is_for_node && works && !probe_mount_has_node(m->dir, clients, true))
        text = xasprintf("%s is a mount of another cluster (%s) than that of this host's node (%s)",
                         m->dir, m->source, clients);
    if (text != NULL)
        doctor_report(d, "mount-cluster", text,
                      xasprintf("stop the programs that use %s, unmount it, remove its line from "
                                "/etc/fstab, and mount the cluster, for example by repeating "
                                "'holdfast cluster create' or 'join'",
                                m->dir));
    free(clients);
}

/* ---- Running the checks ---------------------------------------------------------------------- */

void doctor_route_deinit(struct doctor_route *route)
{
    free(route->mount);
    free(route->source);
    free(route->tls);
}

static void
update_route(struct doctor_route *route, const struct doctor_mount *m, bool works, bool tls_works)
{
    /* Prefer the configuration, which may have gained nodes since the mount started. */
    const char *source = m->next_source != NULL ? m->next_source : m->source;
    /* A source without a port is `local`: the mount has no cluster. */
    bool has_nodes = strchr(source, ':') != NULL;
    if (route->mount != NULL || (!works && (route->source != NULL || !has_nodes)))
        return;
    doctor_route_deinit(route);
    *route = (struct doctor_route){
        .mount = works ? xstrdup(m->dir) : NULL,
        .source = has_nodes ? known_members_extend(m->tls, source) : NULL,
        .tls = m->tls != NULL ? xstrdup(m->tls) : NULL,
        .tls_works = tls_works,
    };
}

void doctor_mounts(struct doctor *d, const struct doctor_node *node, struct doctor_route *ret_route)
{
    struct doctor_mount *list = xcalloc(MOUNTS_MAX, sizeof *list);
    unsigned n = read_units(list, read_fstab(list, read_mounts(list)));
    *ret_route = (struct doctor_route){0};
    for (unsigned i = 0; i < n; i++) {
        struct doctor_mount *m = &list[i];
        if (m->unit != NULL)
            check_file(d, m);
        check_binding(d, m);
        if (m->probe == NULL)
            report_not_mounted(d, m);
        bool works = m->probe != NULL && check_mount(d, m);
        check_same_cluster(d, m, node, works);
        update_route(ret_route, m, works, m->tls != NULL && doctor_certificate(d, m->tls, "mount"));
        if (m->next_source != NULL && strchr(m->next_source, ':') != NULL) {
            char *file = file_of(m);
            doctor_add_start(d, "mount-nodes", xasprintf("The mount %s", m->dir), file,
                             m->next_source, m->tls);
            free(file);
        }
        free(m->dir);
        free(m->source);
        free(m->tls);
        free(m->unit);
        free(m->next_source);
    }
    free(list);
}
