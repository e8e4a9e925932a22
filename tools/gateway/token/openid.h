/* Finds an issuer's key URL through OpenID Connect Discovery 1.0 or RFC 8414 metadata. Pure. */
#ifndef HOLDFAST_TOOLS_GATEWAY_TOKEN_OPENID_H
#define HOLDFAST_TOOLS_GATEWAY_TOKEN_OPENID_H

#include "raftstore/base/bytes.h"

/* Return the discovery URL of an issuer, which the caller frees; NULL if the issuer is not a URL.
 */
char *openid_configuration_url(const char *issuer);

/* Extract "jwks_uri" from a discovery document.
 * @issuer: must match the document exactly, so that one issuer cannot supply keys for another.
 * Return: 0; -ENOENT if this is not a discovery document; -EINVAL if it is invalid. The caller
 * frees *ret_url or *ret_message. */
int openid_keys_url(struct bytes document, const char *issuer, char **ret_url, char **ret_message);

#endif
