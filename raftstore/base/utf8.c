#include "raftstore/base/utf8.h"

#include <unistr.h>

size_t utf8_size(const uint8_t *p, size_t left)
{
    ucs4_t c;
    int n = p[0] < 0x80 ? 1 : u8_mbtoucr(&c, p, left);
    return n > 0 ? (size_t)n : 0;
}

size_t utf8_valid_size(struct bytes text)
{
    const uint8_t *p = text.data;
    const uint8_t *bad = text.size > 0 ? u8_check(p, text.size) : NULL;
    return bad != NULL ? (size_t)(bad - p) : text.size;
}

/* Match the bidirectional controls U+061C, U+200E, U+200F, U+202A to U+202E and U+2066 to U+2069.
 */
static bool is_bidi_control(const uint8_t *p, size_t n)
{
    if (n == 2)
        return p[0] == 0xd8 && p[1] == 0x9c;
    if (n != 3 || p[0] != 0xe2)
        return false;
    return p[1] == 0x80 ? p[2] == 0x8e || p[2] == 0x8f || (p[2] >= 0xaa && p[2] <= 0xae)
                        : p[1] == 0x81 && p[2] >= 0xa6 && p[2] <= 0xa9;
}

size_t utf8_char(const uint8_t *p, size_t left)
{
    size_t n = utf8_size(p, left);
    bool control = p[0] < 0x20 || p[0] == 0x7f || (n == 2 && p[0] == 0xc2 && p[1] < 0xa0); /* C1 */
    return control || is_bidi_control(p, n) ? 0 : n;
}

size_t utf8_escape_next(struct bytes value,
                        size_t *io_at,
                        const char *special,
                        char out[UTF8_ESCAPED_BYTES_MAX])
{
    static const char digits[] = "0123456789abcdef";
    const uint8_t *p = (const uint8_t *)value.data + *io_at;
    size_t n = utf8_char(p, value.size - *io_at);
    if (n > 0 && strchr(special, p[0]) == NULL) {
        memcpy(out, p, n);
        *io_at += n;
        return n;
    }
    out[0] = '\\';
    out[1] = 'x';
    out[2] = digits[p[0] >> 4];
    out[3] = digits[p[0] & 0xf];
    *io_at += 1;
    return UTF8_ESCAPED_BYTES_MAX;
}

size_t utf8_add(struct buf *out, const uint8_t *p, size_t left)
{
    char text[UTF8_ESCAPED_BYTES_MAX];
    size_t n_taken = 0;
    buf_add(out, text, utf8_escape_next(bytes_of(p, left), &n_taken, "", text));
    return n_taken;
}

void utf8_escape(struct buf *out, struct bytes value)
{
    char text[UTF8_ESCAPED_BYTES_MAX];
    const uint8_t *p = value.data;
    size_t at = 0;
    while (at < value.size && p[at] >= ' ' && p[at] <= '~' && p[at] != '\\')
        at++; /* Most values are plain ASCII, which is copied in one piece. */
    buf_add(out, p, at);
    while (at < value.size)
        buf_add(out, text, utf8_escape_next(value, &at, "\\", text));
}
