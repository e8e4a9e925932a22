/* Names and passwords, for programs that can't get access tokens.
 *
 *     # the fleet's machines; the old password until all have the new one
 *     fleet:3b0a8f52c1d94e6f8b7a
 *     fleet:9c4d1e7702ab5f3e6d18
 *
 * A line of the file is NAME:PASSWORD, in visible ASCII.  The name is the subject that a policy speaks
 * of.  A name may have several passwords, so that a new one can be brought to many machines one after
 * the other.  Short passwords are refused: nothing slows down who guesses from many addresses.
 *
 * In memory only their digests are kept, and they are compared in constant time.  Only
 * passwords_load() does I/O. */
#ifndef HOLDFAST_AUTH_PASSWORDS_H
#define HOLDFAST_AUTH_PASSWORDS_H

#include "raftstore/base/buf.h"

#define PASSWORD_BYTES_MIN  16u
#define PASSWORD_BYTES_MAX  256u
#define PASSWORDS_BYTES_MAX 4194304u /* Of the file. */

struct passwords;

/* Read the text of such a file; it is changed (text_file.h).
 *
 * Return: 0, *ret_passwords is the caller's; -EINVAL: *ret_message (owned by the caller) says what is
 * wrong with it and in which line, without the line. */
int passwords_parse(struct buf *text, struct passwords **ret_passwords, char **ret_message);

/* The same with a file.  Blocks.  One that every user of the machine may read is refused. */
int passwords_load(const char *path, struct passwords **ret_passwords, char **ret_message);

void passwords_free(struct passwords *passwords); /* NULL is fine. */

/* Is this a password of that name? */
bool passwords_match(const struct passwords *passwords, struct bytes name, struct bytes password);

/* The name and the password of the header Authorization, "Basic ..." (RFC 7617).
 *
 * @ret_text: has both on success; to be given to passwords_forget() in any case.
 * Return: false: it is something else. */
bool passwords_sent(const char *authorization,
                    struct buf *ret_text,
                    struct bytes *ret_name,
                    struct bytes *ret_password);
void passwords_forget(struct buf *text);

#endif
