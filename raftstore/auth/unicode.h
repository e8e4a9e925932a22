/* Unicode normalization (NFC) of names, using libunistring.
 *
 * An "é" can be one code point or an 'e' plus an accent, depending on the keyboard or operating
 * system. NFC maps such canonically equivalent forms to the same bytes. Pure. */
#ifndef HOLDFAST_AUTH_UNICODE_H
#define HOLDFAST_AUTH_UNICODE_H

#include "raftstore/base/buf.h"
#include "raftstore/base/bytes.h"

#include <stdint.h>

/* Return true if a name is ASCII and so needs no normalization. Reads 8 bytes at a time, because
 * every access check calls it. */
static inline bool unicode_is_ascii(struct bytes name)
{
    const uint8_t *p = name.data;
    uint64_t any = 0, word;
    if (name.size < sizeof word) {
        for (size_t i = 0; i < name.size; i++)
            any |= p[i];
        return any < 0x80;
    }
    for (size_t i = 0; i + sizeof word < name.size; i += sizeof word) {
        memcpy(&word, p + i, sizeof word);
        any |= word;
    }
    memcpy(&word, p + name.size - sizeof word, sizeof word); /* May overlap the previous word. */
    return ((any | word) & UINT64_C(0x8080808080808080)) == 0;
}

/* Append `name` in NFC. Invalid bytes are copied unchanged. Slashes are preserved, so a path is
 * normalized component by component. */
void unicode_compose(struct bytes name, struct buf *out);

#endif
