/* The password file for HTTP Basic authentication, used by clients that cannot obtain access
 * tokens.
 *
 *     # both passwords are valid during a rotation
 *     fleet:3b0a8f52c1d94e6f8b7a
 *     fleet:9c4d1e7702ab5f3e6d18
 *
 * Each line is NAME:PASSWORD in visible ASCII. The name is the policy subject, and may have several
 * passwords. Short passwords are rejected, because nothing throttles guessing from many addresses.
 *
 * Only digests are kept in memory, and they are compared in constant time. Only passwords_load()
 * does I/O. */
#ifndef HOLDFAST_AUTH_PASSWORDS_H
#define HOLDFAST_AUTH_PASSWORDS_H

#include "raftstore/base/buf.h"

#define PASSWORD_BYTES_MIN  16u
#define PASSWORD_BYTES_MAX  256u
#define PASSWORDS_BYTES_MAX 4194304u /* Maximum file size. */

struct passwords;

/* Parse a password file, modifying `text`. On success the result takes over the buffer.
 * Return: 0; -EINVAL with a message that gives the line number but not its content. The caller owns
 * *ret_passwords or *ret_message. */
int passwords_parse(struct buf *text, struct passwords **ret_passwords, char **ret_message);

/* Read and parse a password file. Blocks. Rejects a world-readable file. */
int passwords_load(const char *path, struct passwords **ret_passwords, char **ret_message);

void passwords_free(struct passwords *passwords); /* Accepts NULL. */

/* Return true if `password` is valid for `name`. */
bool passwords_match(const struct passwords *passwords, struct bytes name, struct bytes password);

/* Decode the name and password of an "Authorization: Basic" header (RFC 7617).
 * @ret_text: holds both strings. Always pass it to passwords_forget().
 * Return: false if the header is not valid Basic authentication. */
bool passwords_parse_basic(const char *authorization,
                           struct buf *ret_text,
                           struct bytes *ret_name,
                           struct bytes *ret_password);
void passwords_forget(struct buf *text);

#endif
