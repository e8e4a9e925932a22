/* Validates UTF-8 and escapes bytes that are unsafe to display. */
#ifndef HOLDFAST_BASE_UTF8_H
#define HOLDFAST_BASE_UTF8_H

#include "raftstore/base/buf.h"

#include <stddef.h>
#include <stdint.h>

/* Return the length of the UTF-8 character at `p`; 0 if it is invalid, overlong, truncated or a
 * surrogate.
 * @left: bytes available, at least 1. */
size_t utf8_size(const uint8_t *p, size_t left);

/* Return the length of the longest valid UTF-8 prefix. */
size_t utf8_valid_size(struct bytes text);

/* Like utf8_size(), but also returns 0 for characters that are unsafe to display: C0, C1 and DEL,
 * which terminals interpret, and bidirectional controls, which can disguise a name (Unicode TR 36).
 */
size_t utf8_char(const uint8_t *p, size_t left);

/* Append the character at `p`, or its first byte as \xNN if utf8_char() rejects it.
 * @left: bytes available, at least 1.
 * Return: the number of bytes consumed. */
size_t utf8_add(struct buf *out, const uint8_t *p, size_t left);

/* Append `value`, writing backslashes and all bytes that utf8_char() rejects as \xNN. */
void utf8_escape(struct buf *out, struct bytes value);

#define UTF8_ESCAPED_BYTES_MAX 4u

/* Write the character at `*io_at` of `value` to `out` and advance `*io_at`.  A byte that
 * utf8_char() rejects or that occurs in `special` is written as \xNN.  No NUL is added.
 *
 * Return: the number of bytes written. */
size_t utf8_escape_next(struct bytes value,
                        size_t *io_at,
                        const char *special,
                        char out[UTF8_ESCAPED_BYTES_MAX]);

#endif
