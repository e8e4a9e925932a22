/* Checks of `holdfast doctor` that the cluster cannot answer for this host: another machine may
 * respond at the node's address, or use the same certificate, and a service may not return after a reboot. */
#include "tools/cli/doctor/doctor.h"
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/host/mount_list.h"
#include "tools/cli/setup/join/invitation.h"

#include <stdlib.h>
#include <unistd.h>

#define ENABLED(name) "/etc/systemd/system/multi-user.target.wants/" name ".service"

void doctor_identities(struct doctor *d)
{
    static const char *const dirs[] = {HOST_MOUNT_TLS, HOST_GATEWAY_TLS};
    for (unsigned i = 0; i < sizeof dirs / sizeof dirs[0]; i++) {
        struct identity own;
        if (!host_identity_read(dirs[i], &own) || !host_identity_is_copy(dirs[i]))
            continue;
        const char *kind = identity_kind_name(own.kind);
        doctor_report(
            d, "clone",
            xasprintf(
                "This host has the identity %s/%s, which was issued to a machine with another "
                "host name or machine ID.  Breaking or revoking that host also affects this one",
                kind, own.name),
            host_has_node_config()
                ? doctor_remedy("move the copied node's keys and data away, and then join",
                                advice_leave())
                : xasprintf(
                      "run this on a node, and the command that it prints on this host:" ADVICE_RUN
                      "holdfast cluster invite %s",
                      kind));
    }
}

static void check_service(struct doctor *d, enum host_service service, const char *text)
{
    if (service_pid(service) != 0)
        return;
    char *log = advice_log(service), *advice = xasprintf("read its log ('%s'), and start it", log);
    doctor_report(d, "service-down", xstrdup(text), doctor_remedy(advice, advice_start(service)));
    free(advice);
    free(log);
}

/* Return false if the node may run without its service, since it responds at a local address. */
static bool needs_node_service(void)
{
    struct host_node node;
    bool needs = host_read_node(&node) == 0 &&
                 (access(ENABLED("holdfastd"), F_OK) == 0 || !host_has_address(&node));
    host_node_deinit(&node);
    return needs;
}

/* A node cannot start without its address, and the other checks would blame the network. */
static void check_node_address(struct doctor *d)
{
    struct host_node node;
    if (host_read_node(&node) == 0 && !host_has_address(&node) && service_pid(SERVICE_NODE) == 0)
        doctor_report(
            d, "node-address",
            xasprintf("holdfastd cannot start, because %s is not an address of this host",
                      node.raft),
            xasprintf(
                "give the host that address again; or run 'holdfast member move %llu=RAFT,CLIENT' "
                "with the new addresses on another node, and put them into " HOST_NODE_CONF,
                (unsigned long long)node.id));
    host_node_deinit(&node);
}

/* If systemd cannot be asked, as in a chroot, systemctl fails without printing a state. */
static void check_enabled(struct doctor *d, const char *prefix, const char *name)
{
    static const char is_disabled[] =
        "! state=$(systemctl is-enabled \"$1$2\" 2>/dev/null) && [ \"$state\" ]";
    if (host_run((const char *const[]){"sh", "-c", is_disabled, "sh", prefix, name, NULL}) != 0)
        return;
    doctor_report(d, "not-enabled",
                  xasprintf("The service %s%s will not start after a reboot", prefix, name),
                  doctor_remedy("enable it", xasprintf("systemctl enable '%s%s'", prefix, name)));
}

static void check_next_boot(struct doctor *d)
{
    struct mount_list list;
    if (service_pid(SERVICE_NODE) != 0)
        check_enabled(d, "", "holdfastd");
    if (service_pid(SERVICE_GATEWAY) != 0)
        check_enabled(d, "", "holdfast-gateway");
    mount_list_read(&list);
    for (const struct listed_mount *m = list.all; m < list.all + list.n; m++) {
        if (m->is_mounted && m->unit != NULL)
            check_enabled(d, MOUNT_UNIT, m->unit);
        else if (m->unit == NULL && !m->is_in_fstab && strcmp(m->dir, HOST_MOUNT_POINT) == 0)
            doctor_report(
                d, "not-enabled",
                xstrdup(HOST_MOUNT_POINT " will not be mounted after a reboot: it is neither in "
                                         "/etc/fstab nor in " HOST_MOUNT_CONF),
                xstrdup(
                    "join a cluster with 'holdfast cluster join', or add the mount to /etc/fstab"));
    }
    mount_list_deinit(&list);
}

static void check_join_server(struct doctor *d)
{
    struct invitation *list = xcalloc(INVITATIONS_MAX, sizeof *list);
    bool has_token = false;
    /* With the time 0, the call deletes no expired invitation. */
    for (unsigned i = 0, n = invitation_list(HOST_CA_DIR "/invitations", 0, list); i < n; i++)
        has_token |= list[i].uses_left > 0 && list[i].ends_s > cert_now_s();
    free(list);
    if (has_token)
        check_service(d, SERVICE_JOINS,
                      "The service holdfast-invitations does not run, so this node's join tokens "
                      "are refused");
}

static bool has_only_disk_findings(const struct doctor *d)
{
    for (size_t i = 0; i < json_array_size(d->findings); i++)
        if (strcmp(cert_string(json_array_get(d->findings, i), "finding"), "disk") != 0)
            return false;
    return true;
}

void doctor_services(struct doctor *d, const struct doctor_node *node)
{
    bool has_node = node->is_service && node->there;
    if (geteuid() != 0 || doctor_has_finding(d, "clone") || doctor_has_finding(d, "no-member"))
        return;
    if (has_node)
        check_node_address(d);
    /* Another finding can be the cause, or a reason not to start a service. */
    if (!host_has_systemd() || !has_only_disk_findings(d))
        return;
    if (has_node && needs_node_service())
        check_service(d, SERVICE_NODE,
                      "The service holdfastd does not run on this host, although a node responds "
                      "at its address");
    if (has_node)
        check_join_server(d);
    if (!d->is_named)
        check_next_boot(d);
    /* An administrator who has disabled the service renews in another way. */
    if (access(ENABLED("holdfast-renew"), F_OK) == 0 &&
        (access(HOST_MOUNT_TLS "/" CERT_STATE_FILE, F_OK) == 0 ||
         access(HOST_GATEWAY_TLS "/" CERT_STATE_FILE, F_OK) == 0))
        check_service(
            d, SERVICE_RENEWAL,
            "The service holdfast-renew does not run, so this host's certificates are not renewed");
}
