/* Loads certificate revocation lists (CRLs) from DIR/ca.crl. GnuTLS accepts any CRL regardless of
 * issuer and age, so both are checked here. Expiry is checked again at each handshake.
 *
 * A CRL entry covers all renewals of a certificate, even if their serial numbers differ. A new
 * serial number consists of SERIAL_MARKER, a digest of the original serial number, and random bytes.
 * Entries are compared by that digest. A common prefix would not do, because other tools issue
 * consecutive serial numbers to unrelated certificates. */
#include "raftstore/tls/certificate.h"
#include "raftstore/tls/pem.h"
#include "raftstore/tls/tls_impl.h"

#include <errno.h>
#include <stdlib.h>

#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"

#include <gnutls/crypto.h>

#define FILE_NAME "ca.crl"

/* Mask of the GnuTLS status bits that make a CRL invalid. Time-related bits are excluded, so that a
 * CRL from a host whose clock is slightly ahead is accepted. */
#define BAD_STATUS                                                                                 \
    ~(unsigned)(GNUTLS_CERT_INVALID | GNUTLS_CERT_REVOCATION_DATA_ISSUED_IN_FUTURE |               \
                GNUTLS_CERT_REVOCATION_DATA_SUPERSEDED)

static int64_t wall_s(void)
{
    return (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
}

#define SERIAL_MARKER "HFrn"

/* A renewed certificate's serial number. RFC 5280 allows 20 bytes. */
struct serial {
    uint8_t marker[4], origin[10], random[6];
};

/* Identifies a certificate and all of its renewals. */
struct crl_entry {
    uint8_t issuer[32];   /* Digest of the CA's name. */
    struct serial serial; /* The random bytes are zero. */
};

static int serial_of(struct bytes number, struct serial *ret)
{
    uint8_t digest[32] = {0};
    int rv = 0;
    if (number.size == sizeof *ret && memcmp(number.data, SERIAL_MARKER, sizeof ret->marker) == 0) {
        memcpy(ret, number.data, sizeof *ret);
    } else {
        rv = gnutls_hash_fast(GNUTLS_DIG_SHA256, number.data, number.size, digest);
        memcpy(ret->marker, SERIAL_MARKER, sizeof ret->marker);
        memcpy(ret->origin, digest, sizeof ret->origin);
    }
    memset(ret->random, 0, sizeof ret->random);
    return rv;
}

int tls_serial_renew(gnutls_x509_crt_t crt, struct bytes old)
{
    struct serial serial;
    int rv = serial_of(old, &serial);
    if (rv >= 0)
        rv = gnutls_rnd(GNUTLS_RND_NONCE, serial.random, sizeof serial.random);
    return rv < 0 ? rv : gnutls_x509_crt_set_serial(crt, &serial, sizeof serial);
}

/* Set an entry's issuer, and free `name`. Return: 0 or a GnuTLS error. */
static int set_issuer(struct crl_entry *e, gnutls_datum_t *name)
{
    int rv = gnutls_hash_fast(GNUTLS_DIG_SHA256, name->data, name->size, e->issuer);
    gnutls_free(name->data);
    return rv;
}

static int compare_entries(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct crl_entry));
}

static bool is_listed(const struct tls_context *c, const struct crl_entry *e)
{
    return c->revoked.size > 0 && bsearch(e, c->revoked.data, c->revoked.size / sizeof *e,
                                          sizeof *e, compare_entries) != NULL;
}

/* Return: 0 or a GnuTLS error. */
static int add_entries(struct tls_context *c, gnutls_x509_crl_t list)
{
    struct crl_entry e;
    gnutls_datum_t name;
    gnutls_x509_crl_iter_t iter = NULL;
    int rv = gnutls_x509_crl_get_raw_issuer_dn(list, &name);
    if (rv >= 0)
        rv = set_issuer(&e, &name);
    while (rv >= 0) {
        uint8_t number[128];
        size_t size = sizeof number;
        rv = gnutls_x509_crl_iter_crt_serial(list, &iter, number, &size, NULL);
        if (rv >= 0)
            rv = serial_of(bytes_of(number, size), &e.serial);
        if (rv >= 0)
            buf_add(&c->revoked, &e, sizeof e);
    }
    gnutls_x509_crl_iter_deinit(iter);
    if (c->revoked.size > 0)
        qsort(c->revoked.data, c->revoked.size / sizeof e, sizeof e, compare_entries);
    return rv == GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE ? 0 : rv;
}

unsigned tls_revoked_status(const struct tls_context *c, const gnutls_datum_t *der)
{
    struct crl_entry e;
    gnutls_x509_crt_t crt = NULL;
    gnutls_datum_t name;
    uint8_t number[128];
    size_t size = sizeof number;
    if (c->revoked.size == 0)
        return 0;
    bool parsed = gnutls_x509_crt_init(&crt) >= 0 &&
                  gnutls_x509_crt_import(crt, der, GNUTLS_X509_FMT_DER) >= 0 &&
                  gnutls_x509_crt_get_serial(crt, number, &size) >= 0 &&
                  serial_of(bytes_of(number, size), &e.serial) >= 0 &&
                  gnutls_x509_crt_get_raw_issuer_dn(crt, &name) >= 0 && set_issuer(&e, &name) >= 0;
    gnutls_x509_crt_deinit(crt);
    if (!parsed)
        return GNUTLS_CERT_INVALID;
    return is_listed(c, &e) ? GNUTLS_CERT_INVALID | GNUTLS_CERT_REVOKED : 0;
}

static bool trusts_issuer(const struct tls_context *c, const struct crl_entry *e)
{
    struct crl_entry ca;
    gnutls_datum_t name;
    for (unsigned i = 0; i < c->n_cas; i++)
        if (gnutls_x509_crt_get_raw_dn(c->cas[i], &name) >= 0 && set_issuer(&ca, &name) >= 0 &&
            memcmp(ca.issuer, e->issuer, sizeof ca.issuer) == 0)
            return true;
    return false;
}

void certificate_log_dropped_revocations(const struct tls_context *old, const struct tls_context *c)
{
    if (old == NULL)
        return;
    const struct crl_entry *entries = (const struct crl_entry *)old->revoked.data;
    unsigned n = 0;
    for (size_t i = 0; i < old->revoked.size / sizeof *entries; i++)
        n += !is_listed(c, &entries[i]) && trusts_issuer(c, &entries[i]);
    if (n > 0)
        LOG_WARN("the reloaded CRL drops entries, so it no longer revokes their certificates",
                 "dropped=%u remedy=\"if this is unintended, add the entries to ca.crl again, or "
                 "use 'holdfast cert revoke'\"",
                 n);
}

struct revocation {
    gnutls_x509_crl_t *lists;
    unsigned n_lists;
};

/* Return NULL if a CA in ca.crt signed the CRL, otherwise the reason for rejecting it. */
static const char *verify_signature(const struct tls_context *c, gnutls_x509_crl_t list)
{
    unsigned status = 0;
    int rv = gnutls_x509_crl_verify(list, c->cas, c->n_cas, 0, &status);
    if (rv < 0)
        return gnutls_strerror(rv);
    if ((status & GNUTLS_CERT_SIGNER_NOT_FOUND) != 0)
        return "the CRL was issued by a CA that is not in ca.crt";
    return (status & BAD_STATUS) != 0 ? "the CRL is not signed by the CA that it names" : NULL;
}

static int
check_crls(struct tls_context *c, const struct revocation *r, const char *dir, char **ret)
{
    int64_t now_s = wall_s();
    for (unsigned i = 0; i < r->n_lists; i++) {
        const char *why = verify_signature(c, r->lists[i]);
        if (why != NULL)
            return tls_fail(ret, dir, FILE_NAME, -EINVAL, why);
        int64_t next_s = (int64_t)gnutls_x509_crl_get_next_update(r->lists[i]);
        if (next_s >= 0 && next_s < now_s)
            return tls_fail(ret, dir, FILE_NAME, -EKEYEXPIRED,
                            "the CRL is past its next update: issue a new CRL from the CA");
        struct tls_validity *first = &c->periods[TLS_PART_CRL];
        /* nextUpdate is optional. */
        if (next_s >= 0 && (first->expires_s == 0 || next_s < first->expires_s))
            *first = (struct tls_validity){(int64_t)gnutls_x509_crl_get_this_update(r->lists[i]),
                                           next_s};
        int rv = add_entries(c, r->lists[i]);
        if (rv < 0)
            return tls_fail(ret, dir, FILE_NAME, -EINVAL, gnutls_strerror(rv));
    }
    return 0;
}

static void revocation_deinit(struct revocation *r)
{
    for (unsigned i = 0; i < r->n_lists; i++)
        gnutls_x509_crl_deinit(r->lists[i]);
    gnutls_free(r->lists);
}

int tls_revoked_load(struct tls_context *c, const char *dir, char **ret_message)
{
    struct revocation r = {0};
    struct buf crl = BUF_INIT;
    char *path = xasprintf("%s/" FILE_NAME, dir);
    int rv = pem_read(path, PEM_CRL, &crl, ret_message);
    free(path);
    if (rv == -ENOENT) { /* The CRL file is optional. */
        free(*ret_message);
        *ret_message = NULL;
        return 0;
    }
    if (rv < 0) {
        buf_deinit(&crl);
        return rv;
    }
    const gnutls_datum_t lists = {crl.data, (unsigned)crl.size};
    int error = gnutls_x509_crl_list_import2(&r.lists, &r.n_lists, &lists, GNUTLS_X509_FMT_PEM, 0);
    if (error >= 0)
        rv = check_crls(c, &r, dir, ret_message);
    if (error >= 0 && rv == 0)
        error = gnutls_certificate_set_x509_crl(c->credentials, r.lists, (int)r.n_lists);
    if (error < 0)
        rv = tls_fail(ret_message, dir, FILE_NAME, -EINVAL, gnutls_strerror(error));
    revocation_deinit(&r);
    buf_deinit(&crl);
    return rv;
}

bool tls_revoked_outdated(const struct tls_context *c)
{
    return tls_expiry_at(c->periods[TLS_PART_CRL], wall_s()) == TLS_EXPIRY_PAST;
}
