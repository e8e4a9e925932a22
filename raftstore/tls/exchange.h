/* One question and one answer over TLS 1.3, for a machine that has no certificate yet.
 *
 * The server shows a node's certificate with that of its authority.  The client knows that authority by a
 * fingerprint, and trusts no other; the server knows nothing of its client, so the question must say who may
 * ask.  Times of certificates are not looked at: the clock of a new machine may be wrong, which is better told
 * in words.
 *
 * Each side ends its text by closing its half of the session, so a text that was cut off is none.  All of it
 * blocks, up to a deadline.  The protocol name (ALPN) keeps these sessions apart from the cluster's own. */
#ifndef HOLDFAST_TLS_EXCHANGE_H
#define HOLDFAST_TLS_EXCHANGE_H

#include "raftstore/base/buf.h"

#define FINGERPRINT_BYTES  16u /* Of a SHA-256; nobody makes another authority with the same ones. */
#define QUESTION_BYTES_MAX 65536u
#define ANSWER_BYTES_MAX   (4u * 1024u * 1024u)

/* The fingerprint of the authority in a file; of its first certificate.
 *
 * Return: 0; negative errno, and *ret_message (the caller's). */
int exchange_fingerprint(const char *path,
                         uint8_t ret_fingerprint[FINGERPRINT_BYTES],
                         char **ret_message);

/* SHA-256. */
void exchange_digest(struct bytes data, uint8_t ret_digest[32]);

/* Ask.
 *
 * @fd: a connected socket; it stays the caller's.
 * @ret_answer: appended.  @ret_authority: the authority's certificate (PEM), appended.
 * Return: 0; -EACCES: the server has another authority; -ETIMEDOUT; -EPROTO; and *ret_message. */
int exchange_ask(int fd,
                 const uint8_t fingerprint[FINGERPRINT_BYTES],
                 struct bytes question,
                 unsigned timeout_ms,
                 struct buf *ret_answer,
                 struct buf *ret_authority,
                 char **ret_message);

struct exchange; /* A client that was accepted. */

/* Read a question.
 *
 * @node_dir: the node's certificate and key: tls.crt, tls.key.  @authority: the path of its authority's ca.crt.
 * @ret: to be ended by exchange_answer(); only on success.
 * Return: as exchange_ask(). */
int exchange_accept(int fd,
                    const char *node_dir,
                    const char *authority,
                    unsigned timeout_ms,
                    struct exchange **ret,
                    struct buf *ret_question,
                    char **ret_message);

/* Answer it, and be done with it.  Return: 0; negative errno: the client may not have got it. */
int exchange_answer(struct exchange *x, struct bytes answer, unsigned timeout_ms);

#endif
