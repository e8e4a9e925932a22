/* Extracts the scopes and roles from the claims of a JWT.
 *
 * Providers encode them as a string, an array of strings, or the keys of an object. A malformed or
 * externally stored list is an error, never an empty list, because a deny rule may depend on it.
 * Pure. */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_JWT_NAMES_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_JWT_NAMES_H

#include <jansson.h>
#include <stddef.h>

struct jwt_names {
    char **names; /* One allocation that includes the strings; NULL = none. */
    size_t n;
    size_t n_bytes; /* Size of the `names` allocation, including the strings. */
};

void jwt_names_deinit(struct jwt_names *names); /* Safe on a zeroed struct. */

/* Read a token's roles into *ret, which the caller frees.
 * @path: see jwt_rules.roles_claim.
 * Return: NULL, or a static error message. */
const char *jwt_read_roles(const json_t *claims, const char *path, struct jwt_names *ret);

/* Set *ret_has if the token has `scope` in "scope" or "scp". If both claims are absent, "roles" is
 * used, where Entra ID puts application permissions.
 * Return: NULL, or a static error message. */
const char *jwt_read_scope(const json_t *claims, const char *scope, bool *ret_has);

#endif
