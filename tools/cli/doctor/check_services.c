/* Checks of `holdfast doctor` that the cluster cannot answer for this host: another machine may
 * respond at the node's address, or use the same certificate. */
#include "tools/cli/doctor/doctor.h"
#include "tools/cli/setup/cert/cert.h"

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

void doctor_services(struct doctor *d, const struct doctor_node *node)
{
    /* Another finding can be the cause, or a reason not to start the service. */
    for (size_t i = 0; i < json_array_size(d->findings); i++)
        if (strcmp(cert_string(json_array_get(d->findings, i), "finding"), "disk") != 0)
            return;
    if (!host_has_systemd() || geteuid() != 0)
        return;
    if (node->is_service && node->there && needs_node_service())
        check_service(d, SERVICE_NODE,
                      "The service holdfastd does not run on this host, although a node responds "
                      "at its address");
    /* An administrator who has disabled the service renews in another way. */
    if (access(ENABLED("holdfast-renew"), F_OK) == 0 &&
        (access(HOST_MOUNT_TLS "/" CERT_STATE_FILE, F_OK) == 0 ||
         access(HOST_GATEWAY_TLS "/" CERT_STATE_FILE, F_OK) == 0))
        check_service(
            d, SERVICE_RENEWAL,
            "The service holdfast-renew does not run, so this host's certificates are not renewed");
}
