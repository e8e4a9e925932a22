#include "tools/cli/setup/cert/cert_revoke.h"
#include "tools/cli/core/wait.h"
#include "tools/cli/setup/cert/cert_inventory.h"

#include "raftstore/auth/login.h"
#include "raftstore/base/address.h"
#include "raftstore/base/json_set.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define ADVICE_TIMEOUT_MS 2000 /* The node that is being removed is often down. */

static int parse_name(const char *name, struct identity *ret)
{
    char *uri = xasprintf(IDENTITY_SCHEME "%s", name);
    int rv = identity_parse(bytes_str(uri), ret);
    free(uri);
    return rv;
}

static int check_name(const struct cert_inventory *v, const char *name, bool force)
{
    struct identity identity;
    if (parse_name(name, &identity) == 0 && cert_inventory_has_member(v, identity.node_id))
        return cli_fail(EXIT_REFUSED,
                        "cannot revoke %s: that node is a member.  Run 'holdfast member remove %s'",
                        name, identity.name);
    bool is_known = json_object_get(v->closed_names, name) != NULL;
    for (size_t i = 0; i < v->n; i++)
        is_known |= strcmp(v->entries[i].name, name) == 0;
    if (is_known || force)
        return EXIT_DONE;
    return cli_fail(
        EXIT_REFUSED,
        "cannot revoke %s: no certificate with this name is known.  Check the name with "
        "'holdfast cert list', or use --force to revoke it anyway",
        name);
}

/* Return true if revoking the name also revokes the caller, and so closes its connection. */
static bool is_caller(const struct cert_inventory *v, const char *name)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    const struct identity *own = tls_context_identity(v->tls);
    char *id = xasprintf("%s %s", name, tls_context_key(v->tls));
    bool shares_key =
        json_object_get(v->positions, id) != NULL && !cert_inventory_has_member(v, own->node_id);
    free(id);
    return shares_key || strcmp(identity_name(own, uri), name) == 0;
}

/* Revoke the keys of a name other than the caller's, which the last revocation covers. */
static int revoke_other_keys(const struct cert_inventory *v, const char *name)
{
    int rv = 0;
    for (const struct cert_entry *e = v->entries; e < v->entries + v->n && rv == 0; e++)
        if (strcmp(e->name, name) == 0 && strcmp(e->crt.key, tls_context_key(v->tls)) != 0)
            rv = identities_record(v->registry, "revoke", e->pem, 0);
    return rv == 0 ? EXIT_DONE : cert_inventory_fail(v, rv, "revoke", name);
}

/* The nodes refuse a revoked key under every name but a member's.  Revoke and report
 * those names too. */
static int revoke_other_names(const struct cli *cli,
                              const struct cert_inventory *v,
                              const struct cert_entry *revoked)
{
    int rv = 0;
    for (const struct cert_entry *e = v->entries; e < v->entries + v->n && rv == 0; e++) {
        if (e == revoked || strcmp(e->crt.key, revoked->crt.key) != 0 ||
            cert_state_of(v, e) > CERT_UNRECORDED)
            continue;
        bool is_member = cert_inventory_has_member(v, e->crt.identity.node_id);
        if (!is_member && !is_caller(v, e->name))
            rv = identities_record(v->registry, "revoke", e->pem, 0);
        if (rv == 0 && !cli->json)
            cli_report("%s has the same key as %s, and %s", e->name, revoked->name,
                       is_member
                           ? "stays valid while it is a member: see 'holdfast help member remove'"
                           : "is revoked too");
    }
    return rv;
}

static int revoke_name(const struct cli *cli, const struct cert_inventory *v, const char *name)
{
    int rv = identities_revoke(v->registry, name);
    /* A revoked key cannot be recorded later, when the name is in use again. */
    for (size_t i = 0; i < v->n && rv == 0; i++) {
        const struct cert_entry *e = &v->entries[i];
        if (strcmp(e->name, name) != 0 || is_caller(v, name))
            continue;
        if (e->record == NULL)
            rv = identities_record(v->registry, "revoke", e->pem, 0);
        if (rv == 0)
            rv = revoke_other_names(cli, v, e);
    }
    if (rv < 0)
        return cert_inventory_fail(v, rv, "revoke", name);
    if (!cli->json)
        (void)printf("revoked %s\n", name);
    (void)fflush(stdout);
    return EXIT_DONE;
}

static int revoke_own_key(const struct cli *cli, const struct cert_inventory *v, const char *dir)
{
    char *pem = cert_read(dir, "tls.crt");
    int rv = identities_record(v->registry, "revoke", pem, 0);
    free(pem);
    if (rv == 0 && !cli->json)
        (void)printf("revoked the key in %s under all its names\n", dir);
    return rv == 0 ? EXIT_DONE : cert_inventory_fail(v, rv, "revoke the key in", dir);
}

int cert_revoke(struct cli *cli, bool force, int n, char **names)
{
    const char *dirs[CERT_DIRS_MAX], *own = NULL;
    for (int i = 0; i < n; i++)
        if (login_user_of(names[i]) != NULL)
            return cli_fail(EXIT_USAGE,
                            "cannot revoke %s: a user has no certificate.  Run 'holdfast user "
                            "remove %s'",
                            names[i], login_user_of(names[i]));
        else if (parse_name(names[i], &(struct identity){0}) < 0)
            return cli_fail(EXIT_USAGE,
                            "invalid certificate name '%s': use node/ID, mount/HOST, gateway/NAME "
                            "or client/NAME",
                            names[i]);
    if (cert_dirs(cli, dirs) == 0)
        return cli_fail(EXIT_REFUSED,
                        "cannot revoke %s: this host has no certificates in /etc/holdfast; specify "
                        "an administrator's directory with --tls",
                        names[0]);
    AUTO(cert_inventory_deinit) struct cert_inventory v = {0};
    cert_inventory_init(&v, cli, dirs[0]);
    if (v.status != 0)
        return cert_inventory_fail(&v, v.status, "revoke", names[0]);
    for (int i = 0; i < n; i++)
        RETURN_IF_FAILED(check_name(&v, names[i], force));
    json_auto_t *revoked = json_array();
    bool has_host = false;
    unsigned n_own = 0;
    for (int i = 0; i < n; i++) {
        (void)json_array_append_new(revoked, json_string(names[i]));
        has_host |= strncmp(names[i], "client/", strlen("client/")) != 0;
        if (!is_caller(&v, names[i])) {
            RETURN_IF_FAILED(revoke_name(cli, &v, names[i]));
            continue;
        }
        own = names[i]; /* It comes last, because its revocation closes the connection. */
        n_own++;
        RETURN_IF_FAILED(revoke_other_keys(&v, own));
    }
    if (own != NULL)
        RETURN_IF_FAILED(n_own == 1 ? revoke_name(cli, &v, own) : revoke_own_key(cli, &v, dirs[0]));
    if (cli->json)
        return print_json(json_pack("{s:O}", "revoked", revoked));
    if (has_host && access(HOST_CA_DIR, F_OK) == 0)
        cli_report(
            "a host that has a valid join token can join again with a new key.  On each node, "
            "check 'holdfast cluster invite --list', and end such tokens with --revoke ID");
    return EXIT_DONE;
}

/* ---- The identities of a node's host --------------------------------------------------------- */

/* Return the HOST of mount/HOST, gateway/HOST or client/USER@HOST, or else "". */
static const char *host_of(const struct identity *identity)
{
    const char *at = strrchr(identity->name, '@');
    return identity->kind != IDENTITY_CLIENT ? identity->name : at != NULL ? at + 1 : "";
}

static bool has_key_on(const struct cert_entry *e, uint64_t node_id)
{
    return (uint64_t)cert_integer(e->record, "node") == node_id;
}

/* Return an object whose keys are the names of a node's host. */
static json_t *host_names(const struct cert_inventory *v, uint64_t node_id)
{
    json_t *names = json_object();
    for (size_t i = 0; i < json_array_size(v->members); i++) {
        const json_t *member = json_array_get(v->members, i);
        struct address a;
        if ((uint64_t)cert_integer(member, "id") != node_id ||
            address_parse(cert_string(member, "client"), &a) < 0)
            continue;
        json_set_bool(names, a.host, true);
        if (isdigit((unsigned char)a.host[0]) == 0)
            a.host[strcspn(a.host, ".")] = '\0';
        json_set_bool(names, a.host, true);
    }
    for (size_t i = 0; i < v->n; i++)
        if (v->entries[i].crt.identity.kind == IDENTITY_MOUNT &&
            has_key_on(&v->entries[i], node_id))
            json_set_bool(names, v->entries[i].crt.identity.name, true);
    return names;
}

static char *advice_of(const struct cert_inventory *v, uint64_t node_id)
{
    struct buf text = BUF_INIT;
    json_t *hosts = host_names(v, node_id);
    const char *last = "";
    for (size_t i = 0; i < v->n; i++) {
        const struct cert_entry *e = &v->entries[i];
        if (e->crt.identity.kind == IDENTITY_NODE || strcmp(e->name, last) == 0 ||
            (!has_key_on(e, node_id) &&
             json_object_get(hosts, host_of(&e->crt.identity)) == NULL) ||
            cert_state_of(v, e) == CERT_REVOKED)
            continue;
        if (text.size == 0)
            buf_printf(&text,
                       "The host of node %" PRIu64 " has the keys of other identities.  To revoke "
                       "them, run on a remaining node:\n    holdfast cert revoke",
                       node_id);
        buf_printf(&text, " %s", e->name);
        last = e->name;
    }
    if (text.size > 0)
        buf_printf(&text, "\n");
    if (cert_integer(json_object_get(v->responses, cert_newest(v->responses)), "generation") > 0)
        buf_printf(&text, "The removed host can sign certificates until you replace the CA with "
                          "'holdfast cert rotate'.\n");
    if (text.size > 0)
        buf_add(&text, "", 1);
    json_decref(hosts);
    return (char *)text.data;
}

char *cert_revoke_advice(struct cli *cli, uint64_t node_id)
{
    struct cert_inventory v;
    struct cli own = {.cluster = cli->cluster,
                      .tls_dir = cli->tls_dir,
                      .timeout_ms = ADVICE_TIMEOUT_MS,
                      .timeout_given = true};
    char *text = NULL;
    if (cli->tls_dir == NULL || uv_loop_init(&own.loop) < 0)
        return NULL;
    cert_inventory_init(&v, &own, cli->tls_dir);
    if (v.status == 0)
        text = advice_of(&v, node_id);
    else if (v.status != -EPERM)
        text = xasprintf("Cannot list the other identities of the removed host: %s.  Check "
                         "'holdfast cert list'.\n",
                         v.registry->error);
    cert_inventory_deinit(&v);
    (void)uv_run(&own.loop, UV_RUN_NOWAIT);
    (void)uv_loop_close(&own.loop);
    uv_update_time(&cli->loop);
    cli_restart_timeout(cli);
    return text;
}
