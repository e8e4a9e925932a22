/* Redacts secrets from URLs for logs, messages, metrics and spans. */
#ifndef HOLDFAST_BASE_URL_H
#define HOLDFAST_BASE_URL_H

/* Return an allocated copy of a URL with the credentials, query and fragment replaced by "***". For
 * example, "me:s3cret@keys.example/jwks?key=x" becomes "***@keys.example/jwks?***".
 *
 * Passwords often contain an unescaped '@', '/' or '?', so anything that might be part of one is
 * redacted, even the host. Paths that start with '/' or '.' are unchanged, as is text without '@',
 * '?' and '#'. */
char *url_without_secrets(const char *url);

#endif
