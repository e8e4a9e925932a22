/* `holdfast cert revoke --unseen`: revokes the mounts and gateways that have vanished.
 *
 * It revokes keys and not names, so a new host can take such a name with the same join token. */
#include "tools/cli/setup/cert/cert_inventory.h"
#include "tools/cli/setup/cert/cert_revoke.h"

#include <stdio.h>

#define OBJECT "the unseen hosts"

/* Find the time before which a host counts as unseen, by the slowest clock of the nodes.  A node
 * remembers contacts only since it started, and a host may have contacted only one node. */
static int find_cutoff(const struct cert_inventory *v, json_int_t unseen_s, json_int_t *ret)
{
    json_int_t longest_s = 0;
    *ret = INT64_MAX;
    for (size_t i = 0; i < json_array_size(v->members); i++) {
        const char *address = cert_string(json_array_get(v->members, i), "client");
        const json_t *response = json_object_get(v->responses, address);
        if (json_object_get(response, "now_s") == NULL)
            return cli_fail(EXIT_UNAVAILABLE,
                            "cannot revoke " OBJECT
                            ": the node at %s does not report which hosts it has "
                            "seen.  Start, upgrade or remove it, and retry",
                            address);
        if (cert_integer(response, "now_s") - unseen_s < *ret)
            *ret = cert_integer(response, "now_s") - unseen_s;
        if (cert_integer(response, "watched_s") > longest_s)
            longest_s = cert_integer(response, "watched_s");
    }
    if (longest_s >= unseen_s)
        return EXIT_DONE;
    return cli_fail(EXIT_REFUSED,
                    "cannot revoke " OBJECT
                    ": no node has run for more than %llds, so earlier contacts "
                    "are unknown.  Retry later, or with a shorter --unseen",
                    longest_s);
}

static bool
is_unseen(const struct cert_inventory *v, const struct cert_entry *e, json_int_t cutoff_s)
{
    enum identity_kind kind = e->crt.identity.kind;
    json_int_t issued_s = e->crt.expires_s - e->crt.lifetime_s;
    /* The nodes track only recorded keys. */
    return (kind == IDENTITY_MOUNT || kind == IDENTITY_GATEWAY) && e->record != NULL &&
           e->directory == NULL && e->seen_s < cutoff_s && issued_s < cutoff_s &&
           cert_state_of(v, e) < CERT_REMOVED &&
           !cert_inventory_has_member(v, (uint64_t)cert_integer(e->record, "node"));
}

int cert_revoke_unseen(struct cli *cli, const struct cli_admin_options *opt)
{
    const char *dirs[CERT_DIRS_MAX];
    json_int_t cutoff_s = 0;
    if (cert_dirs(cli, dirs) == 0)
        return cli_fail(EXIT_REFUSED,
                        "cannot revoke " OBJECT
                        ": this host has no certificates.  Run the command on a node");
    AUTO(cert_inventory_deinit) struct cert_inventory v = {0};
    cert_inventory_init(&v, cli, dirs[0]);
    json_auto_t *names = json_array();
    RETURN_IF_FAILED(v.status == 0
                         ? find_cutoff(&v, (json_int_t)((opt->unseen_ms + 999) / 1000), &cutoff_s)
                         : cert_inventory_fail(&v, v.status, "revoke", OBJECT));
    for (size_t i = 0; i < v.n; i++) {
        const struct cert_entry *e = &v.entries[i];
        if (!is_unseen(&v, e, cutoff_s))
            continue;
        int rv = opt->dry_run ? 0 : identities_record(v.registry, "revoke", e->pem, 0);
        (void)json_array_append_new(names, json_string(e->name));
        if (rv < 0)
            return cert_inventory_fail(&v, rv, "revoke", e->name);
        if (!cli->json)
            (void)printf("%s %s\n", opt->dry_run ? "would revoke" : "revoked", e->name);
    }
    if (cli->json)
        return print_json(json_pack("{s:O, s:b}", "revoked", names, "dry_run", (int)opt->dry_run));
    if (json_array_size(names) == 0)
        (void)printf("No mount or gateway has been unseen for that long.\n");
    return EXIT_DONE;
}
