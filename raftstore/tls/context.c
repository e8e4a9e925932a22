/* Loads a TLS context (certificate, key, trusted CAs and CRLs) and verifies certificates against
 * it. */
#include "raftstore/tls/pem.h"
#include "raftstore/tls/tls_impl.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <gnutls/x509.h>

#define PRIORITIES "NORMAL:-VERS-ALL:+VERS-TLS1.3"

int tls_fail(char **ret_message, const char *dir, const char *name, int error, const char *why)
{
    struct buf text = BUF_INIT;
    buf_printf(&text, "%s/%s: %s", dir, name, why != NULL ? why : strerror(-error));
    buf_add(&text, "", 1);
    *ret_message = (char *)text.data;
    return error;
}

int tls_certificate_identity(gnutls_x509_crt_t crt, struct identity *ret)
{
    char uri[512];
    unsigned n_found = 0;
    *ret = (struct identity){IDENTITY_NONE, 0, ""};
    for (unsigned i = 0;; i++) {
        struct identity found;
        size_t size = sizeof uri;
        int type = gnutls_x509_crt_get_subject_alt_name(crt, i, uri, &size, NULL);
        if (type == GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE)
            break;
        if (type == GNUTLS_E_SHORT_MEMORY_BUFFER)
            continue; /* Too long to be a Holdfast identity. */
        if (type < 0)
            return -EINVAL;
        if (type != GNUTLS_SAN_URI)
            continue;
        int rv = identity_parse(bytes_of(uri, size), &found);
        if (rv == -EINVAL)
            return rv;
        if (rv == 0) {
            n_found++;
            *ret = found;
        }
    }
    if (n_found == 1)
        return 0;
    *ret = (struct identity){IDENTITY_NONE, 0, ""};
    return -ENOENT;
}

int tls_certificate_key(gnutls_x509_crt_t crt, char ret[TLS_KEY_BYTES])
{
    uint8_t id[TLS_KEY_BYTES / 2];
    size_t size = sizeof id, text_size = TLS_KEY_BYTES;
    int rv = gnutls_x509_crt_get_key_id(crt, GNUTLS_KEYID_USE_SHA256, id, &size);
    return rv < 0 ? rv : gnutls_hex_encode(&(gnutls_datum_t){id, sizeof id}, ret, &text_size);
}

/* Read the identity and key id from this process's certificate. */
static int
load_own(struct tls_context *c, gnutls_x509_crt_t crt, const char *dir, char **ret_message)
{
    if (tls_certificate_identity(crt, &c->own) < 0 || tls_certificate_key(crt, c->key) < 0)
        return tls_fail(ret_message, dir, "tls.crt", -EINVAL,
                        "names no Holdfast identity: it needs one subjectAltName URI such as "
                        "holdfast:mount/HOST (make one with: holdfast cert)");
    return 0;
}

static int load_pair(struct tls_context *c, const char *dir, char **ret_message)
{
    struct pem_pair own;
    char *crt = xasprintf("%s/tls.crt", dir), *key = xasprintf("%s/tls.key", dir);
    int rv = pem_pair_load(crt, key, &own, ret_message);
    free(crt);
    free(key);
    if (rv < 0)
        return rv;
    int error =
        gnutls_certificate_set_x509_key(c->credentials, own.chain, (int)own.n_chain, own.key);
    if (error < 0)
        rv = tls_fail(ret_message, dir, "tls.crt and tls.key", -EINVAL, gnutls_strerror(error));
    else
        rv = load_own(c, own.chain[0], dir, ret_message);
    tls_expiry_load(c, &own);
    pem_pair_deinit(&own);
    return rv;
}

static int load(struct tls_context *c, const char *dir, struct buf *ca, char **ret_message)
{
    char *path = xasprintf("%s/ca.crt", dir);
    int rv = pem_read(path, PEM_CERTIFICATE, ca, ret_message);
    free(path);
    if (rv < 0)
        return rv;
    gnutls_datum_t d = {ca->data, (unsigned)ca->size};
    int n = gnutls_certificate_set_x509_trust_mem(c->credentials, &d, GNUTLS_X509_FMT_PEM);
    if (n <= 0)
        return tls_fail(ret_message, dir, "ca.crt", -EINVAL,
                        n < 0 ? gnutls_strerror(n) : "holds no certificate");
    rv = gnutls_x509_crt_list_import2(&c->cas, &c->n_cas, &d, GNUTLS_X509_FMT_PEM, 0);
    if (rv < 0)
        return tls_fail(ret_message, dir, "ca.crt", -EINVAL, gnutls_strerror(rv));
    rv = load_pair(c, dir, ret_message);
    return rv == 0 ? tls_revoked_load(c, dir, ret_message) : rv;
}

int tls_context_load(const char *dir, struct tls_context **ret, char **ret_message)
{
    struct buf ca = BUF_INIT;
    struct tls_context *c = xcalloc(1, sizeof *c);
    c->n_refs = 1;
    int rv = gnutls_certificate_allocate_credentials(&c->credentials);
    if (rv < 0) {
        free(c);
        return tls_fail(ret_message, dir, "", -ENOMEM, NULL);
    }
    rv = gnutls_priority_init(&c->priorities, PRIORITIES, NULL);
    if (rv < 0) /* The system-wide GnuTLS policy forbids TLS 1.3. */
        rv = tls_fail(ret_message, dir, "TLS 1.3", -EINVAL, gnutls_strerror(rv));
    if (rv == 0)
        rv = load(c, dir, &ca, ret_message);
    buf_deinit(&ca);
    if (rv == 0) {
        gnutls_certificate_set_verify_function(c->credentials, tls_verify_peer);
        *ret = c;
    } else {
        tls_context_unref(c);
    }
    return rv;
}

struct tls_context *tls_context_ref(struct tls_context *c)
{
    c->n_refs++;
    return c;
}

void tls_context_unref(struct tls_context *c)
{
    if (c == NULL || --c->n_refs > 0)
        return;
    for (unsigned i = 0; i < c->n_cas; i++)
        gnutls_x509_crt_deinit(c->cas[i]);
    gnutls_free(c->cas);
    buf_deinit(&c->revoked);
    gnutls_certificate_free_credentials(c->credentials);
    gnutls_priority_deinit(c->priorities); /* NULL is accepted. */
    free(c);
}

const struct identity *tls_context_identity(const struct tls_context *c)
{
    return &c->own;
}

const char *tls_context_key(const struct tls_context *c)
{
    return c->key;
}

int64_t tls_context_expires_s(const struct tls_context *c)
{
    return tls_context_validity(c).expires_s;
}

int tls_context_check_time(const struct tls_context *c, int64_t now_s, char **ret_message)
{
    char uri[IDENTITY_URI_BYTES_MAX + 1], when[32];
    struct buf text = BUF_INIT;
    struct tm tm;
    struct tls_validity own = tls_context_validity(c);
    bool late = now_s > own.expires_s;
    time_t limit = (time_t)(late ? own.expires_s : own.begins_s);
    *ret_message = NULL;
    if (now_s >= own.begins_s && !late)
        return 0;
    if (gmtime_r(&limit, &tm) == NULL || strftime(when, sizeof when, "%F %T UTC", &tm) == 0)
        (void)snprintf(when, sizeof when, "%lld", (long long)limit);
    buf_printf(&text, "our own certificate (%s) %s %s by this machine's clock",
               identity_format(&c->own, uri), late ? "expired at" : "is not valid before", when);
    buf_add(&text, "", 1);
    *ret_message = (char *)text.data;
    return late ? -EKEYEXPIRED : -EKEYREJECTED;
}

int tls_context_verify(const struct tls_context *c,
                       const gnutls_datum_t *chain,
                       unsigned n,
                       unsigned *ret_status)
{
    gnutls_x509_crt_t crts[TLS_CHAIN_MAX];
    gnutls_x509_trust_list_t trust;
    unsigned n_crts = 0;
    int rv = n > 0 ? 0 : GNUTLS_E_NO_CERTIFICATE_FOUND;
    gnutls_certificate_get_trust_list(c->credentials, &trust);
    while (rv == 0 && n_crts < n && n_crts < TLS_CHAIN_MAX) {
        rv = gnutls_x509_crt_init(&crts[n_crts]);
        if (rv < 0)
            break;
        rv = gnutls_x509_crt_import(crts[n_crts], &chain[n_crts], GNUTLS_X509_FMT_DER);
        n_crts++;
    }
    if (rv == 0)
        rv = gnutls_x509_trust_list_verify_crt2(trust, crts, n_crts, NULL, 0,
                                                GNUTLS_VERIFY_DISABLE_TIME_CHECKS |
                                                    GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS,
                                                ret_status, NULL);
    if (rv == 0)
        *ret_status |= tls_revoked_status(c, &chain[0]);
    for (unsigned i = 0; i < n_crts; i++)
        gnutls_x509_crt_deinit(crts[i]);
    return rv;
}
