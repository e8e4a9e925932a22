/* A growable byte buffer, and allocation functions that abort when out of memory.
 *
 * Aborting is safe, because Raft and lease expiry recover from a crash. A buffer is not
 * thread-safe. */
#ifndef HOLDFAST_BASE_BUF_H
#define HOLDFAST_BASE_BUF_H

#include "raftstore/base/bytes.h"

#include <stdarg.h>
#include <stdint.h>

struct buf {
    uint8_t *data;     /* Owned; NULL until the first allocation. */
    size_t size;       /* Bytes in use. */
    size_t size_alloc; /* Bytes allocated. */
};

#define BUF_INIT (struct buf){0}

/* Return a view of the buffer's contents, valid until the buffer changes. */
static inline struct bytes buf_bytes(const struct buf *b)
{
    return (struct bytes){b->data, b->size};
}

/* Free what the buffer owns and make it empty; safe on BUF_INIT. */
void buf_deinit(struct buf *b);

/* Reserve `size` more bytes and return a pointer to them. buf.size does not change. */
uint8_t *buf_reserve(struct buf *b, size_t size);

/* Append bytes. */
void buf_add(struct buf *b, const void *data, size_t size);

/* Replace the contents with a copy of `content`, which must not point into the buffer. */
void buf_set(struct buf *b, struct bytes content);

/* Append formatted text, without its NUL. */
[[gnu::format(printf, 2, 3)]] void buf_printf(struct buf *b, const char *format, ...);
[[gnu::format(printf, 2, 0)]] void buf_vprintf(struct buf *b, const char *format, va_list args);

/* Drop the first `size` bytes (at most buf.size), moving the rest down. */
void buf_consume(struct buf *b, size_t size);

/* Variants of malloc(), calloc(), realloc() and strdup() that abort when out of memory. */
void *xmalloc(size_t size);
void *xcalloc(size_t count, size_t size);
void *xrealloc(void *old, size_t size);
char *xstrdup(const char *s);
void *xmemdup(const void *data, size_t size);

/* Make room for one more element in an array that has `n`.  `n_alloc` is its capacity, which may be
 * left at 0 if the array was allocated otherwise.  Evaluates its arguments more than once. */
#define ARRAY_RESERVE(array, n, n_alloc)                                                           \
    do {                                                                                           \
        if ((n) >= (n_alloc) || (array) == NULL) {                                                 \
            (n_alloc) = (n) + (n) / 2 + 8;                                                         \
            (array) = xrealloc((array), (n_alloc) * sizeof *(array));                              \
        }                                                                                          \
    } while (0)

/* Return an allocated, formatted string. Aborts when out of memory. */
[[gnu::format(printf, 1, 2)]] char *xasprintf(const char *format, ...);
[[gnu::format(printf, 1, 0)]] char *xvasprintf(const char *format, va_list args);

#endif
