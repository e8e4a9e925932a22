/* Validates certificate files for the --check option (raftstore/options/option_check.h), reporting
 * every problem per file. Each `name` argument is the name of the option being checked. */
#ifndef HOLDFAST_TLS_TLS_CHECK_H
#define HOLDFAST_TLS_TLS_CHECK_H

#include "raftstore/tls/tls.h"

/* Check a directory with ca.crt, tls.crt, tls.key and an optional ca.crl.
 * Return: the loaded context, or NULL if it cannot be loaded. */
struct tls_context *tls_check_directory(const char *name, const char *directory);

/* Check a certificate chain and its private key. */
void tls_check_pair(const char *name, const char *crt_path, const char *key_path);

/* Check a CA bundle. Does nothing if `path` is NULL. */
void tls_check_ca_bundle(const char *name, const char *path);

#endif
