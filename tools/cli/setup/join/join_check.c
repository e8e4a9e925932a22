/* Examines this host before `holdfast cluster join` changes it or contacts the join server. */
#include "tools/cli/core/probe.h"
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/cert/identities.h"
#include "tools/cli/setup/host/advice.h"
#include "tools/cli/setup/join/join.h"

#include "raftstore/options/config_file.h"

#include <stdlib.h>
#include <unistd.h>

#define QUERY_MS 5000

const char *join_tls_dir(enum identity_kind kind)
{
    return kind == IDENTITY_NODE    ? HOST_NODE_TLS
           : kind == IDENTITY_MOUNT ? HOST_MOUNT_TLS
                                    : HOST_GATEWAY_TLS;
}

char *join_inviting_node(const struct join_token *token)
{
    char text[300];
    struct address address = token->address;
    address.port--; /* The inverse of invite_address(). */
    return xstrdup(address_format(&address, text, sizeof text));
}

/* ---- Revoked and removed hosts --------------------------------------------------------------- */

/* Only the text of a node's refusal tells its cause; see node_trust_refusal(). */
static bool is_barred_by(const struct node_report *node)
{
    const char *refusal = strstr(node->error, "refused: the certificate ");
    return refusal != NULL && (strstr(refusal, " is revoked") != NULL ||
                               strstr(refusal, " was removed from the cluster") != NULL);
}

/* Return true if `test` holds for the response of any node to the certificate of `kind`. */
static bool
any_node(enum identity_kind kind, const char *addresses, bool (*test)(const struct node_report *))
{
    struct cli cli = {.timeout_ms = QUERY_MS};
    char *message = NULL, *known = identities_known_addresses(join_tls_dir(kind));
    bool is_found = false;
    if (tls_context_load(join_tls_dir(kind), &cli.tls, &message) == 0 &&
        uv_loop_init(&cli.loop) == 0) {
        struct nodes_report *s = query_nodes_at(&cli, addresses != NULL ? addresses : known);
        for (unsigned i = 0; i < s->n; i++)
            is_found |= test(&s->nodes[i]);
        query_nodes_free(s);
        (void)uv_run(&cli.loop, UV_RUN_NOWAIT);
        (void)uv_loop_close(&cli.loop);
    }
    tls_context_unref(cli.tls);
    free(known);
    free(message);
    return is_found;
}

bool join_is_barred(enum identity_kind kind, const char *addresses)
{
    return any_node(kind, addresses, is_barred_by);
}

static bool leads_without_own_node(const struct node_report *node)
{
    struct host_node own;
    bool does = host_read_node(&own) == 0 && node->status != NULL &&
                strcmp(node->status->state, "leader") == 0 && node->reply->n_members > 0 &&
                health_member(node, own.id) == NULL;
    host_node_deinit(&own);
    return does;
}

bool join_is_removed_node(void)
{
    /* The certificate of a removed node is not renewed, and that of its mount may be revoked. */
    return any_node(IDENTITY_MOUNT, NULL, leads_without_own_node) ||
           join_is_barred(IDENTITY_NODE, NULL);
}

int join_fail_barred(enum identity_kind kind)
{
    char *advice = advice_new_key(kind);
    int code = cli_fail(
        EXIT_REFUSED,
        "cannot join: this host's %s was %s, and its key cannot be reused:" ADVICE_TEXT "%s",
        identity_kind_name(kind), kind == IDENTITY_NODE ? "removed or revoked" : "revoked", advice);
    free(advice);
    return code;
}

/* ---- Returning hosts ------------------------------------------------------------------------- */

/* Return true if the CA certificate in `dir` matches the join token's fingerprint. */
static bool has_same_ca(const struct join_token *token, const char *dir)
{
    uint8_t fingerprint[FINGERPRINT_BYTES];
    char *path = xasprintf("%s/ca.crt", dir), *message = NULL;
    bool same = exchange_fingerprint(path, fingerprint, &message) == 0 &&
                memcmp(fingerprint, token->fingerprint, sizeof fingerprint) == 0;
    free(message);
    free(path);
    return same;
}

/* Return true if `dir` has a certificate from a CA that Holdfast created. */
static bool read_certificate(const char *dir, struct certificate *ret)
{
    char *pem = cert_read(dir, "tls.crt");
    bool found = certificate_parse(pem, ret) == 0 && ret->is_private;
    free(pem);
    return found;
}

static json_int_t own_generation(const char *dir)
{
    json_t *state = cert_read_json(dir, CERT_STATE_FILE);
    json_int_t generation = state != NULL ? cert_integer(state, "generation") : 1;
    json_decref(state);
    return generation;
}

/* Return the CA generation of the inviting node, or -1 if a request with `dir` fails. */
static json_int_t query_generation(const struct join_token *token, const char *dir)
{
    struct cli cli = {0};
    struct cert_client client;
    if (uv_loop_init(&cli.loop) < 0)
        return -1;
    cli.cluster = join_inviting_node(token);
    cert_client_init(&client, &cli, dir, NULL);
    json_t *responses = cert_request(&client, cli.cluster, "check", own_generation(dir));
    const json_t *response = json_object_get(responses, cli.cluster);
    json_int_t generation = response != NULL ? cert_integer(response, "generation") : -1;
    json_decref(responses);
    cert_client_deinit(&client);
    (void)uv_run(&cli.loop, UV_RUN_NOWAIT);
    (void)uv_loop_close(&cli.loop);
    free(cli.cluster);
    return generation;
}

/* Return true if the certificate in `dir` has expired, or is not from the join token's CA. */
static bool is_outdated(const struct join_token *token, const char *dir)
{
    struct certificate crt;
    char *pem = cert_read(dir, "tls.crt"), *trust = cert_read(dir, "ca.crt");
    bool outdated =
        read_certificate(dir, &crt) && (crt.expires_s < cert_now_s() || !has_same_ca(token, dir) ||
                                        certificate_issuer(pem, trust) != 0);
    free(trust);
    free(pem);
    return outdated;
}

static bool has_role(enum identity_kind kind)
{
    struct certificate crt;
    return read_certificate(join_tls_dir(kind), &crt) &&
           (kind != IDENTITY_NODE || host_has_node_config());
}

/* Return true if the certificate has followed a rotation, so that only the token is out of date. */
static bool has_current_ca(const struct join_token *token, const char *dir)
{
    char *pem = cert_read(dir, "tls.crt"), *trust = cert_read(dir, "ca.crt");
    bool has = own_generation(dir) > 1 && certificate_issuer(pem, trust) == 0 &&
               query_generation(token, dir) == own_generation(dir);
    free(trust);
    free(pem);
    return has;
}

bool join_needs_renewal(const struct join_token *token, bool is_configured)
{
    const char *dirs[CERT_DIRS_MAX], *dir = join_tls_dir(token->kind);
    if (!has_role(token->kind))
        return is_configured && !has_same_ca(token, dir);
    for (unsigned i = 0, n = cert_dirs(&(struct cli){0}, dirs); i < n; i++)
        if (is_outdated(token, dirs[i]) && !has_current_ca(token, dirs[i]))
            return true;
    /* A cluster that was restored from before a rotation has a lower generation. */
    json_int_t own = own_generation(dir), generation = own > 1 ? query_generation(token, dir) : own;
    return generation > 0 && generation < own;
}

/* Refuse a new role for a host that the cluster no longer accepts.  Its administrator wants to
 * bring it back, and a token of the wrong kind could give it the CA key. */
static int check_new_role(const struct join_token *token)
{
    static const enum identity_kind kinds[] = {IDENTITY_NODE, IDENTITY_MOUNT, IDENTITY_GATEWAY};
    unsigned i = 0, n = sizeof kinds / sizeof kinds[0];
    while (i < n && !has_role(kinds[i]))
        i++;
    /* The host of a removed node can have a working mount and an outdated node certificate. */
    bool has_mount = has_role(IDENTITY_MOUNT) && !is_outdated(token, HOST_MOUNT_TLS);
    if (i == n || (has_mount && token->kind == IDENTITY_GATEWAY))
        return EXIT_DONE;
    const char *dir = join_tls_dir(kinds[i]), *role = identity_kind_name(kinds[i]);
    if (is_outdated(token, dir) && query_generation(token, dir) < 0)
        return cli_fail(EXIT_REFUSED,
                        "cannot join as a %s: this host is a %s whose certificate has expired or "
                        "is from another CA.  To renew it, run 'holdfast cluster invite %s' on a "
                        "node, and the command that it prints here",
                        identity_kind_name(token->kind), role, role);
    char *address = join_inviting_node(token);
    bool is_barred = token->kind == IDENTITY_NODE && join_is_barred(kinds[i], address);
    free(address);
    return is_barred ? join_fail_barred(kinds[i]) : EXIT_DONE;
}

/* ---- Existing files -------------------------------------------------------------------------- */

static const char *config_of(enum identity_kind kind)
{
    return kind == IDENTITY_NODE    ? HOST_NODE_CONF
           : kind == IDENTITY_MOUNT ? HOST_MOUNT_CONF
                                    : HOST_GATEWAY_CONF;
}

static bool has_certificate(enum identity_kind kind)
{
    char *pem = cert_read(join_tls_dir(kind), "tls.crt");
    bool has = pem != NULL;
    free(pem);
    return has;
}

/* Return a copy of the option `tls` of a mount or gateway, or NULL if it has none. */
static char *configured_tls(enum identity_kind kind)
{
    struct config_file config;
    char *message = NULL;
    (void)(kind == IDENTITY_MOUNT ? config_file_read_mount : config_file_read)(config_of(kind),
                                                                               &config, &message);
    const char *value = config_file_value(&config, "tls");
    char *tls = value != NULL ? xstrdup(value) : NULL;
    config_file_deinit(&config);
    free(message);
    return tls;
}

bool join_is_complete(enum identity_kind kind)
{
    char *tls = kind != IDENTITY_NODE ? configured_tls(kind) : NULL;
    bool is_configured = kind == IDENTITY_NODE ? host_has_node_config() : tls != NULL;
    free(tls);
    return is_configured && has_certificate(kind);
}

/* A configuration that was written before the join must not describe another setup. */
static int check_config(enum identity_kind kind)
{
    if (has_certificate(kind) || access(config_of(kind), F_OK) < 0)
        return EXIT_DONE;
    char *tls = kind != IDENTITY_NODE ? configured_tls(kind) : NULL;
    for (size_t n = tls != NULL ? strlen(tls) : 0; n > 1 && tls[n - 1] == '/'; n--)
        tls[n - 1] = '\0';
    bool conflicts = kind == IDENTITY_NODE
                         ? host_has_node_config()
                         : (tls != NULL && strcmp(tls, join_tls_dir(kind)) != 0) ||
                               (kind == IDENTITY_GATEWAY && service_pid(SERVICE_GATEWAY) != 0);
    free(tls);
    if (!conflicts)
        return EXIT_DONE;
    return cli_fail(
        EXIT_REFUSED,
        "cannot join: a %s is already configured in %s, without a certificate in %s.  Stop it, "
        "remove %s from that file, and retry",
        identity_kind_name(kind), config_of(kind), join_tls_dir(kind),
        kind == IDENTITY_NODE ? "the options id, member, data, bootstrap and tls"
                              : "the option tls");
}

bool join_needs_new_identity(enum identity_kind kind, const char *name)
{
    struct identity own;
    const char *dir = kind == IDENTITY_GATEWAY ? HOST_GATEWAY_TLS : HOST_MOUNT_TLS;
    return host_identity_is_copy(dir) ||
           (kind == IDENTITY_MOUNT && name != NULL && host_identity_read(dir, &own) &&
            strcmp(own.name, name) != 0);
}

static int check_identity(enum identity_kind kind, const char *name)
{
    char *uri = xasprintf(IDENTITY_SCHEME "mount/%s",
                          name != NULL && kind == IDENTITY_MOUNT ? name : "host");
    int rv = identity_parse(bytes_str(uri), &(struct identity){0});
    free(uri);
    if (rv < 0)
        return cli_fail(EXIT_USAGE,
                        "cannot join: --name is not a valid host name.  Use at most %u letters, "
                        "digits, '.' and '-'",
                        IDENTITY_NAME_BYTES_MAX);
    /* Scripts pass the same options for every kind of host, so only a person is warned. */
    if (kind == IDENTITY_GATEWAY && name != NULL && isatty(STDERR_FILENO))
        cli_report("warning: --name has no effect on a gateway: give its names to 'holdfast "
                   "cluster invite gateway'");
    if (kind == IDENTITY_GATEWAY || !host_has_node_config() || !join_needs_new_identity(kind, name))
        return EXIT_DONE;
    if (!host_identity_is_copy(HOST_MOUNT_TLS))
        return cli_fail(EXIT_REFUSED,
                        "cannot rename the mount of a node's host: retry without --name");
    char *advice = advice_leave();
    int code = cli_fail(EXIT_REFUSED,
                        "cannot join: this host is a clone of a node, with its keys and data.  "
                        "Move them away, and retry:" ADVICE_RUN "%s",
                        advice);
    free(advice);
    return code;
}

/* ---- Requirements ---------------------------------------------------------------------------- */

static int check_machine(enum identity_kind kind)
{
    RETURN_IF_FAILED(host_need_root("cluster join"));
    if (kind == IDENTITY_GATEWAY) {
        RETURN_IF_FAILED(host_need_program("holdfast-gateway"));
        return host_need_user(HOST_GATEWAY_USER);
    }
    RETURN_IF_FAILED(local_mount_need_idle());
    RETURN_IF_FAILED(host_need_program("mount.holdfast"));
    if (kind == IDENTITY_NODE)
        RETURN_IF_FAILED(host_need_program("holdfastd"));
    return kind == IDENTITY_NODE ? host_need_user(HOST_NODE_USER) : EXIT_DONE;
}

int join_check_host(const struct join_token *token, const char *name)
{
    AUTO_FREE char *address = join_inviting_node(token);
    RETURN_IF_FAILED(check_machine(token->kind));
    bool is_new = !has_role(token->kind);
    RETURN_IF_FAILED(check_identity(token->kind, name));
    RETURN_IF_FAILED(check_config(token->kind));
    if (is_new && !join_needs_new_identity(token->kind, name))
        RETURN_IF_FAILED(check_new_role(token));
    if (is_new && token->kind != IDENTITY_GATEWAY)
        RETURN_IF_FAILED(host_mount_check(address));
    return EXIT_DONE;
}

static int need_free_port(const char *address)
{
    if (probe_finish(probe_address(address), NULL, NULL) != PROBE_FINE)
        return EXIT_DONE;
    char *log = advice_log(SERVICE_NODE);
    int code = cli_fail(EXIT_OS,
                        "cannot join as a node: %s is in use.  Stop the program that listens there "
                        "(if it is an earlier node, see '%s'), or choose other ports with --port",
                        address, log);
    free(log);
    return code;
}

int join_reserve_ports(const char *name, unsigned port, int *ret_listener)
{
    AUTO_FREE char *raft = NULL, *client = NULL;
    if (access(HOST_NODE_TLS "/tls.crt", F_OK) == 0)
        return EXIT_DONE; /* The node of an earlier join may be running. */
    int fd = join_listen((uint16_t)(port + HOST_PORT_CLIENTS));
    if (fd >= 0) {
        (void)close(fd);
        *ret_listener = join_listen((uint16_t)port);
        if (*ret_listener >= 0)
            return EXIT_DONE;
    }
    /* A program that listens only at another address of this host does not conflict. */
    RETURN_IF_FAILED(host_addresses(name, NULL, port, &raft, &client));
    RETURN_IF_FAILED(need_free_port(raft));
    return need_free_port(client);
}
