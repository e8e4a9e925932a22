/* A private certificate authority (CA) in a directory, for test clusters and small deployments.
 *
 * The CA consists of DIR/ca.crt and DIR/ca.key. Each issued certificate
 * gets its own directory, with its key and a copy of ca.crt, for use with --tls. Keys are EC P-256
 * and readable only by their owner. Existing keys are never overwritten. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_CERT_CA_H
#define HOLDFAST_TOOLS_CLI_SETUP_CERT_CA_H

#include "raftstore/base/buf.h"
#include "raftstore/tls/certificate.h"
#include "raftstore/tls/identity.h"

/* Optional file in DIR with a lifetime in seconds, which overrides the `days` of ca_sign(). */
#define CA_LIFETIME_FILE "lifetime"

/* For the `days` of ca_create(): the lifetime of the CA's own certificate. */
#define CA_ROOT_DAYS 3650

/* For the `days` of ca_issue(): the value in CA_LIFETIME_FILE, or else CERTIFICATE_LIFETIME_S. */
#define CA_DAYS_DEFAULT (~0u)

/* Return the value in CA_LIFETIME_FILE, or 0 if it is missing or invalid. */
int64_t ca_lifetime_s(const char *dir);

/* Create the CA unless it exists.
 * Return: 1 if created; 0 if it exists; a negative errno, with a message that the caller frees. */
int ca_create(const char *dir, unsigned days, char **ret_message);

/* Issue a certificate and key into the directory `out`, which is created if missing.
 *
 * @names: additional DNS names and IP addresses, for HTTPS clients; NULL-terminated; may be NULL.
 * Return: 0; -EEXIST if a certificate exists; another negative errno. Failure sets *ret_message. */
int ca_issue(const char *dir,
             const struct identity *identity,
             const char *const *names,
             unsigned days,
             const char *out,
             char **ret_message);

/* The functions below serve hosts that keep their private key and send a certificate signing
 * request (PKCS#10, PEM). Only the request's public key is used. */

/* Create a signing request for the key in `key_path`, generating the key if it is missing. Blocks.
 *
 * @key_path: must include a directory, which must exist.
 * Return: 0, or a negative errno with a message that the caller frees. */
int ca_request(const char *key_path, struct buf *ret_request, char **ret_message);

/* Verify a request.  Return: the id of its key, as in struct certificate, which the caller frees;
 * NULL with *ret_message set if the request is invalid. */
char *ca_request_key(struct bytes request, char **ret_message);

/* Sign a request and save the certificate as DIR/KIND-NAME/tls.crt. A retry with the same key
 * returns the same certificate, renewed if it has expired or another CA now signs.
 *
 * @names: as for ca_issue(). Unless NULL, a new certificate replaces the one for the same key.
 * @ret_crt: the PEM certificate is appended.
 * Return: 0; -EEXIST if the name was issued for another key; another negative errno. Failure sets
 * *ret_message. */
int ca_sign(const char *dir,
            const struct identity *identity,
            const char *const *names,
            struct bytes request,
            unsigned days,
            struct buf *ret_crt,
            char **ret_message);

/* Append the CA certificate (PEM) to `ret_crt`. Return: 0, or a negative errno with *ret_message.
 */
int ca_read(const char *dir, struct buf *ret_crt, char **ret_message);

/* Find the identity of this kind that ca_sign() issued for the request's key. Return: 0, or
 * -ENOENT if there is none. */
int ca_find(const char *dir, enum identity_kind kind, struct bytes request, struct identity *ret);

#endif
