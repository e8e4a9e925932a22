#include "raftstore/base/fields.h"

#include "raftstore/base/digits.h"
#include "raftstore/base/utf8.h"

/* Return true if a byte may appear in an unquoted value. */
static bool is_plain(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           (c != '\0' && strchr("_-./:@+,%[]~*", c) != NULL);
}

static void add_key(struct buf *out, const char *key)
{
    if (out->size > 0 && out->data[out->size - 1] != '\n')
        buf_add(out, " ", 1);
    buf_add(out, key, strlen(key));
    buf_add(out, "=", 1);
}

static void add_quoted(struct buf *out, const uint8_t *in, size_t size)
{
    buf_add(out, "\"", 1);
    for (size_t i = 0; i < size;) {
        if (in[i] == '"' || in[i] == '\\')
            buf_printf(out, "\\%c", in[i++]);
        else
            i += utf8_add(out, in + i, size - i);
    }
    buf_add(out, "\"", 1);
}

void field_bytes(struct buf *out, const char *key, struct bytes value)
{
    const uint8_t *in = value.data;
    bool plain = value.size > 0;
    add_key(out, key);
    for (size_t i = 0; i < value.size && plain; i++)
        plain = is_plain(in[i]);
    if (plain)
        buf_add(out, in, value.size);
    else
        add_quoted(out, in, value.size);
}

void field_text(struct buf *out, const char *key, const char *value)
{
    field_bytes(out, key, bytes_str(value));
}

void field_u64(struct buf *out, const char *key, uint64_t value)
{
    add_key(out, key);
    digits_add(out, value);
}

void field_bool(struct buf *out, const char *key, bool value)
{
    field_text(out, key, value ? "yes" : "no");
}

void field_time(struct buf *out, const char *key, uint64_t wall_ms)
{
    add_key(out, key);
    digits_add_instant(out, wall_ms);
}

void field_end(struct buf *out)
{
    buf_add(out, "\n", 1);
}
