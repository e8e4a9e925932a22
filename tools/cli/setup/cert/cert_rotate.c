/* `holdfast cert rotate`: replaces the CA in three steps, one for each invocation.
 *
 *   step  trusted   signing  precondition
 *   1     old, new  old      none
 *   2     new, old  new      every host trusts the new CA
 *   3     new       new      every certificate is from the new CA
 *
 * The CAs have path length 0, so the old one cannot sign the new one.  A step only writes this
 * node's copy of the CA with a higher generation; the renewal services distribute it.  The nodes
 * sign with the new CA only for recorded keys.
 *
 * Step 1 stores the names of the former nodes in the field `former_nodes` of the CA.  A node that is
 * removed later has the new CA's key. */
#include "tools/cli/setup/cert/cert_inventory.h"
#include "tools/cli/setup/host/advice.h"
#include "tools/cli/setup/join/admission.h"

#include "raftstore/base/json_set.h"
#include "raftstore/tls/renewal.h"
#include "tools/cli/setup/cert/ca.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define NEXT_DIR HOST_CA_DIR "/next"
/* Time for a daemon to load files that its host has just installed: two polls and a margin. */
#define RELOAD_MS (2 * RENEWAL_POLL_MS + 1500)

static int next_step(const json_t *authority)
{
    char *second = certificate_bundle_get(cert_string(authority, "trust"), 1);
    int step = json_object_get(authority, "next_key") != NULL ? 2 : second != NULL ? 3 : 1;
    free(second);
    return step;
}

/* ---- What moves to the new CA ---------------------------------------------------------------- */

/* Return true if the nodes never renew this certificate, because it was issued with --days. */
static bool is_short_lived(const struct cert_entry *e)
{
    return admission_check_lifetime(HOST_CA_DIR, e->crt.lifetime_s) != NULL;
}

/* Find the key that the argument of --keep denotes.  Return: NULL, or the reason for a refusal. */
static const char *
find_kept(struct cert_inventory *v, const char *word, const struct cert_entry **ret)
{
    unsigned n_accepted = 0;
    *ret = NULL;
    for (size_t i = 0; i < v->n; i++) {
        if (strcmp(v->entries[i].name, word) != 0)
            continue;
        bool is_accepted = cert_state_of(v, &v->entries[i]) <= CERT_UNRECORDED;
        n_accepted += is_accepted;
        if (is_accepted || *ret == NULL)
            *ret = &v->entries[i];
    }
    if (n_accepted > 1)
        return "several keys have this name: specify the path of the certificate instead";
    if (*ret == NULL) {
        char *pem = cert_read(word, "tls.crt");
        pem = pem != NULL ? pem : cert_read(word[0] == '/' ? "" : ".", word);
        *ret = cert_inventory_add(v, pem);
        free(pem);
    }
    if (*ret == NULL)
        return "it is neither a name from 'holdfast cert list' nor the path of a certificate";
    if (cert_state_of(v, *ret) > CERT_UNRECORDED)
        return "the certificate is revoked, removed, expired or untrusted: issue a new one";
    if (!(*ret)->crt.is_private)
        return "a rotation does not affect an external CA: omit it";
    if ((*ret)->crt.identity.kind != IDENTITY_NODE && is_short_lived(*ret))
        return "a short-lived certificate (--days) is not renewed: issue a new one after step 2";
    return NULL;
}

static int keep_keys(struct cert_inventory *v, const struct cli_admin_options *opt)
{
    const struct cert_entry *e;
    if (v->status != 0)
        return cert_inventory_fail(v, v->status, "keep", opt->keep[0]);
    for (unsigned i = 0; i < opt->n_keep; i++) {
        const char *why = find_kept(v, opt->keep[i], &e);
        if (why != NULL)
            return cli_fail(EXIT_REFUSED, "cannot keep %s: %s", opt->keep[i], why);
        if (cert_state_of(v, e) == CERT_CURRENT)
            continue;
        /* "import" leaves the other keys of the name recorded, but only adds new clients. */
        bool is_new = e->record == NULL && e->crt.identity.kind != IDENTITY_NODE;
        int rv = identities_record(v->registry, is_new ? "import" : "issue", e->pem,
                                   (uint64_t)cert_integer(e->record, "node"));
        if (rv < 0)
            return cert_inventory_fail(v, rv, "keep", opt->keep[i]);
    }
    return EXIT_DONE;
}

/* Copy the CRL's revocations to the registry, because step 3 removes the old CA's CRL. */
static int carry_crl(const struct cert_inventory *v)
{
    for (size_t i = 0; i < v->n; i++) {
        const struct cert_entry *e = &v->entries[i];
        if (!e->is_in_crl || !e->crt.is_private ||
            strcmp(cert_string(e->record, "state"), "revoked") == 0)
            continue;
        int rv = identities_record(v->registry, "revoke", e->pem, 0);
        if (rv < 0)
            return cert_inventory_fail(v, rv, "record the CRL entry of", e->name);
    }
    return EXIT_DONE;
}

/* A member moves even with a short-lived certificate, which its host can sign again. */
static bool moves(const struct cert_inventory *v, const struct cert_entry *e)
{
    return e->crt.is_private && cert_state_of(v, e) == CERT_CURRENT &&
           (e->crt.identity.kind == IDENTITY_NODE
                ? cert_inventory_has_member(v, e->crt.identity.node_id)
                : !is_short_lived(e));
}

/* Return {moved, left, gateways}, as holdfast-json(5) describes them. */
static json_t *plan_of(const struct cert_inventory *v, const json_t *authority, int step)
{
    json_t *moved = json_array(), *left = json_array(), *gateways = json_array();
    for (size_t i = 0; i < v->n; i++) {
        const struct cert_entry *e = &v->entries[i];
        int issuer = cert_issuer_of(v, e, cert_string(authority, "trust"));
        if (issuer < 0)
            continue;
        enum cert_state state = cert_state_of(v, e);
        bool has_new_ca = step == 3 && issuer == 0 && state == CERT_CURRENT;
        (void)json_array_append_new(has_new_ca || moves(v, e) ? moved : left,
                                    json_pack("{s:s, s:s, s:s}", "name", e->name, "key", e->crt.key,
                                              "state", cert_state_name(state)));
        if (e->crt.identity.kind == IDENTITY_GATEWAY && state <= CERT_UNRECORDED)
            (void)json_array_append_new(gateways, json_string(e->name));
    }
    return json_pack("{s:o, s:o, s:o}", "moved", moved, "left", left, "gateways", gateways);
}

static void print_keys(const char *heading, const json_t *keys)
{
    if (json_array_size(keys) > 0)
        (void)puts(heading);
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const json_t *key = json_array_get(keys, i);
        (void)printf("    %-24s  %.*s  %s\n", cert_string(key, "name"), CERT_KEY_DIGITS,
                     cert_string(key, "key"), cert_string(key, "state"));
    }
    (void)fflush(stdout);
}

/* ---- Preconditions --------------------------------------------------------------------------- */

/* Return true if the certificate moves and its host has not completed the previous step. */
static bool
is_behind(const struct cert_inventory *v, const struct cert_entry *e, const json_t *authority)
{
    /* Without a registry, only the newest key of a name counts. */
    const struct cert_entry *other = e, *end = v->entries + v->n;
    while (v->status != 0 && other > v->entries && strcmp(other[-1].name, e->name) == 0)
        other--;
    for (; v->status != 0 && other < end && strcmp(other->name, e->name) == 0; other++) {
        if (other->crt.expires_s - other->crt.lifetime_s > e->crt.expires_s - e->crt.lifetime_s)
            return false;
    }
    return moves(v, e) && (cert_issuer_of(v, e, cert_string(authority, "trust")) > 0 ||
                           e->generation != cert_integer(authority, "generation"));
}

/* Return true if the rotation does not lock a member out. */
static bool keeps_member(const struct cert_inventory *v, uint64_t id)
{
    for (size_t i = 0; i < v->n; i++)
        if (v->entries[i].crt.identity.node_id == id &&
            (v->status != 0 || !v->entries[i].crt.is_private || moves(v, &v->entries[i])))
            return true;
    return false;
}

/* Add the command with which the holder of a certificate completes a step. */
static void add_remedy(struct buf *text, const struct cert_entry *e)
{
    struct certificate issued;
    const struct identity *id = &e->crt.identity;
    char *dir = cert_record_dir(id), *key = xasprintf("%s/tls.key", dir);
    char *pem = access(key, F_OK) == 0 ? cert_read(dir, "tls.crt") : NULL;
    bool is_here = certificate_parse(pem, &issued) == 0 && strcmp(issued.key, e->crt.key) == 0;
    long long node_id = cert_integer(e->record, "node");
    if (is_short_lived(e))
        buf_printf(text,
                   ADVICE_RUN
                   "holdfast cert renew || holdfast cert renew --force  # on the host of %s",
                   e->name);
    else if (e->directory != NULL || id->kind == IDENTITY_NODE ||
             (!is_here &&
              (id->kind != IDENTITY_CLIENT || strncmp(id->name, "root@", strlen("root@")) == 0)))
        buf_printf(text, ADVICE_RUN "holdfast cert renew  # on the host of %s", e->name);
    else if (is_here)
        buf_printf(text, ADVICE_RUN "holdfast --tls %s cert renew  # %s, on this host", dir,
                   e->name);
    else if (node_id != 0)
        buf_printf(text, ADVICE_RUN "holdfast --tls %s cert renew  # %s, on node %lld", dir,
                   e->name, node_id);
    else
        buf_printf(text, ADVICE_RUN "holdfast --tls DIR cert renew  # DIR has the key of %s",
                   e->name);
    free(pem);
    free(key);
    free(dir);
}

static int check_hosts(const struct cert_inventory *v, const json_t *authority)
{
    struct buf behind = BUF_INIT;
    int code = EXIT_DONE;
    for (size_t i = 0; i < json_array_size(v->members); i++) {
        long long id = cert_integer(json_array_get(v->members, i), "id");
        if (keeps_member(v, (uint64_t)id))
            continue;
        if (v->status == 0)
            return cli_fail(
                EXIT_REFUSED,
                "cannot continue the CA rotation: the member node/%lld has no current, "
                "recorded key.  If 'holdfast cert list' shows it as unrecorded or excluded, run "
                "'holdfast cert rotate --keep node/%lld'.  Otherwise join its host again with a "
                "token from 'holdfast cluster invite node', or run 'holdfast member remove %lld'",
                id, id, id);
        buf_printf(&behind, ADVICE_RUN "holdfast cert renew  # on the host of node/%lld", id);
    }
    for (size_t i = 0; i < v->n; i++)
        if (is_behind(v, &v->entries[i], authority))
            add_remedy(&behind, &v->entries[i]);
    if (behind.size > 0)
        code = cli_fail(
            EXIT_REFUSED,
            "cannot continue the CA rotation: some certificates have not completed "
            "the previous step.  Run these commands, and retry:%.*s" ADVICE_TEXT
            "Running hosts that have joined do this automatically within five minutes." ADVICE_TEXT
            "Each copy of a certificate from 'holdfast cert' needs 'holdfast --tls DIR cert "
            "renew'." ADVICE_TEXT "For hosts that are gone, run 'holdfast cert revoke NAME', "
            "'holdfast cert revoke --unseen 1d' or "
            "'holdfast member remove ID'." ADVICE_TEXT
            "--force continues and locks these certificates out.",
            (int)behind.size, (const char *)behind.data);
    buf_deinit(&behind);
    return code;
}

/* Return an object whose keys are the names of the removed and revoked nodes. */
static json_t *former_nodes(const struct cert_inventory *v)
{
    json_t *names = json_object(), *record;
    const char *name;
    json_object_foreach(v->closed_names, name, record) {
        if (strncmp(name, "node/", strlen("node/")) == 0)
            json_set_bool(names, name, true);
    }
    return names;
}

/* Return true if a node was removed after step 1. */
static bool is_new_ca_exposed(const struct cert_inventory *v, const json_t *authority)
{
    json_t *before = json_object_get(authority, "former_nodes"), *all = former_nodes(v);
    (void)json_object_update(all, before);
    bool is_exposed = json_object_size(all) > json_object_size(before);
    json_decref(all);
    return is_exposed;
}

/* ---- Steps ----------------------------------------------------------------------------------- */

static void set_trust(json_t *authority, const char *first, const char *second)
{
    char *trust = xasprintf("%s%s", first, second);
    json_set_string(authority, "trust", trust);
    free(trust);
}

static void remove_next_dir(void)
{
    (void)unlink(NEXT_DIR "/ca.crt");
    (void)unlink(NEXT_DIR "/ca.key");
    (void)rmdir(NEXT_DIR);
}

static int add_new_ca(json_t *authority, const char *current)
{
    char *message = NULL;
    remove_next_dir(); /* An interrupted run may have left it. */
    int rv = ca_create(NEXT_DIR, CA_ROOT_DAYS, &message), code = EXIT_DONE;
    char *crt = cert_read(NEXT_DIR, "ca.crt"), *key = cert_read(NEXT_DIR, "ca.key");
    remove_next_dir();
    if (rv < 0 || crt == NULL || key == NULL) {
        code = cli_fail(EXIT_CANT_WRITE, "cannot create the new CA: %s",
                        message != NULL ? message : "cannot read " NEXT_DIR);
    } else {
        set_trust(authority, current, crt);
        json_set_string(authority, "next_key", key);
    }
    free(key);
    free(crt);
    free(message);
    return code;
}

static int advance(json_t *authority, int step)
{
    char *first = certificate_bundle_get(cert_string(authority, "trust"), 0);
    char *second = certificate_bundle_get(cert_string(authority, "trust"), 1);
    int code = EXIT_DONE;
    if (first == NULL || (step == 2 && second == NULL)) {
        code = cli_fail(EXIT_REFUSED,
                        "cannot rotate the CA: " CERT_AUTHORITY " is corrupt; use another node");
    } else if (step == 1) {
        code = add_new_ca(authority, first);
    } else if (step == 2) {
        set_trust(authority, second, first);
        (void)json_object_set(authority, "key", json_object_get(authority, "next_key"));
        (void)json_object_del(authority, "next_key");
    } else {
        set_trust(authority, first, "");
    }
    /* Using the time keeps concurrent steps on two nodes from sharing a generation. */
    json_int_t now_ms = (json_int_t)(clock_wall_ns(clock_system()) / NS_PER_MS);
    json_int_t next = cert_integer(authority, "generation") + 1;
    json_set_number(authority, "generation", now_ms > next ? now_ms : next);
    free(second);
    free(first);
    return code == EXIT_DONE ? cert_authority_write(authority) : code;
}

static void print_step(int step, const json_t *gateways)
{
    static const char *const texts[] = {
        "a new CA was created, and hosts begin to trust it",
        "the new CA signs, and hosts renew their certificates",
        "hosts stop trusting the old CA",
    };
    static const char *const notes[] = {
        "Step 2 ends all join tokens that exist by then.",
        ("This step ends all earlier join tokens.  Create new ones with 'holdfast cluster invite "
         "KIND'."),
        "Earlier backups have the old CA.  Take a new backup with 'holdfast backup save FILE'.",
    };
    (void)printf("Step %d of 3: %s.  %s\n", step, texts[step - 1],
                 step < 3 ? "Run 'holdfast cert rotate' again in five minutes."
                          : "The rotation completes within five minutes.");
    (void)puts(notes[step - 1]);
    if (json_array_size(gateways) == 0)
        return;
    (void)fputs("These gateways may serve HTTPS with their cluster certificate:", stdout);
    for (size_t i = 0; i < json_array_size(gateways); i++)
        (void)printf(" %s", json_string_value(json_array_get(gateways, i)));
    (void)printf("\nGive their HTTPS clients " HOST_CA_DIR "/ca.crt %s.\n",
                 step == 1   ? "before step 2, or they cannot renew their locks"
                 : step == 2 ? "now if they lack it, or they cannot renew their locks"
                             : "again, so that they stop trusting the old CA");
}

static int take_step(struct cli *cli, const struct cert_inventory *v, json_t *authority, bool force)
{
    int step = next_step(authority);
    if (v->status == 0)
        RETURN_IF_FAILED(carry_crl(v));
    bool is_exposed = step > 1 && is_new_ca_exposed(v, authority);
    if (is_exposed && step == 2)
        step = 1; /* The exposed CA has signed nothing, so another one can replace it. */
    if (step > 1 && !force)
        RETURN_IF_FAILED(check_hosts(v, authority));
    json_auto_t *plan = plan_of(v, authority, step);
    if (!cli->json) {
        print_keys("Moving to the new CA:", json_object_get(plan, "moved"));
        print_keys("Left behind (--keep NAME moves an unrecorded or excluded key; issue a --days "
                   "certificate again after step 2):",
                   json_object_get(plan, "left"));
    }
    if (step > 1)
        uv_sleep(RELOAD_MS);
    else
        json_set(authority, "former_nodes", former_nodes(v));
    RETURN_IF_FAILED(advance(authority, step));
    (void)cert_refresh(cli); /* The step is stored, and the service retries after a failure. */
    (void)json_object_update_new(plan, json_pack("{s:i, s:b, s:b}", "step", step, "done",
                                                 (int)(step == 3), "exposed",
                                                 (int)(is_exposed && step == 3)));
    if (cli->json)
        return print_json(json_incref(plan));
    print_step(step, json_object_get(plan, "gateways"));
    if (is_exposed)
        cli_report("warning: a node was removed during the rotation and has the key of its CA%s",
                   step == 1 ? ", so the rotation has restarted with another CA"
                             : ".  To exclude that host, take all three steps again");
    return EXIT_DONE;
}

/* Fetch a step that another node has taken.  Only the node's own directory must succeed, because
 * the other certificates of this host may be left behind. */
static int catch_up(struct cli *cli)
{
    int code = cert_refresh(cli);
    if (code != EXIT_DONE && access(CERT_AUTHORITY, F_OK) == 0) {
        cli->tls_dir = HOST_NODE_TLS;
        code = cert_refresh(cli);
        cli->tls_dir = NULL;
    }
    return code;
}

static int rotate(struct cli *cli, const struct cli_admin_options *opt, json_t *authority)
{
    if (opt->n_keep > 0) {
        AUTO(cert_inventory_deinit) struct cert_inventory v = {0};
        cert_inventory_init(&v, cli, HOST_NODE_TLS);
        RETURN_IF_FAILED(keep_keys(&v, opt));
    }
    AUTO(cert_inventory_deinit) struct cert_inventory v = {0};
    cert_inventory_init(&v, cli, HOST_NODE_TLS);
    if (v.status != 0 && !opt->force)
        return cert_inventory_fail(&v, v.status, "rotate", "the CA");
    if (v.status != 0 && !cli->json)
        cli_report("warning: cannot check which certificates move: %s", v.registry->error);
    return take_step(cli, &v, authority, opt->force);
}

int cert_rotate(struct cli *cli, const struct cli_admin_options *opt)
{
    int fd = cert_lock(), code = catch_up(cli);
    json_t *authority = cert_authority_read();
    if (code == EXIT_DONE || opt->force)
        code = authority != NULL
                   ? rotate(cli, opt, authority)
                   : cli_fail(EXIT_REFUSED,
                              "cannot rotate the CA: this host does not have the CA key.  "
                              "Run 'holdfast cert renew' and this command on a node");
    json_decref(authority);
    cert_unlock(fd);
    return code;
}
