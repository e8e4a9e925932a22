/* Renews the certificates of a host that missed their expiry or a CA rotation, in exchange for a
 * join token.  The request contains no proof of the private keys, because a renewed certificate is
 * useless without its key. */
#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/join/admission.h"

#include "raftstore/base/json_set.h"
#include "raftstore/base/log.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

bool cert_has_expired(const struct cli *cli)
{
    json_t *own = cert_rejoin_request(cli), *pem;
    const char *dir;
    bool expired = false;
    json_object_foreach(own, dir, pem) {
        struct certificate crt;
        expired |=
            certificate_parse(json_string_value(pem), &crt) == 0 && crt.expires_s < cert_now_s();
    }
    json_decref(own);
    return expired;
}

json_t *cert_rejoin_request(const struct cli *cli)
{
    const char *dirs[CERT_DIRS_MAX];
    json_t *own = json_object();
    for (unsigned i = 0, n = cert_dirs(cli, dirs); i < n; i++) {
        struct certificate crt;
        char *pem = cert_read(dirs[i], "tls.crt");
        if (certificate_parse(pem, &crt) == 0 && crt.is_private)
            json_set_string(own, dirs[i], pem);
        free(pem);
    }
    return own;
}

/* Make renewal follow the inviting cluster, whose id, members and CA generation can differ from the
 * saved ones after a restore. */
static int reset_state(const char *dir, const json_t *response)
{
    json_t *old = cert_read_json(dir, CERT_STATE_FILE), *former = json_object_get(old, "former");
    json_t *members = json_object_get(response, "members");
    for (size_t i = 0; i < json_array_size(members); i++)
        (void)json_object_del(former, cert_string(json_array_get(members, i), "client"));
    json_t *state =
        json_pack("{s:i, s:O*, s:O*}", "generation", 1, "members", members, "former", former);
    char *text = json_dumps(state, JSON_COMPACT);
    int code = cert_write(dir, CERT_STATE_FILE, text, 0644);
    free(text);
    json_decref(state);
    json_decref(old);
    return code;
}

/* Keep a node from bringing the CA of its former cluster into a restored one. */
static int retire_authority(const json_t *response)
{
    json_t *own = cert_authority_read();
    bool differs =
        own != NULL && strcmp(cert_string(own, "trust"), cert_string(response, "trust")) != 0;
    json_decref(own);
    if (differs && rename(CERT_AUTHORITY, CERT_AUTHORITY_OLD) < 0)
        return cli_fail(EXIT_CANT_WRITE, "cannot rename " CERT_AUTHORITY ": %s", strerror(errno));
    return EXIT_DONE;
}

int cert_rejoin_install(const json_t *response)
{
    const char *dirs[CERT_DIRS_MAX];
    if (json_is_true(json_object_get(response, "moves")))
        RETURN_IF_FAILED(retire_authority(response));
    unsigned n = cert_dirs(&(struct cli){0}, dirs);
    for (unsigned i = 0; i < n; i++) {
        const char *pem = cert_string(json_object_get(response, "certificates"), dirs[i]);
        const char *why = cert_string(json_object_get(response, "skipped"), dirs[i]);
        if (why[0] != '\0')
            (void)cli_fail(EXIT_DONE, "warning: cannot renew the certificate in %s: %s", dirs[i],
                           why);
        if (pem[0] != '\0') {
            RETURN_IF_FAILED(cert_write_trust(dirs[i], cert_string(response, "trust")));
            RETURN_IF_FAILED(reset_state(dirs[i], response));
            RETURN_IF_FAILED(cert_write(dirs[i], "tls.crt", pem, 0644));
        }
    }
    return EXIT_DONE;
}

/* ---- The inviting host ----------------------------------------------------------------------- */

static const char needs_node_token[] =
    "this host needs a node's join token: create one with 'holdfast cluster invite node'";
static const char invalid_token[] = "the join token is invalid, expired or used up: create another "
                                    "of the same kind on the inviting host";

struct readmission {
    const json_t *members;
    const json_t *rows;      /* The registry; NULL if the cluster has none. */
    json_t *skipped;         /* Maps the directories that are not renewed to the reasons. */
    struct certificate main; /* The renewed certificate of the join token's kind. */
    struct invitation invitation;
    struct tls_context *tls;
    char *trust, *key;
};

/* Return true if HOST_CA_DIR has a record with the same name and key, which identifies a
 * certificate from a CA that was rotated out. */
static bool is_recorded(const struct certificate *crt, const char *pem)
{
    struct certificate recorded;
    char *dir = cert_record_dir(&crt->identity), *text = cert_read(dir, "tls.crt");
    char *previous = cert_read(HOST_CA_DIR, "previous.crt");
    bool same = certificate_parse(text, &recorded) == 0 && strcmp(recorded.key, crt->key) == 0 &&
                certificate_issuer(pem, previous) == 0;
    free(previous);
    free(text);
    free(dir);
    return same;
}

/* Return the registry's copy of a certificate, or NULL.  @state: NULL = any. */
static const char *
find_copy(const struct readmission *r, const struct certificate *crt, const char *state)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    const json_t *row =
        admission_find(r->rows, identity_name(&crt->identity, uri), crt->key, state);
    return row != NULL ? cert_string(row, "certificate") : NULL;
}

static bool is_member(const struct readmission *r, const struct certificate *crt)
{
    bool found = false;
    for (size_t i = 0; i < json_array_size(r->members); i++)
        found |=
            (uint64_t)cert_integer(json_array_get(r->members, i), "id") == crt->identity.node_id;
    return found && crt->identity.kind == IDENTITY_NODE;
}

/* A restore drops the keys of the nodes from the registry, but not from HOST_CA_DIR.
 * Return: an owned copy of such a node's certificate that the current CA has signed, or NULL. */
static char *find_restored_node(const struct readmission *r, const struct certificate *crt)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    struct certificate copy;
    if (crt->identity.kind != IDENTITY_NODE || r->rows == NULL ||
        admission_find(r->rows, identity_name(&crt->identity, uri), NULL, NULL) != NULL)
        return NULL;
    char *dir = cert_record_dir(&crt->identity), *pem = cert_read(dir, "tls.crt");
    free(dir);
    if (certificate_parse(pem, &copy) == 0 && strcmp(copy.key, crt->key) == 0 &&
        certificate_issuer(pem, r->trust) == 0)
        return pem;
    free(pem);
    return NULL;
}

/* Return NULL, or why this certificate is refused. */
static const char *check_certificate(const struct readmission *r, const char *pem)
{
    struct certificate crt;
    if (certificate_parse(pem, &crt) < 0 || crt.identity.kind == IDENTITY_NONE ||
        (certificate_issuer(pem, r->trust) < 0 && !is_recorded(&crt, pem) &&
         find_copy(r, &crt, NULL) == NULL))
        return "this host belongs to another cluster";
    if (certificate_is_revoked(pem, r->tls))
        return "a certificate of this host is revoked";
    if (is_member(r, &crt) && r->invitation.kind != IDENTITY_NODE)
        return needs_node_token;
    if ((crt.identity.kind == IDENTITY_NODE || crt.identity.kind == IDENTITY_CLIENT) &&
        r->invitation.kind != IDENTITY_NODE)
        return "it has administrator rights, which this join token does not grant";
    /* Only the registry distinguishes a removed node from one that a restore has left out. */
    if (crt.identity.kind == IDENTITY_NODE && !is_member(r, &crt) && r->rows == NULL)
        return "this host's node is not a member" ADMISSION_NEW_KEY;
    return NULL;
}

/* Return NULL if the certificate may be renewed, or the reason why not.
 *
 * @pem: replaced by the registry's copy if an older CA signed it, because former nodes can sign any
 * names and lifetime with that CA. */
static const char *
check_renewable(const struct readmission *r, const char **pem, struct certificate *ret)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    struct certificate signed_copy;
    (void)certificate_parse(*pem, ret); /* check_certificate() has parsed it. */
    if (admission_is_barred(r->rows, identity_name(&ret->identity, uri), ret->key))
        return ADMISSION_KEY_BARRED;
    if (r->rows != NULL && certificate_issuer(*pem, r->trust) != 0)
        *pem = find_copy(r, ret, "recorded");
    if (certificate_parse(*pem, &signed_copy) < 0)
        return "the CA rotation has left the certificate out" ADMISSION_NEW_KEY;
    return admission_check_lifetime(HOST_CA_DIR, signed_copy.lifetime_s);
}

static const char *renew_all(struct readmission *r, json_t *certificates, json_t *renewed)
{
    const char *dir;
    json_t *value;
    if (json_object_size(certificates) == 0 || json_object_size(certificates) > CERT_DIRS_MAX)
        return "invalid join request";
    json_object_foreach(certificates, dir, value) {
        struct certificate crt;
        const char *old = json_string_value(value);
        if (certificate_parse(old, &crt) < 0)
            return "invalid join request";
        char *restored = find_restored_node(r, &crt);
        old = restored != NULL ? restored : old;
        const char *why = check_certificate(r, old);
        if (why == NULL)
            why = check_renewable(r, &old, &crt);
        char *pem = why == NULL ? certificate_renew(old, r->trust, r->key, cert_now_s()) : NULL;
        free(restored);
        if (crt.identity.kind == r->invitation.kind || why == needs_node_token) {
            if (why != NULL)
                return why;
            r->main = crt;
        } else if (why != NULL) { /* A revoked gateway must not keep its host's node down. */
            json_set_string(r->skipped, dir, why);
            continue;
        }
        if (pem == NULL)
            return "the inviting host cannot sign with the CA in " HOST_CA_DIR;
        json_set_string(renewed, dir, pem);
        free(pem);
    }
    return json_object_size(renewed) > 0
               ? NULL
               : json_string_value(json_object_iter_value(json_object_iter(r->skipped)));
}

/* Count the use of the join token, unless the host retries.  Return: NULL, or an error message. */
static const char *use_token(struct readmission *r, const char *dir)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1];
    const char *name = identity_name(&r->main.identity, uri);
    json_t *hosts = invitation_hosts(dir, &r->invitation);
    bool is_retry =
        r->main.key[0] != '\0' && admission_find(hosts, name, r->main.key, NULL) != NULL;
    json_decref(hosts);
    if (is_retry)
        return NULL;
    if (r->invitation.uses_left == 0)
        return invalid_token;
    return invitation_use(dir, &r->invitation, name, r->main.key) < 0 ? ADMISSION_NO_UPDATE : NULL;
}

static const char *readmit(struct readmission *r, const json_t *request, json_t *renewed)
{
    uint8_t secret[JOIN_SECRET_BYTES];
    char *dir = admission_invitations(HOST_CA_DIR), *message = NULL;
    const char *why;
    int fd = invitation_lock(dir);
    if (fd < 0 || !admission_read_secret(cert_string(request, "secret"), secret) ||
        invitation_find(dir, secret, &r->invitation) < 0 || r->invitation.ends_s <= cert_now_s())
        why = invalid_token;
    else if (r->members == NULL)
        why = "the inviting host cannot reach the cluster: check 'holdfast status' there";
    else if (tls_context_load(HOST_NODE_TLS, &r->tls, &message) < 0)
        why = "the inviting host cannot load its certificates: run 'holdfast doctor' there";
    else
        why = renew_all(r, json_object_get(request, "certificates"), renewed);
    if (why == NULL)
        why = use_token(r, dir);
    cert_unlock(fd);
    free(message);
    free(dir);
    return why;
}

json_t *cert_rejoin_respond(const json_t *request,
                            const json_t *members,
                            const json_t *rows,
                            char **ret_log)
{
    struct readmission r = {.members = members,
                            .rows = rows,
                            .skipped = json_object(),
                            .trust = cert_read(HOST_CA_DIR, "ca.crt"),
                            .key = cert_read(HOST_CA_DIR, "ca.key")};
    json_t *renewed = json_object();
    const char *why = readmit(&r, request, renewed);
    bool moves = r.main.identity.kind == IDENTITY_NODE && !is_member(&r, &r.main);
    json_t *response = why != NULL
                           ? json_pack("{s:i, s:s}", "format", ADMISSION_FORMAT, "error", why)
                           : json_pack("{s:i, s:O, s:O, s:o, s:b}", "format", ADMISSION_FORMAT,
                                       "certificates", renewed, "skipped", r.skipped, "members",
                                       json_deep_copy(members), "moves", (int)moves);
    *ret_log = xasprintf("host=%s renewal=%s", log_quote(bytes_str(cert_string(request, "host"))),
                         why != NULL ? log_quote(bytes_str(why)) : "done");
    json_decref(renewed);
    json_decref(r.skipped);
    tls_context_unref(r.tls);
    free(r.key);
    free(r.trust);
    return response;
}
