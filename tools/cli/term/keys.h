/* What a person typed, from the bytes that a terminal sends (ECMA-48, and xterm's for the rest).  Pure. */
#ifndef HOLDFAST_TOOLS_CLI_TERM_KEYS_H
#define HOLDFAST_TOOLS_CLI_TERM_KEYS_H

#include <stddef.h>
#include <stdint.h>

enum key_code {
    KEY_OTHER, /* None that means something here. */
    KEY_TEXT,  /* A character. */
    KEY_UP,
    KEY_DOWN,
    KEY_PAGE_UP,
    KEY_PAGE_DOWN,
    KEY_HOME,
    KEY_END,
    KEY_ENTER,
    KEY_BACKSPACE,
    KEY_ESCAPE,
    KEY_REDRAW, /* Ctrl-L. */
    KEY_CLEAR,  /* Ctrl-U. */
};

struct key {
    enum key_code code;
    char text[5]; /* TEXT: UTF-8. */
};

/* Take the first one.
 *
 * @size: bytes there, at least 1.
 * Return: how many bytes it has; 0: the rest of it is still to come. */
size_t key_read(const uint8_t *bytes, size_t size, struct key *ret_key);

#endif
