#include "tests/fuzz/fuzz.h"

#include <string.h>

#define MARK       "\xfe\xfd"
#define MARK_BYTES 2u
#define LIMIT_MAX  (1024u * 1024u)

struct bytes fuzz_stretch(struct bytes text, size_t limit)
{
    static char room[LIMIT_MAX + 1];
    const char *begin = text.data, *end = begin + text.size;
    const char *first = text.size > 0 ? memmem(begin, text.size, MARK, MARK_BYTES) : NULL;
    if (first == NULL || text.size > limit)
        return text;
    const char *part = first + MARK_BYTES;
    const char *second = memmem(part, (size_t)(end - part), MARK, MARK_BYTES);
    if (second == NULL || second == part)
        return text;
    fuzz_require(limit <= LIMIT_MAX, "a limit of %zu bytes", limit);
    size_t n_head = (size_t)(first - begin), n_part = (size_t)(second - part);
    size_t n_tail = (size_t)(end - second) - MARK_BYTES, size = limit + (n_part % 2 == 0);
    char *out = room + sizeof room - size; /* At the end, so that sanitizers detect overruns. */
    memcpy(out, begin, n_head);
    for (size_t i = 0; i < size - n_head - n_tail; i++)
        out[n_head + i] = part[i % n_part];
    memcpy(out + size - n_tail, second + MARK_BYTES, n_tail);
    return bytes_of(out, size);
}
