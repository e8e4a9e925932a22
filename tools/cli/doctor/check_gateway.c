/* Gateway check of `holdfast doctor`: a gateway that is configured on this host must be running. */
#include "tools/cli/core/paths.h"
#include "tools/cli/doctor/doctor.h"

#include "raftstore/base/config_file.h"

#include <errno.h>
#include <stdlib.h>

static void check_listening(struct doctor *d, const char *address)
{
    if (probe_finish(probe_address(address), NULL, NULL) != PROBE_FINE)
        doctor_report(d, "gateway-down",
                      xasprintf("The gateway is configured in " HOST_GATEWAY_CONF
                                ", but nothing accepts connections on %s",
                                address),
                      doctor_remedy("start the gateway", advice_restart(SERVICE_GATEWAY)));
}

void doctor_gateway(struct doctor *d, struct doctor_route *route)
{
    struct config_file config;
    char *message = NULL;
    int rv = config_file_read(HOST_GATEWAY_CONF, &config, &message);
    const char *listen = config_file_value(&config, "listen");
    const char *tls = config_file_value(&config, "tls");
    const char *cluster = config_file_value(&config, "cluster");
    if (rv == -EACCES)
        doctor_skipped(d, xstrdup("The checks of the gateway need root, and were skipped"));
    if (listen != NULL) {
        doctor_checked(d, xstrdup("the gateway"));
        check_listening(d, listen);
    }
    if (cluster != NULL)
        doctor_add_start(d, "gateway-nodes", xstrdup("The gateway"), HOST_GATEWAY_CONF, cluster,
                         tls);
    bool tls_works = tls != NULL && doctor_certificate(d, tls, "gateway");
    if (cluster != NULL && route->mount == NULL && route->source == NULL)
        *route = (struct doctor_route){.source = known_members_extend(tls, cluster),
                                       .tls = tls != NULL ? xstrdup(tls) : NULL,
                                       .tls_works = tls_works};
    config_file_deinit(&config);
    free(message);
}
