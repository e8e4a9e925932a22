/* Read a key set's document from where it lives: a file, or a URL by libcurl.
 *
 * Blocks: for a worker thread, or before the loop runs.  Any thread.
 *
 * A URL must be https; http is taken for loopback addresses only, since whoever can change the
 * document on its way makes the keys.  Certificates are always checked.  Redirects are not followed,
 * so a credential goes to the named server and nowhere else.  The document is bounded by
 * JWKS_BYTES_MAX while it is read.  Proxies are those of libcurl's environment variables; loopback
 * needs none. */
#ifndef HOLDFAST_AUTH_JWKS_FETCH_H
#define HOLDFAST_AUTH_JWKS_FETCH_H

#include "raftstore/base/buf.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct jwks_place {
    const char *location;   /* File or URL; user and password in it are sent to the server. */
    const char *ca_file;    /* For a URL: PEM certificates to trust; NULL = the system's. */
    const char *token_file; /* For a URL: has the bearer token that the server wants; read for each
                               fetch, since others renew it.  NULL = none. */
};

/* Why there is no document. */
struct jwks_failure {
    char *sentence;         /* Owned by the caller; has no secrets of the URL. */
    uint64_t retry_after_s; /* So long the server wants to be left alone; 0 = it did not say. */
};

/* Does it look like a URL ("https://", "http://")?  Else it is a file's name. */
bool jwks_location_is_url(const char *location);

bool jwks_location_is_https(const char *location);

/* Can keys be fetched from there at all?
 *
 * Return: 0; -EINVAL: *ret_message (valid for ever) says what is wrong with it. */
int jwks_place_check(const struct jwks_place *place, const char **ret_message);

/* Is there a token in a file that jwks_place.token_file may name?
 *
 * Return: 0; -EINVAL: *ret_message (the caller's) says why not. */
int jwks_token_check(const char *path, char **ret_message);

/* Fetch the document.
 *
 * @timeout_ms:   for all of it.
 * @cancel:       may be set by another thread to end the call early (within about a second); or
 * NULL.
 * @ret_document: appended.
 * @ret_failure:  set on failure.
 *
 * Return: 0; -EINVAL as jwks_place_check(); -EFBIG; -EIO for everything else. */
int jwks_fetch(const struct jwks_place *place,
               uint64_t timeout_ms,
               const atomic_bool *cancel,
               struct buf *ret_document,
               struct jwks_failure *ret_failure);

/* Set up libcurl, before threads use it; more than once does no harm.  (jwks_source_open() does.)
 */
void jwks_fetch_init(void);

#endif
