/* The password file for HTTP Basic authentication, used by clients that cannot obtain access
 * tokens.
 *
 *     # both passwords are valid during a rotation
 *     fleet:3b0a8f52c1d94e6f8b7a
 *     fleet:9c4d1e7702ab5f3e6d18
 *     ann:$2y$05$...
 *
 * Each line is NAME:PASSWORD or NAME:HASH (password_hash.h) in visible ASCII. The name is the
 * policy subject, and may have several lines. Short plaintext passwords are rejected, because
 * nothing throttles guessing from many addresses.
 *
 * Only hashes and digests are kept in memory, and they are compared in constant time. Only
 * passwords_load() does I/O. */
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

/* Read and parse a password file. Blocks. Rejects a world-readable file.
 * @may_be_empty: accept a file that has no users. */
int passwords_load(const char *path,
                   bool may_be_empty,
                   struct passwords **ret_passwords,
                   char **ret_message);

size_t passwords_count(const struct passwords *passwords);

void passwords_free(struct passwords *passwords); /* Accepts NULL. */

/* Append a line "    NAME (FORMAT)" for each entry. The text contains no password or hash. */
void passwords_describe(const struct passwords *passwords, struct buf *out);

/* Return true if `password` is a plaintext password of `name`, or has already been verified against
 * one of its hashes. Fast. */
bool passwords_match(const struct passwords *passwords, struct bytes name, struct bytes password);

/* Return the file's copy of `name`, or empty if no line has that name. */
struct bytes passwords_find_name(const struct passwords *passwords, struct bytes name);

/* Return true if `name` has a hashed password.  The time reveals that, so call it only for a client
 * that has proved its identity in another way. */
bool passwords_has_hash(const struct passwords *passwords, struct bytes name);

/* Return true if `password` may be valid although passwords_match() rejects it, because the file
 * has hashes. The result does not depend on the name, so it does not reveal which names exist. */
bool passwords_may_verify(const struct passwords *passwords, struct bytes password);

/* A login to verify against hashes. It holds copies, so it may outlive a reload of the file. */
struct password_attempt;

/* Prepare a verification. passwords_may_verify() must be true. The caller frees the result. */
struct password_attempt *
password_attempt_new(const struct passwords *passwords, struct bytes name, struct bytes password);
void password_attempt_free(struct password_attempt *attempt); /* Accepts NULL. */

/* Compute the hashes. Slow by design, so call it in a worker thread. */
void password_attempt_verify(struct password_attempt *attempt);

/* Return the user name or the password, which the attempt owns. */
struct bytes password_attempt_name(const struct password_attempt *attempt);
struct bytes password_attempt_password(const struct password_attempt *attempt);

/* Return true if both attempts have the same name, password and hashes. May run concurrently with
 * password_attempt_verify(). */
bool password_attempt_equal(const struct password_attempt *a, const struct password_attempt *b);

/* Cache the password of a successful attempt for passwords_match().
 * Return: false if the attempt failed, or its line is no longer in the file. */
bool passwords_remember(struct passwords *passwords, const struct password_attempt *attempt);

/* Copy the cached passwords of all unchanged lines from the previous version of the file. */
void passwords_inherit(struct passwords *passwords, const struct passwords *previous);

/* Decode the name and password of an "Authorization: Basic" header (RFC 7617).
 * @ret_text: holds both strings. Always pass it to passwords_forget().
 * Return: false if the header is not valid Basic authentication. */
bool passwords_parse_basic(const char *authorization,
                           struct buf *ret_text,
                           struct bytes *ret_name,
                           struct bytes *ret_password);
void passwords_forget(struct buf *text);

#endif
