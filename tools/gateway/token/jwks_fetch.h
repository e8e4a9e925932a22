/* Fetches a JWKS document from a file, or from a URL with libcurl.
 *
 * Blocking and thread-safe: call it from a worker thread or before the loop runs.
 *
 * URLs must use https, except on loopback, because an attacker who can alter the document chooses
 * the keys. Certificates are always verified. Redirects are not followed, so credentials go only to
 * the configured server. The document is limited to JWKS_BYTES_MAX. libcurl's proxy environment
 * variables apply, except for loopback. */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_JWKS_FETCH_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_JWKS_FETCH_H

#include "raftstore/base/buf.h"

#include <stdatomic.h>
#include <stdint.h>

struct jwks_place {
    const char *location; /* File or URL. Credentials in a URL are sent to the server. */
    const char *ca_file;  /* PEM file of the CAs to trust for a URL; NULL = system CAs. */
    /* File with a bearer token for the URL, reread for each fetch because it may be rotated. NULL =
     * none. */
    const char *token_file;
};

/* The cause of a failed fetch. */
struct jwks_failure {
    char *message;          /* Error message without URL credentials; the caller frees it. */
    uint64_t retry_after_s; /* The server's Retry-After; 0 = none. */
};

/* Return true if the location is a URL rather than a file name. */
bool jwks_location_is_url(const char *location);

bool jwks_location_is_https(const char *location);

/* Validate a key location without fetching it.
 * Return: 0; -EINVAL with a static error message in *ret_message. */
int jwks_place_check(const struct jwks_place *place, const char **ret_message);

/* Check that a file is valid as jwks_place.token_file.
 * Return: 0; -EINVAL with an error message in *ret_message, which the caller frees. */
int jwks_token_check(const char *path, char **ret_message);

/* Fetch the document and append it to `ret_document`.
 * @timeout_ms: for the whole transfer.
 * @cancel: another thread may set it to abort within about a second; may be NULL.
 * @ret_failure: set on failure.
 * Return: 0; -EINVAL as jwks_place_check(); -EFBIG; -EIO for any other error. */
int jwks_fetch(const struct jwks_place *place,
               uint64_t timeout_ms,
               const atomic_bool *cancel,
               struct buf *ret_document,
               struct jwks_failure *ret_failure);

/* Initialize libcurl before threads use it. May be called repeatedly; jwks_source_open() calls it.
 */
void jwks_fetch_init(void);

#endif
