/* Decides whether a certificate, its CA or a CRL is expiring or expired, for logs, /readyz,
 * `holdfast status` and the web UI.
 *
 * A certificate is expiring if it has less than 14 days and less than a quarter of its lifetime
 * left.  Automatic renewal starts at half of the lifetime, so a certificate that renews normally is
 * never reported, however short its lifetime is.  The same rule applies to a CRL.  A CA is
 * replaced manually, so it is expiring for the full 14 days. */
#ifndef HOLDFAST_TLS_EXPIRY_H
#define HOLDFAST_TLS_EXPIRY_H

#include <stddef.h>
#include <stdint.h>

#define TLS_EXPIRY_TEXT_BYTES 200

struct pem_pair;
struct tls_context;

/* A certificate's validity period, in seconds since 1970. */
struct tls_validity {
    int64_t begins_s;  /* 0 = unknown, so only the limit of 14 days applies. */
    int64_t expires_s; /* 0 = there is no certificate. */
};

enum tls_expiry { TLS_EXPIRY_NONE, TLS_EXPIRY_SOON, TLS_EXPIRY_PAST };

/* Return the validity period of the local certificate, or zeros if `c` is NULL. */
struct tls_validity tls_context_validity(const struct tls_context *c);

/* The parts of a context that expire.  New connections fail once any of them has expired. */
enum tls_part {
    TLS_PART_CERTIFICATE,
    TLS_PART_CA,  /* The first to expire of the CAs in the local certificate's chain. */
    TLS_PART_CRL, /* The CRL with the earliest next update. */
    TLS_PARTS
};

extern const struct tls_part_names {
    const char *id;               /* For JSON. */
    const char *noun, *remedy;    /* For messages. */
    const char *begins, *expires; /* Fields in the status of a node or mount. */
} tls_parts[TLS_PARTS];

/* Return TLS_PARTS validity periods, which `c` owns.  They are zeros if `c` is NULL. */
const struct tls_validity *tls_context_periods(const struct tls_context *c);

/* Return the validity period of the first certificate in a chain to expire. */
struct tls_validity tls_chain_validity(const struct pem_pair *pair);

enum tls_expiry tls_expiry_at(struct tls_validity validity, int64_t now_s);

/* Return the expiring or expired part with the earliest expiry, or else TLS_PART_CERTIFICATE. */
enum tls_part tls_most_urgent(const struct tls_validity periods[TLS_PARTS], int64_t now_s);

/* Log daily that a part is expiring or expired.  Call it periodically.  `c` may be NULL. */
void tls_log_expiry(struct tls_context *c, enum tls_part part);

/* Check all parts against the system clock, and return the state of the most urgent one.
 *
 * @c: may be NULL.
 * @ret_text: unless the result is TLS_EXPIRY_NONE, a message with the expiry time and the remedy;
 * may be NULL. */
enum tls_expiry tls_context_expiry(const struct tls_context *c,
                                   char ret_text[TLS_EXPIRY_TEXT_BYTES]);

#endif
