/* A private certificate authority in a directory, for trial clusters and small ones.
 *
 * DIR/ca.crt and DIR/ca.key (keep it away from the nodes); each certificate with its key and a copy
 * of ca.crt in a directory of its own, ready to be given to --tls.  Keys are EC P-256 and readable
 * by their owner only.  Nothing that is there is ever overwritten. */
#ifndef HOLDFAST_TLS_AUTHORITY_H
#define HOLDFAST_TLS_AUTHORITY_H

#include "raftstore/base/buf.h"
#include "raftstore/tls/identity.h"

/* Make the authority unless it is there.
 *
 * Return: 1 it was made; 0 it was there; negative errno, and *ret_message (the caller's). */
int authority_create(const char *dir, unsigned days, char **ret_message);

/* Issue a certificate into `out`, a directory that is made.
 *
 * @names: DNS names and IP addresses that it is for as well (for HTTPS clients); NULL-terminated;
 *         may be NULL.
 * Return: 0; -EEXIST there is one already; other negative errno; *ret_message says more. */
int authority_issue(const char *dir,
                    const struct identity *identity,
                    const char *const *names,
                    unsigned days,
                    const char *out,
                    char **ret_message);

/* ---- For machines that keep their keys to themselves -------------------------------------------
 *
 * They send a request (PKCS#10, PEM).  Of it the public key counts, and nothing else that it says. */

/* Make a request for the key in a file, which is made if it is missing.  Blocks.
 *
 * @key_path: with a directory, which is there.
 * Return: 0; negative errno, and *ret_message (the caller's). */
int authority_request(const char *key_path, struct buf *ret_request, char **ret_message);

/* Issue a certificate for who sends the request, and keep it as DIR/KIND-NAME/tls.crt: with the same key one
 * gets the same certificate again.
 *
 * @ret_crt: PEM, appended.
 * Return: 0; -EEXIST: that name belongs to another key; other negative errno; *ret_message says more. */
int authority_sign(const char *dir,
                   const struct identity *identity,
                   struct bytes request,
                   unsigned days,
                   struct buf *ret_crt,
                   char **ret_message);

/* Append the certificate of the authority (PEM).  Return: 0; negative errno, and *ret_message. */
int authority_read(const char *dir, struct buf *ret_crt, char **ret_message);

/* For whom did authority_sign() issue a certificate of that kind for this key?  Return: 0; -ENOENT: nobody. */
int authority_find(const char *dir,
                   enum identity_kind kind,
                   struct bytes request,
                   struct identity *ret);

#endif
