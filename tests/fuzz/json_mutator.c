/* A libFuzzer mutator for JSON text.  Most changes of random bytes only produce a syntax error, so
 * three of four mutations change a single value and keep the text valid. */
#include "raftstore/base/buf.h"
#include "raftstore/base/random.h"
#include "raftstore/base/utf8.h"

#include <string.h>

#define STRING_BYTES_MAX 400u

size_t LLVMFuzzerMutate(uint8_t *data, size_t size, size_t size_max);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t size_max, unsigned seed);

/* Return the offset of a random member's value, or 0 if there is none. */
static size_t choose_value(const uint8_t *data, size_t size, struct random *random)
{
    size_t chosen = 0, n = 0;
    for (size_t i = 2; i < size; i++)
        if (memcmp(&data[i - 2], "\":", 2) == 0 && random_below(random, ++n) == 0)
            chosen = i;
    return chosen;
}

static void add_mutated_string(struct buf *out, const uint8_t *old, size_t size)
{
    uint8_t text[STRING_BYTES_MAX];
    size = size < sizeof text ? size : sizeof text;
    memcpy(text, old, size);
    size = LLVMFuzzerMutate(text, size, sizeof text);
    buf_add(out, "\"", 1);
    for (size_t i = 0; i < size; i++) {
        if (utf8_char(&text[i], 1) == 1 && text[i] != '"' && text[i] != '\\')
            buf_add(out, &text[i], 1);
        else if (text[i] != 0)
            buf_printf(out, "\\u%04x", text[i]);
    }
    buf_add(out, "\"", 1);
}

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t size_max, unsigned seed)
{
    static const char *const values[] = {"null",
                                         "true",
                                         "[]",
                                         "{}",
                                         "\"\"",
                                         "0",
                                         "2",
                                         "-1",
                                         "1.5",
                                         "9223372036854775807",
                                         "-9223372036854775808",
                                         "\"$0\"",
                                         "\"$1\"",
                                         "\"$2\"",
                                         "\"$3\"",
                                         "\"$4\"",
                                         "\"$r\""};
    struct random random = {seed};
    size_t start = choose_value(data, size, &random), end = start + 1;
    if (start == 0 || random_below(&random, 4) == 0)
        return LLVMFuzzerMutate(data, size, size_max);
    while (end < size && data[end] != ',' && data[end] != '}')
        end++;
    struct buf out = BUF_INIT;
    buf_add(&out, data, start);
    if (data[start] == '"' && end - start >= 2 && random_below(&random, 4) != 0)
        add_mutated_string(&out, &data[start + 1], end - start - 2);
    else
        buf_printf(&out, "%s", values[random_below(&random, sizeof values / sizeof values[0])]);
    buf_add(&out, &data[end], size - end);
    size = out.size < size_max ? out.size : size_max;
    memcpy(data, out.data, size);
    buf_deinit(&out);
    return size;
}
