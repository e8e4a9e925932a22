#include "raftstore/tls/tls_check.h"

#include "raftstore/base/clock.h"
#include "raftstore/options/option_check.h"
#include "raftstore/options/option_table.h"
#include "raftstore/tls/pem.h"
#include "raftstore/tls/tls_impl.h"

#include <errno.h>
#include <stdlib.h>

/* Warn this long before a certificate expires, whatever its lifetime. */
#define EXPIRY_WARNING_S (14 * 86400)

static int64_t wall_s(void)
{
    return (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
}

static void warn_if_expiring(const char *name, const char *path, int64_t expires_s)
{
    int64_t left_s = expires_s - wall_s();
    if (left_s >= 0 && left_s < EXPIRY_WARNING_S)
        option_warn("%s: the certificate in %s expires in %lld days", name, path,
                    (long long)(left_s / 86400));
}

static void
check_part(const char *name, const char *directory, const struct tls_context *c, enum tls_part part)
{
    int64_t expires_s = c->periods[part].expires_s, left_s = expires_s - wall_s();
    if (expires_s <= 0)
        return;
    if (left_s < 0)
        (void)option_refuse("%s: the %s in %s has expired: %s", name, tls_parts[part].noun,
                            directory, tls_parts[part].remedy);
    else if (left_s < EXPIRY_WARNING_S)
        option_warn("%s: the %s in %s expires in %lld days: %s", name, tls_parts[part].noun,
                    directory, (long long)(left_s / 86400), tls_parts[part].remedy);
}

/* Warn if the certificate does not verify against its own ca.crt, since peers usually trust the
 * same CAs. */
static void warn_if_untrusted(const char *name, const char *directory, const struct tls_context *c)
{
    gnutls_datum_t chain[TLS_CHAIN_MAX];
    unsigned n = 0, status = 0;
    while (n < TLS_CHAIN_MAX &&
           gnutls_certificate_get_crt_raw(c->credentials, 0, n, &chain[n]) == GNUTLS_E_SUCCESS)
        n++;
    if (tls_context_verify(c, chain, n, &status) == 0 && status != 0)
        option_warn("%s: %s/tls.crt will be rejected by peers that trust %s/ca.crt: it was not "
                    "issued by a CA in that file, or it is revoked",
                    name, directory, directory);
}

struct tls_context *tls_check_directory(const char *name, const char *directory)
{
    struct tls_context *c = NULL;
    char *message = NULL, *crt = xasprintf("%s/tls.crt", directory);
    char *ca = xasprintf("%s/ca.crt", directory), *key = xasprintf("%s/tls.key", directory);
    struct pem_pair pair;
    int ca_rv = pem_check_ca_bundle(ca, &message), rv;
    /* tls_context_load() would stop at this error, so check the other files separately. */
    if (ca_rv < 0) {
        option_check_result(name, ca_rv, &message);
        rv = pem_pair_load(crt, key, &pair, &message);
        if (rv == 0)
            pem_pair_deinit(&pair);
    } else {
        rv = tls_context_load(directory, &c, &message);
    }
    if (c != NULL)
        rv = tls_context_check_time(c, wall_s(), &message);
    option_check_result(name, rv, &message);
    if (c != NULL) {
        warn_if_expiring(name, crt, tls_context_expires_s(c));
        check_part(name, directory, c, TLS_PART_CA);
        check_part(name, directory, c, TLS_PART_CRL);
        warn_if_untrusted(name, directory, c);
    }
    free(crt);
    free(key);
    free(ca);
    return c;
}

void tls_check_pair(const char *name, const char *crt_path, const char *key_path)
{
    struct pem_pair pair;
    char *message = NULL;
    int rv = pem_pair_load(crt_path, key_path, &pair, &message);
    option_check_result(name, rv, &message);
    if (rv < 0)
        return;
    int64_t ends_s = (int64_t)gnutls_x509_crt_get_expiration_time(pair.chain[0]);
    if (ends_s < wall_s())
        (void)option_refuse("%s: the certificate in %s has expired", name, crt_path);
    warn_if_expiring(name, crt_path, ends_s);
    /* This is only a warning, because an HTTPS client may find another path to a trusted CA. */
    int64_t chain_s = tls_chain_validity(&pair).expires_s;
    if (chain_s < ends_s && chain_s - wall_s() < EXPIRY_WARNING_S)
        option_warn("%s: a CA in %s %s: install a new certificate chain", name, crt_path,
                    chain_s < wall_s() ? "has expired" : "expires soon");
    pem_pair_deinit(&pair);
}

void tls_check_ca_bundle(const char *name, const char *path)
{
    char *message = NULL;
    if (path != NULL)
        option_check_result(name, pem_check_ca_bundle(path, &message), &message);
}
