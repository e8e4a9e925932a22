#include "raftstore/auth/unicode.h"

#include "raftstore/base/utf8.h"

#include <stdlib.h>
#include <uninorm.h>

static void compose_valid(struct bytes name, struct buf *out)
{
    size_t size = 0;
    uint8_t *composed = u8_normalize(UNINORM_NFC, name.data, name.size, NULL, &size);
    if (composed == NULL)
        abort(); /* Out of memory. */
    buf_add(out, composed, size);
    free(composed);
}

void unicode_compose(struct bytes name, struct buf *out)
{
    while (name.size > 0) {
        const uint8_t *p = name.data;
        size_t valid = utf8_valid_size(name);
        if (valid > 0)
            compose_valid(bytes_of(p, valid), out);
        size_t done = valid < name.size ? valid + 1 : valid;
        buf_add(out, p + valid, done - valid);
        name = bytes_of(p + done, name.size - done);
    }
}
