/* Certificates, keys and lists of revoked certificates in files, as people have them from their authorities.
 *
 * PEM is read, however the file was saved (raftstore/base/text_file.h).  Whoever gives another file, or
 * another format, is told what it is and what to do with it. */
#ifndef HOLDFAST_TLS_PEM_H
#define HOLDFAST_TLS_PEM_H

#include "raftstore/base/buf.h"

#include <gnutls/x509.h>

#define PEM_BYTES_MAX (1024u * 1024u) /* Of a file: some thousand authorities. */

enum pem_kind { PEM_CERTIFICATE, PEM_KEY, PEM_CRL };

/* Read a file that holds at least one such thing, going by its text.  Blocks.
 *
 * @ret_text: what is in it is appended.  Whoever reads a key wipes it.
 * Return: 0; negative errno, and *ret_message (the caller's) begins with the path. */
int pem_read(const char *path, enum pem_kind kind, struct buf *ret_text, char **ret_message);

/* Certificates of authorities that another library is going to read: is the file good for it?
 * Return: as pem_read(). */
int pem_check_authorities(const char *path, char **ret_message);

/* Log it if not: that library only says that it trusts nobody.  NULL is accepted. */
void pem_warn_of_authorities(const char *path);

/* A certificate, those of the authorities between it and a root, and its key. */
struct pem_pair {
    gnutls_x509_crt_t *chain; /* Our own first, then each one's issuer; owned. */
    unsigned n_chain;
    gnutls_x509_privkey_t key; /* Owned. */
};

/* Load a pair.  The certificates may stand in any order.  Times are not looked at.
 *
 * Return: as pem_read(); then there is nothing to free. */
int pem_pair_load(const char *crt_path,
                  const char *key_path,
                  struct pem_pair *ret,
                  char **ret_message);
void pem_pair_deinit(struct pem_pair *pair);

#endif
