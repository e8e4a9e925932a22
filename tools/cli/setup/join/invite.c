/* `holdfast cluster invite`: creates, lists and revokes join tokens. */
#include "tools/cli/setup/join/invite.h"
#include "tools/cli/setup/host/advice.h"
#include "tools/cli/setup/join/admission.h"
#include "tools/cli/setup/setup.h"

#include "raftstore/base/json_set.h"
#include "raftstore/base/random.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define FOR_MS     3600000u
#define USES_NODE  2u /* Default uses of a node's join token: enough for a three-node cluster. */
#define USES_OTHER 100u

static int64_t now_s(void)
{
    return (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
}

int invite_address(const struct host_node *node, struct address *ret)
{
    if (address_parse(node->client, ret) < 0 || ret->is_unix || ret->port == 0 ||
        ret->port == UINT16_MAX)
        return cli_fail(
            EXIT_REFUSED,
            "node %" PRIu64
            " has the address %s for clients, from which no join address can be derived",
            node->id, node->client);
    ret->port++;
    return EXIT_DONE;
}

/* ---- Creating tokens ------------------------------------------------------------------------- */

/* Return true for a DNS name or an IP address that a client can connect to. */
static bool is_host_name(const char *name)
{
    struct in6_addr ip = IN6ADDR_ANY_INIT;
    if (inet_pton(AF_INET, name, &ip) == 1 || inet_pton(AF_INET6, name, &ip) == 1)
        return !IN6_IS_ADDR_UNSPECIFIED(&ip);
    for (const char *label = name;;) {
        size_t n = 0;
        while (isalnum((unsigned char)label[n]) || label[n] == '-' || label[n] == '_')
            n++;
        if (n == 0 || n > 63 || label[0] == '-' || label[n - 1] == '-')
            return false;
        if (label[n] != '.') /* A numeric last label indicates a mistyped IP address. */
            return label[n] == '\0' && strspn(label, "0123456789") < n && strlen(name) <= 253;
        label += n + 1;
    }
}

/* Validate the names in --name and in `words`, and join them with commas. */
static int collect_names(const struct cli_setup_options *opt,
                         int n,
                         char **words,
                         char out[INVITATION_NAMES_BYTES])
{
    struct buf all = BUF_INIT;
    int code = EXIT_DONE;
    for (unsigned i = 0; i < opt->n_names; i++)
        buf_printf(&all, "%s,", opt->names[i]);
    for (int i = 0; i < n; i++)
        buf_printf(&all, "%s,", words[i]);
    char *rest = (char *)all.data;
    if (rest == NULL)
        return EXIT_DONE;
    rest[all.size - 1] = '\0';
    (void)snprintf(out, INVITATION_NAMES_BYTES, "%s", rest);
    for (unsigned i = 0; rest != NULL && code == EXIT_DONE; i++) {
        const char *name = strsep(&rest, ",");
        if (!is_host_name(name))
            code = cli_fail(EXIT_USAGE,
                            "invalid gateway name '%s': use a DNS name or an IP address, without "
                            "scheme, port or wildcard",
                            name);
        else if (i == INVITATION_NAMES_MAX || all.size > INVITATION_NAMES_BYTES)
            code =
                cli_fail(EXIT_USAGE, "too many gateway names: the limit is %u names and %u bytes",
                         INVITATION_NAMES_MAX, INVITATION_NAMES_BYTES);
    }
    buf_deinit(&all);
    return code;
}

static int fill_token(const struct host_node *node, struct join_token *token)
{
    AUTO_FREE char *path = xasprintf("%s/ca.crt", HOST_CA_DIR);
    AUTO_FREE char *message = NULL;
    RETURN_IF_FAILED(invite_address(node, &token->address));
    if (exchange_fingerprint(path, token->fingerprint, &message) < 0)
        return cli_fail(EXIT_REFUSED,
                        "this host does not have the cluster's CA (%s): run 'holdfast cert "
                        "renew' on the host where the cluster was created, and then here",
                        message);
    for (unsigned i = 0; i < JOIN_SECRET_BYTES; i += sizeof(uint64_t)) {
        uint64_t part = random_system();
        memcpy(token->secret + i, &part, sizeof part);
    }
    return EXIT_DONE;
}

[[nodiscard]] static int save(const struct invitation *invitation)
{
    struct invitation all[INVITATIONS_MAX];
    char *dir = admission_invitations(HOST_CA_DIR);
    int fd = invitation_lock(dir), rv = fd < 0 ? fd : 0;
    bool full = rv == 0 && invitation_list(dir, now_s(), all) == INVITATIONS_MAX;
    if (rv == 0 && !full)
        rv = invitation_save(dir, invitation);
    if (fd >= 0)
        (void)close(fd);
    int code = full     ? cli_fail(EXIT_REFUSED,
                                   "there are %u join tokens already: revoke some first ('holdfast "
                                   "cluster invite --revoke ID')",
                                   INVITATIONS_MAX)
               : rv < 0 ? cli_fail(EXIT_CANT_WRITE, "%s: %s", dir, strerror(-rv))
                        : EXIT_DONE;
    free(dir);
    return code;
}

static json_t *describe(const struct invitation *invitation)
{
    char ends[32];
    return json_pack("{s:s%, s:s, s:s, s:I}", "id", invitation->name, (size_t)INVITATION_ID_CHARS,
                     "kind", identity_kind_name(invitation->kind), "ends",
                     text_of_wall((uint64_t)invitation->ends_s * 1000, ends), "uses_left",
                     (json_int_t)invitation->uses_left);
}

int invite_make(const struct cli_setup_options *opt,
                const struct host_node *node,
                enum identity_kind kind,
                const char *https_names,
                json_t **ret)
{
    struct join_token token = {.kind = kind, .is_https = https_names[0] != '\0'};
    unsigned uses = kind == IDENTITY_NODE ? USES_NODE : USES_OTHER;
    uint64_t for_ms = opt->for_ms != 0 ? opt->for_ms : FOR_MS;
    struct invitation invitation = {.kind = kind,
                                    .ends_s = now_s() + (int64_t)(for_ms / 1000),
                                    .uses_left = opt->uses != 0 ? opt->uses : uses};
    char text[JOIN_TOKEN_BYTES];
    RETURN_IF_FAILED(fill_token(node, &token));
    RETURN_IF_FAILED(cli_protect_output("join token"));
    (void)snprintf(invitation.https_names, sizeof invitation.https_names, "%s", https_names);
    invitation_set_name(&invitation, token.secret);
    RETURN_IF_FAILED(save(&invitation));
    *ret = describe(&invitation);
    json_set_string(*ret, "word", join_token_format(&token, text));
    return EXIT_DONE;
}

void invite_print(const json_t *invitation)
{
    const char *kind = json_string_value(json_object_get(invitation, "kind"));
    const char *token = json_string_value(json_object_get(invitation, "word"));
    json_int_t uses = json_integer_value(json_object_get(invitation, "uses_left"));
    const char *quote = token[0] == '[' ? "'" : ""; /* Shells treat IPv6 brackets as a glob. */
    (void)printf("\n"
                 "On %s, run as root (valid for %lld hosts, until %s):\n\n"
                 "    holdfast cluster join %s%s%s\n",
                 strcmp(kind, "node") == 0    ? "hosts that will be nodes"
                 : strcmp(kind, "mount") == 0 ? "hosts that only mount the locks"
                                              : "hosts that will run a gateway",
                 (long long)uses, json_string_value(json_object_get(invitation, "ends")), quote,
                 token, quote);
}

int invite_serve(void)
{
    const char *const argv[] = {"systemctl", "start", "holdfast-invitations", NULL};
    if (!host_has_systemd()) {
        advice_print_start(SERVICE_JOINS, "let other hosts join");
        return EXIT_DONE;
    }
    if (host_run(argv) == 0)
        return EXIT_DONE;
    return cli_fail(EXIT_OS, "cannot start the service that accepts joins.  To start it manually, "
                             "run: holdfast cluster serve");
}

/* ---- Listing and revoking -------------------------------------------------------------------- */

static int print_list(const struct cli *cli, const struct invitation *all, unsigned n)
{
    static const char *const heading[] = {"ID", "FOR", "MACHINES", "ENDS"};
    struct table t;
    json_t *list = json_array();
    table_init(&t, 4, heading);
    for (unsigned i = 0; i < n; i++) {
        char ends[32];
        (void)json_array_append_new(list, describe(&all[i]));
        table_add(&t, bytes_of(all[i].name, INVITATION_ID_CHARS));
        table_add(&t, bytes_str(identity_kind_name(all[i].kind)));
        table_addf(&t, "%u", all[i].uses_left);
        table_add(&t, bytes_str(text_of_wall((uint64_t)all[i].ends_s * 1000, ends)));
    }
    if (cli->json) {
        table_deinit(&t);
        return print_json(json_pack("{s:o}", "invitations", list));
    }
    table_print(&t);
    table_deinit(&t);
    json_decref(list);
    return EXIT_DONE;
}

static int revoke_one(const char *dir, const struct invitation *all, unsigned n, const char *id)
{
    for (unsigned i = 0; i < n; i++) {
        if (strlen(id) != INVITATION_ID_CHARS || strncmp(all[i].name, id, INVITATION_ID_CHARS) != 0)
            continue;
        int rv = invitation_remove(dir, &all[i]);
        if (rv == 0)
            return EXIT_DONE;
        return cli_fail(
            EXIT_CANT_WRITE,
            "cannot revoke the join token %s in %s: %s: make that directory writable, and retry",
            id, dir, strerror(-rv));
    }
    return cli_fail(
        EXIT_REFUSED,
        "no join token has the ID '%s': list the tokens with 'holdfast cluster invite --list'", id);
}

/* Handle --list and --revoke. */
static int list_or_revoke(const struct cli *cli, const struct cli_setup_options *opt)
{
    struct invitation all[INVITATIONS_MAX];
    char *dir = admission_invitations(HOST_CA_DIR);
    int fd = access(HOST_CA_DIR, F_OK) == 0 ? invitation_lock(dir) : -ENOENT;
    unsigned n = fd >= 0 ? invitation_list(dir, now_s(), all) : 0;
    int code = opt->end != NULL ? revoke_one(dir, all, n, opt->end) : EXIT_DONE;
    if (code == EXIT_DONE && (opt->list || cli->json)) {
        n = fd >= 0 ? invitation_list(dir, now_s(), all) : 0;
        code = print_list(cli, all, n);
    }
    if (fd >= 0)
        (void)close(fd);
    free(dir);
    return code;
}

int cli_cluster_invite(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    const struct cli_setup_options *opt = &options->setup;
    struct host_node node;
    json_t *invitation = NULL;
    char names[INVITATION_NAMES_BYTES] = "";
    enum identity_kind kind = n >= 2 ? join_token_kind(words[1]) : IDENTITY_NONE;
    bool creates = !opt->list && opt->end == NULL;
    if (n < 2 && creates)
        return cli_fail(EXIT_USAGE,
                        "cluster invite needs the kind of host: 'mount' only uses locks, 'gateway' "
                        "serves them over HTTP, and 'node' gets the CA key and every right");
    if ((n >= 2 && kind == IDENTITY_NONE) ||
        (kind != IDENTITY_GATEWAY && (n > 2 || opt->n_names > 0)))
        return cli_fail(EXIT_USAGE, "usage: holdfast cluster invite node|mount|gateway [NAME...]");
    RETURN_IF_FAILED(collect_names(opt, n - 2, words + 2, names));
    RETURN_IF_FAILED(host_need_root("cluster invite"));
    if (!creates)
        return list_or_revoke(cli, opt);
    if (host_read_node(&node) < 0)
        return cli_fail(EXIT_REFUSED, "this host has no node with certificates in " HOST_NODE_CONF
                                      ": run this on a node");
    int code = invite_make(opt, &node, kind, names, &invitation);
    host_node_deinit(&node);
    if (code == EXIT_DONE && !cli->json)
        invite_print(invitation);
    if (code == EXIT_DONE)
        code = invite_serve();
    /* The token is printed even after a failure, because it works once the service runs. */
    int printed = invitation != NULL && cli->json
                      ? print_json(json_pack("{s:[O]}", "invitations", invitation))
                      : EXIT_DONE;
    json_decref(invitation);
    return code != EXIT_DONE ? code : printed;
}
