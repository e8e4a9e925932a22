/* Configures and starts this host's gateway. */
#include "tools/cli/setup/host.h"
#include "tools/cli/setup/advice.h"

#include <stdlib.h>

int host_write_gateway(const char *clients)
{
    char *text = xasprintf("# A gateway of a Holdfast cluster: see holdfast-gateway(8).\n"
                           "cluster %s\n"
                           "tls " HOST_GATEWAY_TLS "\n"
                           "# To serve other hosts, replace no-auth with HTTPS, a policy, and "
                           "passwords or access tokens.\n"
                           "listen " HOST_GATEWAY_LISTEN "\n"
                           "no-auth\n",
                           clients);
    int code = host_write_file(HOST_GATEWAY_CONF, text, strlen(text), 0644);
    free(text);
    return code;
}

int host_start_gateway(void)
{
    if (host_has_systemd())
        return host_start_service("holdfast-gateway");
    advice_print_start(SERVICE_GATEWAY, "start the gateway");
    return EXIT_DONE;
}
