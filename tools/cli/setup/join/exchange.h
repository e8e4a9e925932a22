/* One request and response over TLS 1.3, for a joining host that has no certificate yet.
 *
 * The server presents a node certificate and its CA certificate. The client trusts only the CA with
 * a known fingerprint. TLS does not authenticate the client, so the request must carry credentials.
 * Validity periods are not checked: a new host's clock may be wrong, and the caller can report that
 * more clearly.
 *
 * Each side ends its message with close_notify, so truncation is detected. All calls block, up to a
 * deadline. A separate ALPN name distinguishes these sessions from cluster traffic. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_JOIN_EXCHANGE_H
#define HOLDFAST_TOOLS_CLI_SETUP_JOIN_EXCHANGE_H

#include "raftstore/base/buf.h"

/* Length of a CA fingerprint: a prefix of the certificate's SHA-256 digest, long enough to resist
 * forgery. */
#define FINGERPRINT_BYTES           16u
#define EXCHANGE_REQUEST_BYTES_MAX  65536u
#define EXCHANGE_RESPONSE_BYTES_MAX (4u * 1024u * 1024u)

/* Compute the fingerprint of the first CA certificate in a file.
 * Return: 0, or a negative errno with a message that the caller frees. */
int exchange_fingerprint(const char *path,
                         uint8_t ret_fingerprint[FINGERPRINT_BYTES],
                         char **ret_message);

/* Compute the SHA-256 digest of `data`. */
void exchange_digest(struct bytes data, uint8_t ret_digest[32]);

/* Send a request and receive the response. The response and the CA certificate (PEM) are appended
 * to the two output buffers.
 *
 * @fd: a connected socket; the caller keeps ownership.
 * Return: 0; -EACCES if the server is not a node of the expected CA; -ETIMEDOUT; -EPROTO. Failure
 * sets *ret_message. */
int exchange_request(int fd,
                     const uint8_t fingerprint[FINGERPRINT_BYTES],
                     struct bytes request,
                     unsigned timeout_ms,
                     struct buf *ret_response,
                     struct buf *ret_ca,
                     char **ret_message);

struct exchange; /* Server side of an accepted exchange. */

/* Complete the server's handshake and read the request.
 *
 * @node_dir: directory with the node's tls.crt and tls.key.
 * @ca: path of the CA certificate.
 * @ret: set on success; finish the exchange with exchange_respond().
 * Return: 0, or a negative errno with *ret_message. */
int exchange_accept(int fd,
                    const char *node_dir,
                    const char *ca,
                    unsigned timeout_ms,
                    struct exchange **ret,
                    struct buf *ret_request,
                    char **ret_message);

/* Send the response and free the exchange. Return: 0, or a negative errno if the client may not
 * have received it. */
int exchange_respond(struct exchange *x, struct bytes response, unsigned timeout_ms);

#endif
