/* A CA and its certificates in a temporary directory, for the targets that parse requests with
 * certificates.
 *
 * A fuzzer cannot produce a signature, and a saved certificate would expire.  Each process
 * therefore creates its own, and an input refers to them with placeholders:
 *
 *   $0 to $4   the certificate of that enum pki_host, escaped for a JSON string
 *   $r         a certificate signing request for another key, escaped likewise
 *   $t         the current Unix time */
#ifndef HOLDFAST_FUZZ_PKI_H
#define HOLDFAST_FUZZ_PKI_H

#include "raftstore/base/buf.h"
#include "raftstore/tls/certificate.h"

#include <jansson.h>

enum pki_host { PKI_MEMBER, PKI_OTHER_NODE, PKI_MOUNT, PKI_GATEWAY, PKI_ADMIN, PKI_HOSTS };

struct pki {
    char *dir; /* Contains the CA in "ca", and the certificate directory of host N in "tlsN". */
    char *member_dir; /* Also has CERTIFICATE_AUTHORITY_FILE. */
    struct tls_context *member_tls;
    char *pem[PKI_HOSTS];
    struct certificate parsed[PKI_HOSTS];
    struct buf signing_request;
};

/* The first call creates the directory, which is removed when the process exits. */
const struct pki *pki_get(void);

/* Append `input` to `out`, with its placeholders replaced. */
void pki_expand(struct bytes input, struct buf *out);

/* Remove all subdirectories of the CA directory: its invitations and issued certificates. */
void pki_reset_ca(void);

#endif
