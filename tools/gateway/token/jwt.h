/* Verifies JWT access tokens (RFC 7519, RFC 9068) and extracts their claims.
 *
 * "iss", "aud", "exp" and "sub" are required. "nbf", "iat" and "typ" are checked if present. A
 * claim of the wrong type is rejected, never ignored. Pure: the caller supplies the time and keys.
 *
 * Two exceptions support common providers:
 *   - AWS Cognito omits "aud".  With "token_use": "access", "client_id" serves as the audience.
 *   - IdentityServer omits "sub" for machine clients.  The subject is then "client:CLIENT_ID",
 *     which is distinct from a user with the same name as the client. */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_JWT_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_JWT_H

#include "tools/gateway/token/jws.h"
#include "tools/gateway/token/jwt_names.h"

#include <stddef.h>
#include <stdint.h>

/* Maximum length of a token's subject. Kubernetes needs 339 bytes; CI tokens with long project and
 * branch names need more. */
#define JWT_SUBJECT_BYTES_MAX 1024
#define JWT_LEEWAY_S_DEFAULT  30
#define JWT_LEEWAY_S_MAX      300

struct jwt_rules {
    const char *issuer; /* Trusted issuer; the token's "iss" claim must equal it. */
    /* Accepted audiences, NULL-terminated; the token's "aud" claim must match one. */
    const char *const *audiences;
    const char *scope; /* A scope that the token must have; NULL = none. */
    /* Claim with the roles: a name ("roles"), a dotted path ("realm_access.roles"; a claim with
     * that exact name wins) or a JSON pointer ("/resource_access/a.b/roles"). NULL = no roles. */
    const char *roles_claim;
    /* Require the token type "at+jwt" (RFC 9068). If false, "JWT", "JOSE" and a missing type are
     * also accepted. */
    bool strict_typ;
    uint32_t leeway_s; /* Allowed clock skew. */
    int64_t now_s;     /* Seconds since 1970: clock_wall_ns() / NS_PER_S. */
};

struct jwt_claims {
    char *subject; /* 1 to JWT_SUBJECT_BYTES_MAX bytes of UTF-8, no control characters. */
    struct jwt_names roles;
    int64_t expires_s; /* Expiry time in seconds since 1970 (the "exp" claim). */
    /* Start of validity in seconds since 1970 (the "nbf" claim); INT64_MIN if absent. */
    int64_t starts_s;
};

enum jwt_result {
    JWT_INVALID = 1, /* The token is invalid: HTTP 401 with error="invalid_token". */
    /* No known key matches the token: HTTP 401, unless a refetch of the keys finds one; see
     * jwks_source_refetch(). */
    JWT_NO_KEY = 2,
    /* The token lacks the required scope: HTTP 403 with error="insufficient_scope". */
    JWT_SCOPE = 3,
};

/* Verify a token.
 * @ret_claims: set on success; free it with jwt_claims_deinit().
 * @ret_reason: on failure, a static message that is valid as error_description: printable ASCII
 * without double quotes or backslashes.
 * Return: 0, or an enum jwt_result. */
int jwt_verify(const struct jwks *keys,
               const struct jwt_rules *rules,
               struct bytes token,
               struct jwt_claims *ret_claims,
               const char **ret_reason);

/* Recheck "exp" and "nbf" of verified claims. Return: as jwt_verify(). */
int jwt_check_time(const struct jwt_claims *claims,
                   const struct jwt_rules *rules,
                   const char **ret_reason);

void jwt_claims_deinit(struct jwt_claims *claims); /* Safe on a zeroed struct. */

#endif
