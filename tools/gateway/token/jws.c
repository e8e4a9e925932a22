#include "tools/gateway/token/jws.h"

#include "raftstore/auth/json.h"
#include "tools/gateway/codec/base64url.h"
#include "tools/gateway/token/jwk.h"

#include <stdlib.h>
#include <strings.h>

struct parts {
    /* The text that the signature covers: "header.payload" as received. */
    struct bytes signed_text;
    struct bytes header;    /* Borrowed; base64url. */
    struct bytes payload;   /* Borrowed; base64url. */
    struct bytes signature; /* Borrowed; base64url. */
};

static const char *split(struct bytes text, struct parts *ret)
{
    if (text.size > JWS_BYTES_MAX)
        return JWS_TOO_LONG;
    const char *start = text.data;
    const char *end = start + text.size;
    const char *dots[2] = {NULL, NULL};
    size_t n_dots = 0;
    for (const char *c = start; c < end; c++) {
        if (*c != '.')
            continue;
        if (n_dots == 2)
            return "encrypted tokens are not supported";
        dots[n_dots++] = c;
    }
    if (n_dots != 2)
        return "not a signed token in compact form";
    ret->header = bytes_of(start, (size_t)(dots[0] - start));
    ret->payload = bytes_of(dots[0] + 1, (size_t)(dots[1] - dots[0] - 1));
    ret->signature = bytes_of(dots[1] + 1, (size_t)(end - dots[1] - 1));
    ret->signed_text = bytes_of(start, (size_t)(dots[1] - start));
    return NULL;
}

/* Return true if "cty" denotes a nested JWT (RFC 7519, 5.2). "application/" is optional. */
static bool is_token_type(const json_t *cty)
{
    const char *text = json_string_value(cty);
    if (text == NULL)
        return true; /* Reject a "cty" that is not a string. */
    if (strncasecmp(text, "application/", 12) == 0)
        text += 12;
    return strcasecmp(text, "JWT") == 0;
}

/* Return an error message if the header uses an unsupported feature, otherwise NULL. */
static const char *check_refused(const json_t *header)
{
    const json_t *cty = json_object_get(header, "cty");
    if (json_object_get(header, "crit") != NULL)
        return "critical extensions are not supported";
    if (json_object_get(header, "b64") != NULL)
        return "unencoded payloads are not supported";
    if (json_object_get(header, "zip") != NULL)
        return "compressed payloads are not supported";
    return cty != NULL && is_token_type(cty) ? "nested tokens are not supported" : NULL;
}

static int check_signature(const struct jwks *keys,
                           const json_t *header,
                           const struct parts *parts,
                           const char **ret_reason)
{
    const char *alg = json_string_value(json_object_get(header, "alg"));
    const char *kid = NULL;
    struct buf signature = BUF_INIT;
    int result = 0;
    *ret_reason = check_refused(header);
    if (*ret_reason == NULL && alg == NULL)
        *ret_reason = "the token header names no algorithm";
    if (*ret_reason == NULL && !json_get_text(header, "kid", &kid))
        *ret_reason = "the key id is not a string";
    if (*ret_reason == NULL && base64url_decode(parts->signature, &signature) < 0)
        *ret_reason = "the signature is not base64url";
    if (*ret_reason == NULL)
        result = jwks_verify(keys, alg, kid, parts->signed_text, buf_bytes(&signature));
    buf_deinit(&signature);
    if (result == JWKS_NO_ALGORITHM)
        *ret_reason = "the algorithm is not allowed; allowed are " JWK_ALGORITHMS;
    else if (result == JWKS_MISMATCH)
        *ret_reason = "the signature does not match";
    else if (result == JWKS_NO_KEY)
        *ret_reason = kid != NULL ? "no known key has the key id and algorithm of the token"
                                  : "no known key matches the signature of the token";
    if (*ret_reason == NULL)
        return 0;
    return result == JWKS_NO_KEY ? JWS_NO_KEY : JWS_INVALID;
}

static int verify_parts(const struct jwks *keys,
                        const struct parts *parts,
                        struct buf *ret_payload,
                        char **ret_typ,
                        const char **ret_reason)
{
    struct buf text = BUF_INIT;
    json_t *header = NULL;
    if (base64url_decode(parts->header, &text) == 0)
        header = json_parse_object(buf_bytes(&text), NULL);
    buf_deinit(&text);
    if (header == NULL) {
        *ret_reason = "the JWT header is not a base64url-encoded JSON object";
        return JWS_INVALID;
    }
    const char *typ = NULL;
    int result = JWS_INVALID;
    if (!json_get_text(header, "typ", &typ))
        *ret_reason = "the type of the token is not a string";
    else
        result = check_signature(keys, header, parts, ret_reason);
    if (result == 0 && base64url_decode(parts->payload, ret_payload) < 0) {
        *ret_reason = "the payload is not base64url";
        result = JWS_INVALID;
    }
    if (result == 0)
        *ret_typ = typ != NULL ? xstrdup(typ) : NULL;
    json_decref(header);
    return result;
}

int jws_verify(const struct jwks *keys,
               struct bytes text,
               struct buf *ret_payload,
               char **ret_typ,
               const char **ret_reason)
{
    struct parts parts;
    *ret_reason = split(text, &parts);
    if (*ret_reason != NULL)
        return JWS_INVALID;
    return verify_parts(keys, &parts, ret_payload, ret_typ, ret_reason);
}
