#include "tools/cli/term/keys.h"

#include "raftstore/base/utf8.h"

#include <stdlib.h>
#include <string.h>

/* Map the final byte of an escape sequence to a key. */
static enum key_code code_of_letter(uint8_t end)
{
    return end == 'A'   ? KEY_UP
           : end == 'B' ? KEY_DOWN
           : end == 'H' ? KEY_HOME
           : end == 'F' ? KEY_END
                        : KEY_OTHER;
}

/* Map the number in an "ESC [ NUMBER ~" sequence to a key. */
static enum key_code code_of_number(unsigned long number)
{
    return number == 1 || number == 7   ? KEY_HOME
           : number == 4 || number == 8 ? KEY_END
           : number == 5                ? KEY_PAGE_UP
           : number == 6                ? KEY_PAGE_DOWN
                                        : KEY_OTHER;
}

/* Parse a CSI sequence: ESC, '[', parameters and a final byte. */
static size_t read_sequence(const uint8_t *bytes, size_t size, struct key *ret)
{
    size_t n = 2;
    while (n < size && (bytes[n] < 0x40 || bytes[n] > 0x7e))
        n++;
    if (n == size)
        return size < 32 ? 0 : size; /* No valid sequence has 32 bytes. */
    ret->code = bytes[n] == '~' ? code_of_number(strtoul((const char *)bytes + 2, NULL, 10))
                                : code_of_letter(bytes[n]);
    return n + 1;
}

static size_t read_escape(const uint8_t *bytes, size_t size, struct key *ret)
{
    if (size == 1) { /* A sequence arrives in one read, so a lone ESC is the Escape key. */
        ret->code = KEY_ESCAPE;
        return 1;
    }
    if (bytes[1] == '[')
        return read_sequence(bytes, size, ret);
    if (bytes[1] == 'O') {
        ret->code = size > 2 ? code_of_letter(bytes[2]) : KEY_OTHER;
        return size > 2 ? 3 : 0;
    }
    ret->code = KEY_ESCAPE;
    return 1;
}

static enum key_code code_of_control(uint8_t byte)
{
    return byte == '\r' || byte == '\n'   ? KEY_ENTER
           : byte == 0x7f || byte == '\b' ? KEY_BACKSPACE
           : byte == 'L' - '@'            ? KEY_REDRAW
           : byte == 'U' - '@'            ? KEY_CLEAR
                                          : KEY_OTHER;
}

size_t key_read(const uint8_t *bytes, size_t size, struct key *ret)
{
    *ret = (struct key){KEY_OTHER, ""};
    if (bytes[0] == 0x1b)
        return read_escape(bytes, size, ret);
    size_t n = utf8_char(bytes, size);
    if (n > 0) {
        ret->code = KEY_TEXT;
        memcpy(ret->text, bytes, n);
        return n;
    }
    if (bytes[0] >= 0xc2 && bytes[0] <= 0xf4 &&
        size < 4) /* Possibly an incomplete UTF-8 character. */
        for (size_t i = 1;; i++) {
            if (i == size)
                return 0;
            if ((bytes[i] & 0xc0) != 0x80)
                break;
        }
    ret->code = code_of_control(bytes[0]);
    return 1;
}
