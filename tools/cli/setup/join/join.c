/* `holdfast cluster join TOKEN`: sets up this host as a node, a mount-only client or a gateway.
 *
 * If one of these steps fails, join_rollback.h undoes the earlier ones:
 *
 * 1. `join_check.c` checks the host's programs, users and existing configuration.  Nothing has
 *    changed yet.
 * 2. `join_begin()` (`join_rollback.c`) saves the files that a join can change, and notes which
 *    services exist.  The first SIGINT or SIGTERM now only sets a flag, so that an interrupted join
 *    can roll back.
 * 3. The host creates a key and sends a signing request.  A new node listens on its Raft port
 *    meanwhile, so that the server detects a firewall before the cluster depends on the node.
 * 4. It writes the certificates and the configuration, and starts the services.  A mount or gateway
 *    has now joined.
 * 5. For a node, `join_member.c` checks that the cluster has a quorum, and adds the node as a
 *    standby; from that request on, the join is not rolled back.  It promotes standbys in pairs,
 *    which keeps the number of voters odd.
 *
 * A host that has already joined skips step 3, unless it needs renewed certificates
 * (`setup/cert/cert_rejoin.c`) or new names for its gateway.  A clone of another host's mount or
 * gateway first discards the copied identity. */
#include "tools/cli/setup/join/join.h"
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/host/advice.h"
#include "tools/cli/setup/host/gateway.h"
#include "tools/cli/setup/host/mount_list.h"
#include "tools/cli/setup/join/admission.h"
#include "tools/cli/setup/join/join_rollback.h"
#include "tools/cli/setup/setup.h"

#include "raftstore/base/json_set.h"
#include "raftstore/base/text_file.h"
#include "raftstore/net/connect.h"
#include "raftstore/net/resolver.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <linux/in6.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#define CONNECT_MS 5000
/* Timeout of the join request; the server may have to wait for its cluster. */
#define RESPONSE_MS   40000
#define KEY_BYTES_MAX 65536
#define BEHIND        "try again"

struct join {
    struct cli *cli;
    const struct cli_setup_options *opt;
    struct join_tokens tokens;
    struct join_token token; /* The one that is being tried. */
    char inviter[300];       /* HOST:PORT of its join server. */
    bool replaces_identity;
    struct mount_list other_mounts; /* They were stopped, because they had the old identity. */
    bool renews;                    /* The current request is only for renewed certificates. */
    json_t *renewal; /* Owned: the response to that request; NULL if none was needed. */
};

/* ---- Connecting ------------------------------------------------------------------------------ */

struct dial {
    bool done;
    int status, fd;
};

static void on_reached(void *arg, int status, int fd)
{
    struct dial *d = arg;
    *d = (struct dial){.done = true, .status = status, .fd = fd};
}

static int fail_dial(const struct join *j, int status)
{
    const char *host = j->token.address.host;
    if (status == UV_ECONNREFUSED)
        return cli_fail(
            EXIT_UNAVAILABLE,
            "connection to %s refused: the join token has expired, or 'holdfast cluster serve' is "
            "not running there.  Create a new token with 'holdfast cluster invite %s' on %s",
            j->inviter, identity_kind_name(j->token.kind), host);
    /* On IPv6, a firewall's rejection gives EACCES. */
    if (status == UV_EACCES || status == UV_ETIMEDOUT || status == UV_EHOSTUNREACH ||
        status == UV_ENETUNREACH)
        return cli_fail(
            EXIT_UNAVAILABLE,
            "%s does not respond: check that no firewall blocks port %u and that %s is running",
            j->inviter, j->token.address.port, host);
    return cli_fail(EXIT_UNAVAILABLE,
                    "cannot reach %s: %s.  If the name does not resolve, add it to /etc/hosts",
                    j->inviter, resolver_error_text(status));
}

/* With privacy extensions, an IPv6 connection has a temporary local address, which expires within days.
 * Replace it with the stable address for the same peer. */
static void prefer_stable_address(int connection, struct sockaddr_storage *own)
{
    struct sockaddr_in6 peer;
    socklen_t size = sizeof peer;
    int preference = IPV6_PREFER_SRC_PUBLIC;
    int fd = own->ss_family == AF_INET6 ? socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
    if (fd < 0)
        return;
    if (getpeername(connection, (struct sockaddr *)&peer, &size) == 0 &&
        setsockopt(fd, IPPROTO_IPV6, IPV6_ADDR_PREFERENCES, &preference, sizeof preference) == 0 &&
        connect(fd, (const struct sockaddr *)&peer, size) == 0)
        (void)getsockname(fd, (struct sockaddr *)own, &size);
    (void)close(fd);
}

/* Connect to the join server.  Return: an exit code; errors are printed.
 *
 * @ret_near: receives the local address of the connection, which the caller frees. */
static int dial(const struct join *j, int *ret_fd, char **ret_near)
{
    struct dial d = {.fd = -1};
    struct sockaddr_storage own = {0};
    socklen_t size = sizeof own;
    char near[INET6_ADDRSTRLEN + 1];
    struct connector *r =
        connector_start(&j->cli->loop, &j->token.address, CONNECT_MS, NULL, on_reached, &d);
    (void)cli_run(j->cli, &d.done);
    connector_close(r);
    (void)uv_run(&j->cli->loop, UV_RUN_NOWAIT);
    if (!d.done)
        return cli_fail(EXIT_SIGNAL, "interrupted");
    if (d.status != 0)
        return fail_dial(j, d.status);
    *ret_fd = d.fd;
    if (getsockname(d.fd, (struct sockaddr *)&own, &size) < 0)
        return EXIT_DONE;
    prefer_stable_address(d.fd, &own);
    if (getnameinfo((const struct sockaddr *)&own, size, near, sizeof near, NULL, 0,
                    NI_NUMERICHOST) == 0)
        *ret_near = xstrdup(near);
    return EXIT_DONE;
}

/* ---- Join request ---------------------------------------------------------------------------- */

/* Return the directory of the key that a retry needs.  A node has the key of its host's mount. */
static const char *key_dir(const struct join *j)
{
    return j->token.kind == IDENTITY_GATEWAY ? HOST_GATEWAY_TLS : HOST_MOUNT_TLS;
}

static json_t *make_join_request(const struct join *j,
                                 const struct buf *request,
                                 const char *raft,
                                 const char *client)
{
    char secret[2 * JOIN_SECRET_BYTES + 1], host[256] = "";
    struct identity own;
    if (host_identity_read(key_dir(j), &own))
        (void)snprintf(host, sizeof host, "%s", own.name);
    else if (j->token.kind == IDENTITY_MOUNT && j->opt->name != NULL)
        (void)snprintf(host, sizeof host, "%s", j->opt->name);
    else
        (void)gethostname(host, sizeof host - 1);
    for (unsigned i = 0; i < JOIN_SECRET_BYTES; i++)
        (void)snprintf(secret + 2 * i, 3, "%02x", j->token.secret[i]);
    json_t *o = json_pack("{s:i, s:s, s:s%, s:s, s:I}", "format", ADMISSION_FORMAT, "secret",
                          secret, "request", (const char *)request->data, request->size, "host",
                          host, "clock_s", (json_int_t)(clock_wall_ns(clock_system()) / NS_PER_S));
    json_t *ids = json_array();
    for (unsigned i = 0; i < j->tokens.n; i++) {
        struct invitation invitation;
        invitation_set_name(&invitation, j->tokens.list[i].secret);
        (void)json_array_append_new(ids, json_stringn(invitation.name, ADMISSION_TOKEN_CHARS));
    }
    json_set(o, "tokens", ids);
    if (j->token.kind == IDENTITY_GATEWAY)
        json_set_bool(o, "gateway", true);
    if (j->renews)
        json_set(o, "certificates", cert_rejoin_request(&(struct cli){0}));
    if (raft != NULL) {
        json_set_string(o, "raft", raft);
        json_set_string(o, "client", client);
    }
    return o;
}

/* Report the join server's refusal.  A host that has joined before may have to leave first, which
 * only the text of the refusal shows. */
static int fail_refused(const struct join *j, const char *error)
{
    char *advice = NULL;
    int code = strstr(error, ADMISSION_NO_ROUTE) != NULL ? EXIT_UNAVAILABLE : EXIT_REFUSED;
    if (j->renews && strstr(error, "another cluster") != NULL) {
        advice = advice_leave();
        (void)cli_fail(EXIT_REFUSED,
                       "cannot join through %s: %s.  To abandon that cluster and this host's locks "
                       "in it, run this, and retry:" ADVICE_RUN "%s",
                       j->inviter, error, advice);
    } else if (strstr(error, ADMISSION_NEW_KEY) != NULL) {
        advice = advice_new_key(j->token.kind);
        (void)cli_fail(EXIT_REFUSED, "cannot join through %s: %s:" ADVICE_TEXT "%s", j->inviter,
                       error, advice);
    } else {
        (void)cli_fail(code, "%s: %s", j->inviter, error);
    }
    free(advice);
    return code;
}

/* Return false if the response shows that the cluster has not recorded this host's key. */
static bool may_be_recorded(const struct buf *response)
{
    json_t *o = json_loadb((const char *)response->data, response->size, 0, NULL);
    const char *error = cert_string(o, "error");
    bool may = error[0] == '\0' || strstr(error, ADMISSION_NO_RECORD) != NULL ||
               strstr(error, ADMISSION_NO_UPDATE) != NULL;
    json_decref(o);
    return may;
}

static int parse_response(const struct join *j, struct buf *response, json_t **ret)
{
    const char *error = NULL;
    json_t *o = json_loadb((const char *)response->data, response->size, 0, NULL);
    if (o == NULL)
        return cli_fail(EXIT_UNAVAILABLE, "invalid response from %s: " BEHIND, j->inviter);
    if (json_unpack(o, "{s:s}", "error", &error) == 0) {
        int code = fail_refused(j, error);
        json_decref(o);
        return code;
    }
    *ret = o;
    return EXIT_DONE;
}

/* Copy the private key between two certificate directories.  A host's node and mount share one key,
 * which is safe because a node has all the rights of a mount.  A key in `to` that has no
 * certificate is left over from an interrupted join and is replaced. */
static int share_key(const char *from, const char *to)
{
    struct buf key = BUF_INIT;
    char *source = xasprintf("%s/tls.key", from), *target = xasprintf("%s/tls.key", to);
    char *crt = xasprintf("%s/tls.crt", to);
    int code = host_make_dir(to, 0700);
    if (access(crt, F_OK) < 0)
        (void)unlink(target); /* On failure, host_write_file() reports the error. */
    if (code == EXIT_DONE && text_file_read(source, KEY_BYTES_MAX, &key) < 0)
        code = cli_fail(EXIT_CANT_WRITE, "cannot read %s", source);
    if (code == EXIT_DONE)
        code = host_write_file(target, (const char *)key.data, key.size, 0600);
    if (key.size > 0)
        explicit_bzero(key.data, key.size);
    buf_deinit(&key);
    free(crt);
    free(target);
    free(source);
    return code;
}

/* Create the certificate signing request, and a key if the host has none. */
static int make_request(const struct join *j, struct buf *ret_request)
{
    if (j->token.kind != IDENTITY_NODE || j->renews ||
        (access(HOST_NODE_TLS "/tls.key", F_OK) == 0 &&
         access(HOST_MOUNT_TLS "/tls.key", F_OK) < 0))
        return host_make_csr(join_tls_dir(j->token.kind), ret_request);
    RETURN_IF_FAILED(host_make_csr(HOST_MOUNT_TLS, ret_request));
    return share_key(HOST_MOUNT_TLS, HOST_NODE_TLS);
}

/* Send the join request.  The caller owns the response.  @ret_authority: the CA certificate, in
 * PEM. */
static int request_once(const struct join *j,
                        json_t **ret_response,
                        struct buf *ret_authority,
                        char **ret_raft,
                        char **ret_client)
{
    struct buf request = BUF_INIT, response = BUF_INIT;
    char *near = NULL, *message = NULL;
    unsigned port = j->opt->port != 0 ? j->opt->port : HOST_PORT;
    bool is_new_node = j->token.kind == IDENTITY_NODE && !j->renews;
    int fd = -1, listener = -1;
    int code = is_new_node ? join_reserve_ports(j->opt->name, port, &listener) : EXIT_DONE;
    if (code == EXIT_DONE)
        code = dial(j, &fd, &near);
    if (code == EXIT_DONE && is_new_node)
        code = host_addresses(j->opt->name, near, port, ret_raft, ret_client);
    if (code == EXIT_DONE)
        code = make_request(j, &request);
    if (code == EXIT_DONE) {
        json_t *o = make_join_request(j, &request, *ret_raft, *ret_client);
        json_set_bool(o, "listens", listener >= 0);
        char *text = json_dumps(o, JSON_COMPACT);
        if (exchange_request(fd, j->token.fingerprint, bytes_str(text), RESPONSE_MS, &response,
                             ret_authority, &message) < 0)
            code = cli_fail(
                EXIT_UNAVAILABLE,
                "cannot join through %s: %s (check that this is the join port, by default 7101)",
                j->inviter, message);
        explicit_bzero(text, strlen(text));
        free(text);
        json_decref(o);
    }
    if (fd >= 0)
        (void)close(fd);
    if (listener >= 0)
        (void)close(listener);
    /* The request is sent only after the server has presented its CA. */
    if (ret_authority->size > 0 && may_be_recorded(&response)) {
        join_keep_key(key_dir(j));
        if (j->replaces_identity)
            join_commit(); /* The old certificate does not match the kept key. */
    }
    if (code == EXIT_DONE && j->cli->interrupted)
        code = cli_fail(EXIT_SIGNAL, "interrupted");
    if (code == EXIT_DONE)
        code = parse_response(j, &response, ret_response);
    if (code == EXIT_DONE && cert_string(*ret_response, "trust")[0] != '\0') {
        ret_authority->size = 0;
        buf_printf(ret_authority, "%s", cert_string(*ret_response, "trust"));
    }
    free(message);
    free(near);
    buf_deinit(&request);
    buf_deinit(&response);
    return code;
}

/* Call request_once() with each token, until a node admits this host. */
static int request_join(struct join *j,
                        json_t **ret_response,
                        struct buf *ret_authority,
                        char **ret_raft,
                        char **ret_client)
{
    int code = EXIT_UNAVAILABLE;
    for (unsigned i = 0; i < j->tokens.n && (code == EXIT_UNAVAILABLE || code == EXIT_REFUSED);
         i++) {
        j->token = j->tokens.list[i];
        (void)address_format(&j->token.address, j->inviter, sizeof j->inviter);
        if (i > 0)
            cli_report("trying the next join token, from %s", j->inviter);
        free(*ret_raft);
        free(*ret_client);
        *ret_raft = *ret_client = NULL;
        ret_authority->size = 0;
        code = request_once(j, ret_response, ret_authority, ret_raft, ret_client);
    }
    return code;
}

/* ---- Applying the response ------------------------------------------------------------------- */

static int write_certificate(const json_t *response,
                             const char *kind,
                             const char *dir,
                             const struct buf *authority)
{
    const char *crt = json_string_value(json_object_get(response, kind));
    if (crt == NULL)
        return cli_fail(EXIT_UNAVAILABLE, "the join response has no certificate for a %s", kind);
    struct certificate old, new;
    AUTO_FREE char *pem = cert_read(dir, "tls.crt");
    AUTO_FREE char *trust = xasprintf("%.*s", (int)authority->size, (const char *)authority->data);
    /* Only this cluster's certificate for the same role is replaced. */
    if (certificate_parse(pem, &old) == 0 && certificate_parse(crt, &new) == 0 &&
        old.identity.kind == new.identity.kind && certificate_issuer(pem, trust) >= 0) {
        /* The inviting host's copy can predate this host's last renewal. */
        if (old.expires_s > new.expires_s && strcmp(old.identity.name, new.identity.name) == 0 &&
            strcmp(old.key, new.key) == 0 && json_object_get(response, "names") == NULL)
            crt = pem;
        RETURN_IF_FAILED(cert_write_trust(dir, trust));
        RETURN_IF_FAILED(cert_write(dir, "tls.crt", crt, 0644));
        free(trust);
        trust = cert_read(dir, "ca.crt"); /* It may also contain external CAs. */
    }
    if (strcmp(kind, "node") != 0)
        RETURN_IF_FAILED(host_identity_record(dir));
    return host_write_tls(dir, bytes_str(crt), bytes_str(trust != NULL ? trust : ""));
}

/* Return the members in a join response as a NULL-terminated array of "ID=RAFT,CLIENT" strings.
 * The caller frees the array and *ret_clients with free_members().
 *
 * @own: the string for this host's node, which is appended; NULL if this host runs no node.
 * @own_id: the ID of this host's node, whose entry in the response is skipped.
 * @ret_clients: receives the other members' client addresses, comma-separated. */
static char **
members_of(const json_t *response, const char *own, json_int_t own_id, char **ret_clients)
{
    const json_t *list = json_object_get(response, "members");
    size_t n = 0, i;
    json_t *member;
    struct buf clients = BUF_INIT;
    char **ret = xcalloc(json_array_size(list) + 2, sizeof *ret);
    json_array_foreach(list, i, member) {
        json_int_t id = 0;
        const char *raft = "", *client = "";
        if (json_unpack(member, "{s:I, s:s, s:s}", "id", &id, "raft", &raft, "client", &client) <
                0 ||
            id == own_id)
            continue;
        ret[n++] = xasprintf("%lld=%s,%s", (long long)id, raft, client);
        buf_printf(&clients, "%s%s", clients.size > 0 ? "," : "", client);
    }
    if (own != NULL)
        ret[n++] = xstrdup(own);
    buf_add(&clients, "", 1);
    *ret_clients = (char *)clients.data;
    return ret;
}

static void free_members(char **members, char *clients)
{
    for (char **m = members; *m != NULL; m++)
        free(*m);
    free(members);
    free(clients);
}

/* Write a file that all nodes share, if the response includes it. */
static int write_shared(const json_t *response, const char *name, const char *path)
{
    const char *text = json_string_value(json_object_get(response, name));
    return text != NULL ? host_write_file(path, text, strlen(text), 0644) : EXIT_DONE;
}

[[nodiscard]] static int write_node_files(const json_t *response, const struct buf *authority)
{
    RETURN_IF_FAILED(write_certificate(response, "node", HOST_NODE_TLS, authority));
    RETURN_IF_FAILED(share_key(HOST_NODE_TLS, HOST_MOUNT_TLS));
    RETURN_IF_FAILED(write_certificate(response, "mount", HOST_MOUNT_TLS, authority));
    if (symlink("tls", HOST_ROOT_TLS) < 0 && errno != EEXIST)
        return cli_fail(EXIT_CANT_WRITE, HOST_ROOT_TLS ": %s", strerror(errno));
    RETURN_IF_FAILED(host_make_data());
    RETURN_IF_FAILED(write_shared(response, "revoked", HOST_NODE_TLS "/ca.crl"));
    return write_shared(response, "policy", HOST_POLICY);
}

/* Write the node's certificates, shared files, data directory and node.conf. */
[[nodiscard]] static int write_node(const json_t *response,
                                    const struct buf *authority,
                                    const char *raft,
                                    const char *client,
                                    bool standby)
{
    json_int_t id = json_integer_value(json_object_get(response, "id"));
    if (id <= 0)
        return cli_fail(EXIT_UNAVAILABLE, "the join response has no id for this node");
    RETURN_IF_FAILED(write_node_files(response, authority));
    char *own = xasprintf("%lld=%s,%s", (long long)id, raft, client), *clients;
    char **members = members_of(response, own, id, &clients);
    int code = host_write_node((uint64_t)id, (const char *const *)(uintptr_t)members,
                               json_object_get(response, "policy") != NULL, standby);
    free_members(members, clients);
    free(own);
    return code;
}

/* ---- Joining as a node, a mount or a gateway ------------------------------------------------- */

/* Start the node and the mount before the node becomes a member, while a failure can be undone. */
static int start_new_node(const struct join *j)
{
    AUTO(host_node_deinit) struct host_node node = {0};
    if (!host_has_systemd()) {
        join_commit(); /* The administrator needs the files to start the node. */
        return EXIT_DONE;
    }
    if (host_read_node(&node) < 0)
        return cli_fail(EXIT_REFUSED, HOST_NODE_CONF " is invalid or incomplete");
    RETURN_IF_FAILED(host_start_node(&node));
    RETURN_IF_FAILED(host_mount(node.clients, j->opt));
    return j->cli->interrupted ? cli_fail(EXIT_SIGNAL, "interrupted") : EXIT_DONE;
}

/* Bring back a node whose certificates were renewed.  After a restore, it is not a member. */
static int return_as_node(const struct join *j)
{
    struct host_node node;
    if (!json_is_true(json_object_get(j->renewal, "moves"))) {
        join_commit(); /* A running member already uses the new certificates. */
        return join_restart_node(j->cli, j->opt);
    }
    (void)host_read_node(&node); /* rejoin_cluster() reports an invalid file. */
    const struct cli_setup_options opt = {.standby = j->opt->standby || node.standby,
                                          .protect = j->opt->protect,
                                          .no_protect = j->opt->no_protect};
    char *address = join_inviting_node(&j->token);
    int code = rejoin_cluster(j->cli, &opt, address);
    free(address);
    host_node_deinit(&node);
    return code;
}

/* Join as a node.  @has_joined: the host is already admitted, so only the remaining steps are run. */
static int join_as_node(struct join *j, bool has_joined)
{
    if (j->renewal != NULL)
        return return_as_node(j);
    AUTO_BUF struct buf authority = BUF_INIT;
    json_auto_t *response = NULL;
    AUTO_FREE char *raft = NULL, *client = NULL;
    if (!has_joined) {
        RETURN_IF_FAILED(request_join(j, &response, &authority, &raft, &client));
        RETURN_IF_FAILED(write_node(response, &authority, raft, client, j->opt->standby));
        RETURN_IF_FAILED(start_new_node(j));
    }
    return join_start_node(j->cli, j->opt);
}

/* Obtain and write the certificate of a mount or gateway.
 *
 * @ret_clients: receives the nodes' client addresses, comma-separated, which the caller frees. */
static int join_as_client(struct join *j, char **ret_clients)
{
    AUTO_BUF struct buf authority = BUF_INIT;
    json_auto_t *response = NULL;
    char *raft = NULL, *client = NULL;
    RETURN_IF_FAILED(request_join(j, &response, &authority, &raft, &client));
    RETURN_IF_FAILED(write_certificate(response, identity_kind_name(j->token.kind),
                                       join_tls_dir(j->token.kind), &authority));
    free_members(members_of(response, NULL, 0, ret_clients), NULL);
    return EXIT_DONE;
}

static int join_as_mount(struct join *j, bool has_joined)
{
    AUTO_FREE char *clients = NULL;
    if (!has_joined)
        RETURN_IF_FAILED(join_as_client(j, &clients));
    if (j->replaces_identity)
        host_mount_set_nodes(clients);
    RETURN_IF_FAILED(host_mount(clients, j->opt));
    if (j->cli->json)
        host_set_result(json_pack("{s:s}", "mount", HOST_MOUNT_POINT));
    else
        (void)printf("The locks are in " HOST_MOUNT_POINT ".\n");
    if (!j->cli->json)
        host_mount_print_protection();
    return EXIT_DONE;
}

static int join_as_gateway(struct join *j, bool has_joined)
{
    AUTO_FREE char *clients = NULL;
    bool has_config = access(HOST_GATEWAY_CONF, F_OK) == 0;
    if (!has_joined) {
        RETURN_IF_FAILED(join_as_client(j, &clients));
        RETURN_IF_FAILED(host_write_gateway(clients));
    }
    RETURN_IF_FAILED(host_start_gateway());
    if (j->cli->json) {
        host_set_result(json_pack("{s:s}", "gateway", HOST_GATEWAY_CONF));
    } else if (has_config) {
        (void)printf("The gateway is configured in " HOST_GATEWAY_CONF ".\n");
    } else {
        (void)printf("The gateway is at http://" HOST_GATEWAY_LISTEN ", and its web UI at "
                     "http://" HOST_GATEWAY_LISTEN "/ui.\nTo serve other hosts, join again with a "
                     "token from 'holdfast cluster invite gateway --name NAME'.\n");
    }
    if (!j->cli->json && !host_gateway_has_no_auth())
        host_print_login_advice();
    return EXIT_DONE;
}

/* Obtain a certificate with the invitation's names, and add them to `state`.  A gateway that has
 * joined before keeps its key. */
static int request_names(struct join *j, bool has_joined, json_t *state, char **ret_clients)
{
    AUTO_BUF struct buf authority = BUF_INIT;
    json_auto_t *response = NULL;
    char *raft = NULL, *client = NULL;
    RETURN_IF_FAILED(request_join(j, &response, &authority, &raft, &client));
    const char *crt = cert_string(response, "gateway"), *names = cert_string(response, "names");
    if (crt[0] == '\0' || names[0] == '\0')
        return cli_fail(EXIT_REFUSED,
                        "cannot join through %s: its response has no gateway certificate.  Restart "
                        "'holdfast cluster serve' there, and create a new join token",
                        j->inviter);
    bool is_same = has_joined && strcmp(names, cert_string(state, "names")) == 0;
    if (has_joined && !is_same)
        RETURN_IF_FAILED(cert_write(HOST_GATEWAY_TLS, "tls.crt", crt, 0644));
    if (!has_joined)
        RETURN_IF_FAILED(write_certificate(response, "gateway", HOST_GATEWAY_TLS, &authority));
    if (!is_same)
        free_members(members_of(response, NULL, 0, ret_clients), NULL);
    json_set_string(state, "names", names);
    return EXIT_DONE;
}

/* Repeating a completed join sends no request, so it also works after the token has expired. */
static int join_as_https_gateway(struct join *j, bool has_joined)
{
    struct invitation invitation;
    AUTO_FREE char *clients = NULL;
    json_auto_t *state = cert_read_json(HOST_GATEWAY_TLS, JOIN_STATE_FILE);
    bool is_repeat = false;
    if (state == NULL)
        state = json_object();
    for (unsigned i = 0; i < j->tokens.n && has_joined; i++) {
        invitation_set_name(&invitation, j->tokens.list[i].secret);
        is_repeat |= strcmp(cert_string(state, "invitation"), invitation.name) == 0;
    }
    if (!is_repeat) {
        RETURN_IF_FAILED(request_names(j, has_joined, state, &clients));
        invitation_set_name(&invitation, j->token.secret);
        json_set_string(state, "invitation", invitation.name);
    }
    RETURN_IF_FAILED(host_serve_https(j->cli, cert_string(state, "names"), j->opt->port, clients));
    AUTO_FREE char *text = json_dumps(state, JSON_COMPACT);
    return cert_write(HOST_GATEWAY_TLS, JOIN_STATE_FILE, text, 0600);
}

/* ---- Returning hosts ------------------------------------------------------------------------- */

static bool is_renewed(const struct join *j, const char *dir)
{
    return json_object_get(json_object_get(j->renewal, "certificates"), dir) != NULL;
}

/* Make a running service load its renewed certificate without waiting for its next poll. */
static void reload(const struct join *j, const char *dir, enum host_service service)
{
    pid_t pid = is_renewed(j, dir) ? service_pid(service) : 0;
    if (pid != 0)
        (void)kill(pid, SIGHUP);
}

/* Start an enabled service that could not start with its old certificate.  systemctl prints any
 * error, which does not affect the role that the join token is for. */
static void resume(const struct join *j, const char *dir, enum host_service service)
{
    if (is_renewed(j, dir) && service_pid(service) == 0 &&
        service_control(service, "is-enabled", NULL))
        (void)service_control(service, "start", NULL);
}

static int renew_certificates(struct join *j)
{
    struct buf authority = BUF_INIT;
    char *raft = NULL, *client = NULL;
    j->renews = true;
    int code = request_join(j, &j->renewal, &authority, &raft, &client);
    j->renews = false;
    if (code == EXIT_DONE)
        code = cert_rejoin_install(j->renewal);
    if (code == EXIT_DONE) {
        reload(j, HOST_NODE_TLS, SERVICE_NODE);
        reload(j, HOST_MOUNT_TLS, SERVICE_MOUNT);
        reload(j, HOST_GATEWAY_TLS, SERVICE_GATEWAY);
    }
    buf_deinit(&authority);
    return code;
}

/* ---- The command ----------------------------------------------------------------------------- */

static int give_up_identity(struct join *j)
{
    static const char purpose[] = "replace this host's identity";
    struct identity old;
    (void)host_identity_read(key_dir(j), &old);
    cli_report("this host has the identity %s/%s, and requests a new one",
               identity_kind_name(old.kind), old.name);
    RETURN_IF_FAILED(old.kind == IDENTITY_GATEWAY ? host_stop_gateway(purpose)
                                                  : host_unmount_idle(purpose));
    if (old.kind != IDENTITY_GATEWAY)
        RETURN_IF_FAILED(other_mounts_stop(purpose, &j->other_mounts));
    return host_identity_remove(key_dir(j));
}

static int join_with_token(struct join *j)
{
    enum identity_kind kind = j->token.kind;
    bool is_node = kind == IDENTITY_NODE, is_mount = kind == IDENTITY_MOUNT;
    bool has_joined = join_is_complete(kind) && !j->replaces_identity;
    if (j->replaces_identity)
        RETURN_IF_FAILED(give_up_identity(j));
    else if (join_needs_renewal(&j->token, has_joined))
        RETURN_IF_FAILED(renew_certificates(j));
    else if (has_joined && join_is_barred(kind, NULL))
        return join_fail_barred(kind);
    if (has_joined && host_identity_read(key_dir(j), &(struct identity){0}))
        /* Versions before 0.7.0 recorded no interfaces. */
        RETURN_IF_FAILED(host_identity_record(key_dir(j)));
    return is_node             ? join_as_node(j, has_joined)
           : is_mount          ? join_as_mount(j, has_joined)
           : j->token.is_https ? join_as_https_gateway(j, has_joined)
                               : join_as_gateway(j, has_joined);
}

int cli_cluster_join(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    const struct cli_setup_options *opt = &options->setup;
    struct join j = {.cli = cli, .opt = opt};
    host_watch_changes();
    if (n != 2)
        return cli_fail(EXIT_USAGE,
                        "usage: holdfast cluster join TOKEN|FILE|- (create a token with "
                        "'holdfast cluster invite node|mount|gateway' on a node)");
    RETURN_IF_FAILED(host_mount_check_options(opt));
    if (strchr(words[1], '/') == NULL && strrchr(words[1], ':') != NULL) {
        RETURN_IF_FAILED(rejoin_cluster(cli, opt, words[1]));
        return host_print_result();
    }
    RETURN_IF_FAILED(join_get_tokens(words[1], &j.tokens));
    j.token = j.tokens.list[0];
    if (j.token.kind != IDENTITY_NODE && opt->standby)
        return cli_fail(EXIT_USAGE,
                        "--standby applies only to nodes, but this join token is for a %s",
                        identity_kind_name(j.token.kind));
    if (j.token.kind == IDENTITY_GATEWAY && (opt->protect || opt->no_protect))
        return cli_fail(EXIT_USAGE,
                        "%s applies only to nodes and mounts, but this join token is for a "
                        "gateway: omit the option",
                        opt->protect ? "--protect" : "--no-protect");
    RETURN_IF_FAILED(join_check_host(&j.token, opt->name));
    RETURN_IF_FAILED(join_begin(cli));
    (void)umask(022); /* The services run as other users, and must read the new files. */
    j.replaces_identity = join_needs_new_identity(j.token.kind, opt->name);
    int code = join_with_token(&j);
    if (code == EXIT_DONE) {
        join_commit();
        resume(&j, HOST_MOUNT_TLS, SERVICE_MOUNT);
        resume(&j, HOST_GATEWAY_TLS, SERVICE_GATEWAY);
        code = cert_enable_renewal(cli);
    } else {
        join_rollback();
    }
    other_mounts_restart(&j.other_mounts);
    json_decref(j.renewal);
    return code == EXIT_DONE ? host_print_result() : code;
}
