#include "raftstore/tls/expiry.h"

#include "raftstore/base/clock.h"
#include "raftstore/base/log.h"
#include "raftstore/tls/pem.h"
#include "raftstore/tls/tls_impl.h"

#include <stdio.h>
#include <time.h>

#define DAY_S         INT64_C(86400)
#define WARNING_MAX_S (14 * DAY_S)
/* CAs backdate certificates by up to this much to tolerate clock skew.  That period is not part of
 * the usable lifetime. */
#define BACKDATED_S 3600

const struct tls_part_names tls_parts[TLS_PARTS] = {
    {"certificate", "certificate", "renew the certificate in the --tls directory",
     "certificate_begins_s", "certificate_expires_s"},
    {"ca", "CA", "replace the CA; 'holdfast doctor' shows how", "ca_begins_s", "ca_expires_s"},
    {"crl", "CRL", "replace ca.crl with a new CRL from the CA", "crl_begins_s", "crl_expires_s"},
};

static int64_t wall_s(void)
{
    return (int64_t)(clock_wall_ns(clock_system()) / NS_PER_S);
}

static int64_t expiry_of(gnutls_x509_crt_t crt)
{
    return (int64_t)gnutls_x509_crt_get_expiration_time(crt);
}

static struct tls_validity validity_of(gnutls_x509_crt_t crt)
{
    return (struct tls_validity){(int64_t)gnutls_x509_crt_get_activation_time(crt), expiry_of(crt)};
}

/* Return the latest expiry of the trusted issuers of `crt`, or of all trusted CAs if `crt` is NULL.
 * A bundle can contain several certificates of one CA.  Return 0 if there is no such CA. */
static int64_t issuer_expiry(const struct tls_context *c, gnutls_x509_crt_t crt)
{
    int64_t latest_s = 0;
    for (unsigned i = 0; i < c->n_cas; i++)
        if (expiry_of(c->cas[i]) > latest_s &&
            (crt == NULL || gnutls_x509_crt_check_issuer(crt, c->cas[i]) != 0))
            latest_s = expiry_of(c->cas[i]);
    return latest_s;
}

void tls_expiry_load(struct tls_context *c, const struct pem_pair *own)
{
    int64_t earliest_s = issuer_expiry(c, NULL), trusted_s = 0;
    /* Verification stops at the first trusted CA, so the rest of the chain is irrelevant. */
    for (unsigned i = 0; i < own->n_chain && trusted_s == 0; i++) {
        if (i > 0 && expiry_of(own->chain[i]) < earliest_s)
            earliest_s = expiry_of(own->chain[i]);
        trusted_s = issuer_expiry(c, own->chain[i]);
    }
    c->periods[TLS_PART_CERTIFICATE] = validity_of(own->chain[0]);
    c->periods[TLS_PART_CA].expires_s =
        trusted_s != 0 && trusted_s < earliest_s ? trusted_s : earliest_s;
}

const struct tls_validity *tls_context_periods(const struct tls_context *c)
{
    static const struct tls_validity none[TLS_PARTS];
    return c != NULL ? c->periods : none;
}

struct tls_validity tls_context_validity(const struct tls_context *c)
{
    return tls_context_periods(c)[TLS_PART_CERTIFICATE];
}

struct tls_validity tls_chain_validity(const struct pem_pair *pair)
{
    struct tls_validity first = validity_of(pair->chain[0]);
    for (unsigned i = 1; i < pair->n_chain; i++)
        if (expiry_of(pair->chain[i]) < first.expires_s)
            first = (struct tls_validity){.expires_s = expiry_of(pair->chain[i])};
    return first;
}

enum tls_expiry tls_expiry_at(struct tls_validity validity, int64_t now_s)
{
    if (validity.expires_s <= 0)
        return TLS_EXPIRY_NONE;
    if (now_s > validity.expires_s)
        return TLS_EXPIRY_PAST;
    int64_t left_s = validity.expires_s - now_s;
    int64_t lifetime_s = validity.expires_s - (validity.begins_s > 0 ? validity.begins_s : 0);
    if (lifetime_s > BACKDATED_S)
        lifetime_s -= BACKDATED_S;
    return left_s < WARNING_MAX_S && 4 * left_s < lifetime_s ? TLS_EXPIRY_SOON : TLS_EXPIRY_NONE;
}

enum tls_part tls_most_urgent(const struct tls_validity periods[TLS_PARTS], int64_t now_s)
{
    enum tls_part urgent = TLS_PART_CERTIFICATE;
    int64_t earliest_s = INT64_MAX;
    for (enum tls_part part = 0; part < TLS_PARTS; part++) {
        if (tls_expiry_at(periods[part], now_s) != TLS_EXPIRY_NONE &&
            periods[part].expires_s < earliest_s) {
            urgent = part;
            earliest_s = periods[part].expires_s;
        }
    }
    return urgent;
}

void tls_log_expiry(struct tls_context *c, enum tls_part part)
{
    if (c == NULL)
        return;
    struct tls_validity validity = c->periods[part];
    int64_t now_s = wall_s(), logged_s = c->logged_s[part];
    enum tls_expiry expiry = tls_expiry_at(validity, now_s);
    if (expiry == TLS_EXPIRY_NONE || (tls_expiry_at(validity, logged_s) == expiry &&
                                      now_s >= logged_s && now_s - logged_s < DAY_S))
        return;
    c->logged_s[part] = now_s;
    char text[TLS_EXPIRY_TEXT_BYTES];
    (void)snprintf(text, sizeof text, "the %s %s", tls_parts[part].noun,
                   expiry == TLS_EXPIRY_SOON ? "expires soon"
                                             : "has expired: new connections are refused");
    if (expiry == TLS_EXPIRY_SOON)
        LOG_WARN(text, "days=%lld remedy=\"%s\"", (long long)((validity.expires_s - now_s) / DAY_S),
                 tls_parts[part].remedy);
    else
        LOG_ERROR(text, "remedy=\"%s\"", tls_parts[part].remedy);
}

enum tls_expiry tls_context_expiry(const struct tls_context *c,
                                   char ret_text[TLS_EXPIRY_TEXT_BYTES])
{
    int64_t now_s = wall_s();
    enum tls_part part = tls_most_urgent(tls_context_periods(c), now_s);
    struct tls_validity validity = tls_context_periods(c)[part];
    enum tls_expiry expiry = tls_expiry_at(validity, now_s);
    if (expiry == TLS_EXPIRY_NONE || ret_text == NULL)
        return expiry;
    char when[32];
    struct tm tm;
    time_t expires = (time_t)validity.expires_s;
    if (gmtime_r(&expires, &tm) == NULL || strftime(when, sizeof when, "%F %T UTC", &tm) == 0)
        (void)snprintf(when, sizeof when, "%lld", (long long)expires);
    (void)snprintf(ret_text, TLS_EXPIRY_TEXT_BYTES,
                   "the TLS %s %s at %s; run 'holdfast doctor' as root on this host for "
                   "the commands that renew it",
                   tls_parts[part].noun, expiry == TLS_EXPIRY_PAST ? "expired" : "expires", when);
    return expiry;
}
