/* Renews the certificates of a host that missed their expiry or a CA rotation, in exchange for a
 * join token.  The request contains no proof of the private keys, because a renewed certificate is
 * useless without its key. */
#include "tools/cli/setup/admission.h"
#include "tools/cli/setup/cert.h"

#include "raftstore/base/log.h"

#include <stdlib.h>
#include <unistd.h>

bool cert_has_expired(const struct cli *cli)
{
    json_t *own = cert_rejoin_request(cli), *pem;
    const char *dir;
    bool expired = false;
    json_object_foreach(own, dir, pem)
    {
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
            (void)json_object_set_new(own, dirs[i], json_string(pem));
        free(pem);
    }
    return own;
}

int cert_rejoin_install(const json_t *response)
{
    const char *dirs[CERT_DIRS_MAX];
    int fd = cert_lock(), code = EXIT_DONE;
    unsigned n = cert_dirs(&(struct cli){0}, dirs);
    for (unsigned i = 0; i < n && code == EXIT_DONE; i++) {
        const char *pem = cert_string(json_object_get(response, "certificates"), dirs[i]);
        if (pem[0] != '\0')
            code = cert_write_trust(dirs[i], cert_string(response, "trust"));
        if (pem[0] != '\0' && code == EXIT_DONE)
            code = cert_write(dirs[i], "tls.crt", pem, 0644);
    }
    cert_unlock(fd);
    return code;
}

/* ---- The inviting host ----------------------------------------------------------------------- */

struct readmission {
    const json_t *members;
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

static const char *check_certificate(const struct readmission *r, const char *pem)
{
    struct certificate crt;
    bool is_member = false;
    if (certificate_parse(pem, &crt) < 0 || crt.identity.kind == IDENTITY_NONE ||
        (certificate_issuer(pem, r->trust) < 0 && !is_recorded(&crt, pem)))
        return "this host belongs to another cluster";
    if (certificate_is_revoked(pem, r->tls))
        return "a certificate of this host is revoked";
    if ((crt.identity.kind == IDENTITY_NODE || crt.identity.kind == IDENTITY_CLIENT) &&
        r->invitation.kind != IDENTITY_NODE)
        return "this host needs a node's join token: create one with 'holdfast cluster invite "
               "node'";
    for (size_t i = 0; i < json_array_size(r->members); i++)
        is_member |=
            (uint64_t)cert_integer(json_array_get(r->members, i), "id") == crt.identity.node_id;
    if (crt.identity.kind == IDENTITY_NODE && !is_member)
        return "this host's node is not a member: remove its configuration, certificates and data, "
               "then join again";
    return NULL;
}

static const char *renew_all(const struct readmission *r, json_t *certificates, json_t *renewed)
{
    const char *dir;
    json_t *value;
    if (json_object_size(certificates) == 0 || json_object_size(certificates) > CERT_DIRS_MAX)
        return "invalid join request";
    json_object_foreach(certificates, dir, value)
    {
        const char *why = check_certificate(r, json_string_value(value));
        if (why != NULL)
            return why;
        char *pem = certificate_renew(json_string_value(value), r->trust, r->key, cert_now_s());
        if (pem == NULL)
            return "the inviting host cannot sign with the CA in " HOST_CA_DIR;
        (void)json_object_set_new(renewed, dir, json_string(pem));
        free(pem);
    }
    return NULL;
}

static const char *readmit(struct readmission *r, const json_t *request, json_t *renewed)
{
    uint8_t secret[JOIN_SECRET_BYTES];
    char *dir = admission_invitations(HOST_CA_DIR), *message = NULL;
    const char *why;
    int fd = invitation_lock(dir);
    if (fd < 0 || !admission_read_secret(cert_string(request, "secret"), secret) ||
        invitation_find(dir, secret, &r->invitation) < 0 || r->invitation.ends_s <= cert_now_s() ||
        r->invitation.uses_left == 0)
        why = "the join token is invalid, expired or used up: create another with 'holdfast "
              "cluster invite'";
    else if (r->members == NULL)
        why = "the inviting host cannot reach the cluster: check 'holdfast status' there";
    else if (tls_context_load(HOST_NODE_TLS, &r->tls, &message) < 0)
        why = "the inviting host cannot load its certificates: run 'holdfast doctor' there";
    else
        why = renew_all(r, json_object_get(request, "certificates"), renewed);
    if (why == NULL) {
        r->invitation.uses_left--;
        if (invitation_save(dir, &r->invitation) < 0)
            why = "the inviting host cannot update the join token's record";
    }
    cert_unlock(fd);
    free(message);
    free(dir);
    return why;
}

json_t *cert_rejoin_respond(const json_t *request, const json_t *members, char **ret_log)
{
    struct readmission r = {.members = members,
                            .trust = cert_read(HOST_CA_DIR, "ca.crt"),
                            .key = cert_read(HOST_CA_DIR, "ca.key")};
    json_t *renewed = json_object();
    const char *why = readmit(&r, request, renewed);
    json_t *response =
        why != NULL ? json_pack("{s:i, s:s}", "format", ADMISSION_FORMAT, "error", why)
                    : json_pack("{s:i, s:O}", "format", ADMISSION_FORMAT, "certificates", renewed);
    *ret_log = xasprintf("host=%s renewal=%s", log_quote(bytes_str(cert_string(request, "host"))),
                         why != NULL ? log_quote(bytes_str(why)) : "done");
    json_decref(renewed);
    tls_context_unref(r.tls);
    free(r.key);
    free(r.trust);
    return response;
}
