/* Mount checks of `holdfast doctor`, for active mounts and those configured in /etc/fstab or as
 * services.
 *
 * Each mount is probed from a child process, because a hung daemon would block the caller. */
#include "tools/cli/core/paths.h"
#include "tools/cli/doctor/doctor.h"
#include "tools/cli/setup/host/mount_list.h"
#include "tools/cli/setup/join/join.h"
#include "tools/cli/status/mount_jobs.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* Return the path of the file that configures a mount.  The caller frees it. */
static char *file_of(const struct listed_mount *m)
{
    return m->unit != NULL ? xasprintf(MOUNT_UNIT_FILES "/%s" MOUNT_UNIT_SUFFIX, m->unit)
                           : xstrdup("/etc/fstab");
}

/* Return the command that starts a configured mount, or replaces an active one.  The caller frees
 * it. */
static char *mount_command(const struct listed_mount *m)
{
    char *dir = advice_quote(m->dir), *file = file_of(m), *start;
    bool is_active = m->is_mounted;
    if (m->unit == NULL)
        start = xasprintf("mount %s", dir);
    else if (host_has_systemd())
        start = xasprintf("systemctl %s '" MOUNT_UNIT "%s'", is_active ? "restart" : "enable --now",
                          m->unit);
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
static char *start_remedy(const struct listed_mount *m, const char *action)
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
static void check_file(struct doctor *d, struct listed_mount *m)
{
    char *file = file_of(m), *errors = doctor_mount_errors(d, file, m->dir, m->tls);
    m->has_invalid_file = errors != NULL;
    if (errors != NULL) {
        char *text = xasprintf("correct %s%s", file, host_has_systemd() ? ", and run" : "");
        doctor_report(
            d, "mount-options",
            xasprintf("The configuration of the mount %s is invalid: %s", m->dir, errors),
            host_has_systemd()
                ? doctor_remedy(text, xasprintf("systemctl restart '" MOUNT_UNIT "%s'", m->unit))
                : xstrdup(text));
        free(text);
    }
    free(errors);
    free(file);
}

/* Report a mount that the cluster's policy locks out. */
static void check_binding(struct doctor *d, const struct listed_mount *m)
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

static void report_not_mounted(struct doctor *d, const struct listed_mount *m)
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
static bool check_text(struct doctor *d, const struct listed_mount *m, const char *text)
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

static void check_jobs(struct doctor *d, const struct listed_mount *m, const char *status)
{
    struct mount_jobs jobs = mount_jobs_parse(status);
    char *text = mount_jobs_describe(&jobs, m->dir), *warning = mount_jobs_warning(&jobs, m->dir);
    if (text != NULL)
        doctor_checked(d, text);
    if (warning != NULL)
        doctor_report(d, "mount-session", warning, xstrdup(MOUNT_JOBS_REMEDY));
    const char *remedy = NULL;
    char *refusal = mount_jobs_refusal(&jobs, m->dir, &remedy);
    if (refusal != NULL)
        doctor_report(d, "mount-refuses", refusal, xstrdup(remedy));
}

/* Check an active mount.  Return: true if it responds and is connected. */
static bool check_mount(struct doctor *d, const struct listed_mount *m, struct probe *probe)
{
    char *text = NULL;
    int error = 0;
    enum probe_result result = probe_finish(probe, &text, &error);
    bool fine = result == PROBE_FINE && check_text(d, m, text);
    doctor_checked(d, xasprintf("the mount %s", m->dir));
    if (result == PROBE_FINE)
        check_jobs(d, m, text);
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
                               const struct listed_mount *m,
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
    else if (is_for_node && works && !probe_mount_has_node(m->dir, clients, true) &&
             !join_is_removed_node())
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
update_route(struct doctor_route *route, const struct listed_mount *m, bool works, bool tls_works)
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
    struct mount_list list;
    struct probe *probes[MOUNT_LIST_MAX] = {NULL};
    mount_list_read(&list);
    for (unsigned i = 0; i < list.n; i++) { /* The probes of hung mounts time out together. */
        char *status = xasprintf("%s/.holdfast/status", list.all[i].dir);
        probes[i] = list.all[i].is_mounted ? probe_file(status) : NULL;
        free(status);
    }
    *ret_route = (struct doctor_route){0};
    for (unsigned i = 0; i < list.n; i++) {
        struct listed_mount *m = &list.all[i];
        if (m->unit != NULL)
            check_file(d, m);
        check_binding(d, m);
        if (!m->is_mounted)
            report_not_mounted(d, m);
        bool works = m->is_mounted && check_mount(d, m, probes[i]);
        check_same_cluster(d, m, node, works);
        update_route(ret_route, m, works, m->tls != NULL && doctor_certificate(d, m->tls, "mount"));
        if (m->next_source != NULL && strchr(m->next_source, ':') != NULL) {
            char *file = file_of(m);
            doctor_add_start(d, "mount-nodes", xasprintf("The mount %s", m->dir), file,
                             m->next_source, m->tls);
            free(file);
        }
    }
    mount_list_deinit(&list);
}
