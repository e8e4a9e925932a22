/* What an authorization server says about itself (OpenID Connect Discovery 1.0; RFC 8414 has the same
 * members): where its keys are.  Pure. */
#ifndef HOLDFAST_AUTH_OPENID_H
#define HOLDFAST_AUTH_OPENID_H

#include "raftstore/base/bytes.h"

/* The URL of an issuer's configuration.
 *
 * Return: to be freed; NULL: the issuer is no URL. */
char *openid_configuration_url(const char *issuer);

/* Find the URL of the keys.
 *
 * @issuer: the document must be about it, letter for letter: whoever can make one server describe
 *          itself as another would bring his own keys.
 * Return: 0, *ret_url is to be freed; -ENOENT: the document is no such configuration; -EINVAL: it
 *         is a wrong one: *ret_message, to be freed, says why. */
int openid_keys_url(struct bytes document, const char *issuer, char **ret_url, char **ret_message);

#endif
