/* Recognizes and verifies password hashes. bcrypt and SHA-crypt are supported, through libcrypt. */
#ifndef HOLDFAST_AUTH_PASSWORD_HASH_H
#define HOLDFAST_AUTH_PASSWORD_HASH_H

/* Cost limits. Each keeps one verification at about a second. */
#define PASSWORD_HASH_COST_MAX   14u      /* bcrypt */
#define PASSWORD_HASH_ROUNDS_MAX 1000000u /* SHA-crypt */

/* Classify the password field of a line. Computes no hash.
 * @ret_format: the static name of a supported format; NULL if the field is not a hash.
 * Return: NULL; for an unsupported, invalid or too expensive hash, an error message that does not
 * quote the field. The caller frees the message. */
char *password_hash_classify(const char *field, const char **ret_format);

/* Return true if `password` produces `hash`, which password_hash_classify() must have accepted.
 * Slow by design, so never call it on an event loop. Thread-safe. */
bool password_hash_verify(const char *hash, const char *password);

#endif
