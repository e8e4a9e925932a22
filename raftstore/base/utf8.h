/* What is UTF-8, and which bytes may be shown to people as they are. */
#ifndef HOLDFAST_BASE_UTF8_H
#define HOLDFAST_BASE_UTF8_H

#include "raftstore/base/buf.h"

#include <stddef.h>
#include <stdint.h>

/* Length of the UTF-8 character that begins at `p`.
 *
 * @left: bytes there, at least 1.
 * Return: 0 when it is none: too long, cut off, a surrogate. */
size_t utf8_size(const uint8_t *p, size_t left);

/* The same for what may be shown: 0 also for a control character, C1 and DEL included, as terminals
 * obey them, and for what turns the direction of the text beside it, which makes a name look like
 * another one (Unicode Technical Report 36). */
size_t utf8_char(const uint8_t *p, size_t left);

/* Append the character that begins at `p`; its first byte as \xNN when utf8_char() knows none.
 *
 * @left: bytes there, at least 1.
 * Return: how many of them were taken. */
size_t utf8_add(struct buf *out, const uint8_t *p, size_t left);

/* Append `value`, writing backslashes and all bytes that utf8_char() rejects as \xNN. */
void utf8_escape(struct buf *out, struct bytes value);

#define UTF8_ESCAPED_BYTES_MAX 4u

/* Write the character at `*io_at` of `value` to `out` and advance `*io_at`.  A byte that utf8_char()
 * rejects or that occurs in `special` is written as \xNN.  No NUL is added.
 *
 * Return: the number of bytes written. */
size_t utf8_escape_next(struct bytes value,
                        size_t *io_at,
                        const char *special,
                        char out[UTF8_ESCAPED_BYTES_MAX]);

#endif
