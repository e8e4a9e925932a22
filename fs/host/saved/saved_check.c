/* Debug check that detects saved objects that were modified without a call to saved_changed(). */
#include "fs/host/saved/saved.h"

#include "raftstore/base/log.h"

#include <stdlib.h>

/* Consume a protobuf varint from the front of `b`. */
static uint64_t take_varint(struct bytes *b)
{
    const uint8_t *p = b->data;
    uint64_t value = 0;
    size_t i = 0;
    do
        value |= (uint64_t)(p[i] & 0x7fu) << 7 * i;
    while ((p[i++] & 0x80u) != 0 && i < b->size);
    *b = bytes_of(p + i, b->size - i);
    return value;
}

/* Consume a protobuf field from the front of `b`.  Return: its field number. */
static uint32_t take_field(struct bytes *b, struct bytes *ret_value)
{
    enum { VARINT, FIXED64, SIZED, FIXED32 = 5 };
    uint64_t key = take_varint(b);
    size_t size = (key & 7) == FIXED64   ? 8
                  : (key & 7) == FIXED32 ? 4
                  : (key & 7) == SIZED   ? (size_t)take_varint(b)
                                         : 0;
    const uint8_t *value = b->data;
    if ((key & 7) == VARINT)
        (void)take_varint(b);
    else
        *b = bytes_of(value + size, b->size - size);
    *ret_value = bytes_of(value, (size_t)((const uint8_t *)b->data - value));
    return (uint32_t)(key >> 3);
}

/* Return the number of the first field in which two encoded messages differ. */
static uint32_t difference(struct bytes a, struct bytes b)
{
    struct bytes x, y;
    while (a.size > 0 && b.size > 0) {
        uint32_t of_a = take_field(&a, &x), of_b = take_field(&b, &y);
        if (of_a != of_b || !bytes_equal(x, y))
            return of_a < of_b ? of_a : of_b;
    }
    return take_field(a.size > 0 ? &a : &b, &x);
}

void saved_check(struct saved_state *all)
{
    for (unsigned i = 0; i < SAVED_CHECKS && !TAILQ_EMPTY(&all->all); i++) {
        struct saved *s = TAILQ_FIRST(&all->all);
        TAILQ_REMOVE(&all->all, s, in_all);
        TAILQ_INSERT_TAIL(&all->all, s, in_all);
        all->packed.size = 0;
        s->type->pack(s, &all->packed);
        struct bytes now = buf_bytes(&all->packed);
        struct bytes saved = records_at(all->records, s->place).content;
        if (bytes_equal(now, saved))
            continue;
        LOG_ERROR("an object was changed without saved_changed(): see fs/host/saved/saved.proto",
                  "kind=%u field=%u", s->type->kind, difference(now, saved));
        abort();
    }
}
