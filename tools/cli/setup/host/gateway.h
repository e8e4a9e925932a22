/* Sets up this host's gateway and its users.  An int result is EXIT_DONE, or another exit code
 * after printing an error. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_GATEWAY_H
#define HOLDFAST_TOOLS_CLI_SETUP_GATEWAY_H

#include "tools/cli/setup/host/host.h"

#include "raftstore/options/config_file.h"

#define HOST_GATEWAY_LISTEN    "127.0.0.1:8080"
#define HOST_GATEWAY_PASSWORDS "/etc/holdfast/passwords"
#define HOST_GATEWAY_POLICY    "/etc/holdfast/gateway-policy.json"
#define JOIN_STATE_FILE "join.json" /* The invitation and the names of a completed HTTPS setup. */

/* ---- host_gateway.c -------------------------------------------------------------------------- */

/* Write gateway.conf for a gateway that serves only this host.
 *
 * @clients: comma-separated client addresses of the nodes. */
[[nodiscard]] int host_write_gateway(const char *clients);

/* Return true if the administrator has turned authentication off in gateway.conf. */
bool host_gateway_has_no_auth(void);

/* Print the one command that creates a login. */
void host_print_login_advice(void);

/* Enable and start the gateway's service.  Without systemd, print the command that starts it. */
int host_start_gateway(void);

/* Stop the gateway's service.  @purpose: completes "cannot ..." in the error message. */
int host_stop_gateway(const char *purpose);

/* Add HTTPS and authentication to gateway.conf, start the gateway, and print how to use it.
 *
 * @names: the comma-separated names in the gateway's certificate.
 * @port: 0 = the configured port, or the default.
 * @clients: as above; NULL when repeating a completed join, which needs no restart. */
int host_serve_https(const struct cli *cli, const char *names, unsigned port, const char *clients);

/* Read gateway.conf, which may be missing.  The caller always calls config_file_deinit(). */
int host_read_gateway(struct config_file *ret);

/* ---- gateway_user.c -------------------------------------------------------------------------- */

/* Create the configured policy and password file without users, if they are missing.  A running
 * gateway can then get its first local user without a restart. */
int gateway_add_no_user(const struct config_file *config);

/* Return a user's password or hash, which the caller frees, or NULL if there is no such user. */
char *gateway_password(const struct config_file *config, const char *name);

int cli_gateway_add_user(struct cli *cli, const struct cli_options *options, int n, char **words);

#endif
