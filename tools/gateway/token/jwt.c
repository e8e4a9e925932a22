#include "tools/gateway/token/jwt.h"

#include "raftstore/auth/json.h"
#include "raftstore/base/buf.h"

#include <math.h>
#include <stdlib.h>
#include <strings.h>

/* The largest integer that a double represents exactly (2^53 - 1). */
#define DATE_S_MAX 9007199254740991.0

/* Check the "typ" header (RFC 9068, 2.1 and 4). Case and "application/" are ignored (RFC 7515,
 * 4.1.9). */
static const char *check_typ(const char *typ, bool strict)
{
    if (typ == NULL)
        return strict ? "the token has no type (at+jwt is required)" : NULL;
    if (strncasecmp(typ, "application/", 12) == 0)
        typ += 12;
    if (strcasecmp(typ, "at+jwt") == 0 ||
        (!strict && (strcasecmp(typ, "JWT") == 0 || strcasecmp(typ, "JOSE") == 0)))
        return NULL; /* Some servers send the generic type JOSE. */
    return "not an access token: its type (typ header) is wrong";
}

/* Read an optional NumericDate claim. Return: false if it is present but invalid. */
static bool get_date(const json_t *claims, const char *name, bool *ret_given, int64_t *ret_s)
{
    const json_t *value = json_object_get(claims, name);
    *ret_given = value != NULL;
    if (value == NULL)
        return true;
    if (!json_is_number(value))
        return false;
    double s = json_number_value(value);
    if (!(fabs(s) <= DATE_S_MAX))
        return false;
    *ret_s = (int64_t)floor(s);
    return true;
}

static bool is_audience(const char *const *audiences, const json_t *value)
{
    for (; *audiences != NULL; audiences++)
        if (strcmp(json_string_value(value), *audiences) == 0)
            return true;
    return false;
}

static bool is_for(const json_t *aud, const char *const *audiences)
{
    if (json_is_string(aud))
        return is_audience(audiences, aud);
    size_t i;
    const json_t *value;
    bool is = false;
    json_array_foreach(aud, i, value) {
        if (!json_is_string(value))
            return false;
        is = is || is_audience(audiences, value);
    }
    return is;
}

/* Return the audience claim. Cognito access tokens have none; AWS documents checking "client_id"
 * and "token_use" instead. */
static const json_t *find_audience(const json_t *claims)
{
    const json_t *aud = json_object_get(claims, "aud");
    const char *use = json_string_value(json_object_get(claims, "token_use"));
    if (aud == NULL && use != NULL && strcmp(use, "access") == 0)
        return json_object_get(claims, "client_id");
    return aud;
}

/* Return true if the strings differ only in a trailing slash. */
static bool is_near(const char *a, const char *b)
{
    size_t n = strlen(a) < strlen(b) ? strlen(a) : strlen(b);
    return strncmp(a, b, n) == 0 && (strcmp(a + n, "/") == 0 || strcmp(b + n, "/") == 0);
}

static const char *check_parties(const json_t *claims, const struct jwt_rules *rules)
{
    const char *issuer = json_string_value(json_object_get(claims, "iss"));
    if (issuer == NULL || strcmp(issuer, rules->issuer) != 0)
        return issuer != NULL && is_near(issuer, rules->issuer)
                   ? "the issuer is not the one trusted: the two differ only in a trailing slash"
                   : "the issuer is not the one trusted";
    return is_for(find_audience(claims), rules->audiences) ? NULL
                                                           : "the token is for another audience";
}

static const char *
read_dates(const json_t *claims, const struct jwt_rules *rules, struct jwt_claims *ret)
{
    bool given = false;
    int64_t issued_s = 0;
    if (!get_date(claims, "exp", &given, &ret->expires_s) || !given)
        return "the token has no valid expiry (exp claim)";
    if (!get_date(claims, "nbf", &given, &ret->starts_s))
        return "the token's nbf is not a date";
    if (!given)
        ret->starts_s = INT64_MIN;
    if (!get_date(claims, "iat", &given, &issued_s))
        return "the token's iat is not a date";
    if (given && issued_s > rules->now_s + rules->leeway_s)
        return "the token was issued in the future";
    return NULL;
}

static const char *check_subject(const char *subject)
{
    if (subject == NULL || subject[0] == '\0')
        return "the token names no subject";
    if (strlen(subject) > JWT_SUBJECT_BYTES_MAX)
        return "the subject is longer than 1024 bytes";
    for (const char *c = subject; *c != '\0'; c++)
        if ((unsigned char)*c < 0x20 || *c == 0x7F)
            return "the subject has control characters";
    return NULL;
}

static const char *read_subject(const json_t *claims, struct jwt_claims *ret)
{
    const json_t *sub = json_object_get(claims, "sub");
    const char *client = json_string_value(json_object_get(claims, "client_id"));
    struct buf subject = BUF_INIT;
    if (sub == NULL && client != NULL && client[0] != '\0')
        buf_printf(&subject, "client:%s", client);
    else if (json_is_string(sub))
        buf_add(&subject, json_string_value(sub), json_string_length(sub));
    buf_add(&subject, "", 1);
    const char *wrong = check_subject((const char *)subject.data);
    if (wrong == NULL)
        ret->subject = xstrdup((const char *)subject.data);
    buf_deinit(&subject);
    return wrong;
}

static const char *
read_claims(const json_t *claims, const struct jwt_rules *rules, struct jwt_claims *ret)
{
    const char *wrong = check_parties(claims, rules);
    if (wrong == NULL)
        wrong = read_dates(claims, rules, ret);
    if (wrong == NULL)
        wrong = read_subject(claims, ret);
    if (wrong == NULL && rules->roles_claim != NULL)
        wrong = jwt_read_roles(claims, rules->roles_claim, &ret->roles);
    return wrong;
}

int jwt_check_time(const struct jwt_claims *claims,
                   const struct jwt_rules *rules,
                   const char **ret_reason)
{
    int64_t leeway_s = rules->leeway_s;
    *ret_reason = NULL;
    if (claims->expires_s + leeway_s <= rules->now_s)
        *ret_reason = "the token has expired";
    else if (claims->starts_s != INT64_MIN && claims->starts_s - leeway_s > rules->now_s)
        *ret_reason = "the token is not valid yet";
    return *ret_reason == NULL ? 0 : JWT_INVALID;
}

static int check_scope(const json_t *claims, const char *scope, const char **ret_reason)
{
    bool has = false;
    *ret_reason = jwt_read_scope(claims, scope, &has);
    if (*ret_reason != NULL)
        return JWT_INVALID;
    if (!has)
        *ret_reason = "the token lacks the scope that is needed";
    return has ? 0 : JWT_SCOPE;
}

static int verify_payload(const struct jwt_rules *rules,
                          struct bytes payload,
                          struct jwt_claims *claims,
                          const char **ret_reason)
{
    json_t *root = json_parse_object(payload, NULL);
    if (root == NULL) {
        *ret_reason = "the payload is not a JSON object, or has a duplicate field";
        return JWT_INVALID;
    }
    *ret_reason = read_claims(root, rules, claims);
    int result = *ret_reason != NULL ? JWT_INVALID : jwt_check_time(claims, rules, ret_reason);
    if (result == 0 && rules->scope != NULL)
        result = check_scope(root, rules->scope, ret_reason);
    json_decref(root);
    return result;
}

int jwt_verify(const struct jwks *keys,
               const struct jwt_rules *rules,
               struct bytes token,
               struct jwt_claims *ret_claims,
               const char **ret_reason)
{
    struct buf payload = BUF_INIT;
    char *typ = NULL;
    int result = jws_verify(keys, token, &payload, &typ, ret_reason);
    if (result == 0) {
        struct jwt_claims claims = {0};
        *ret_reason = check_typ(typ, rules->strict_typ);
        result = *ret_reason != NULL
                     ? JWT_INVALID
                     : verify_payload(rules, buf_bytes(&payload), &claims, ret_reason);
        if (result == 0)
            *ret_claims = claims;
        else
            jwt_claims_deinit(&claims);
        free(typ);
    } else {
        result = result == JWS_NO_KEY ? JWT_NO_KEY : JWT_INVALID;
    }
    buf_deinit(&payload);
    return result;
}

void jwt_claims_deinit(struct jwt_claims *claims)
{
    free(claims->subject);
    jwt_names_deinit(&claims->roles);
    *claims = (struct jwt_claims){0};
}
