/* Decodes terminal input (ECMA-48 and xterm sequences) into key presses.  Performs no I/O. */
#ifndef HOLDFAST_TOOLS_CLI_TERM_KEYS_H
#define HOLDFAST_TOOLS_CLI_TERM_KEYS_H

#include <stddef.h>
#include <stdint.h>

enum key_code {
    KEY_OTHER, /* Any key without a binding. */
    KEY_TEXT,  /* A printable character. */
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
    char text[5]; /* For KEY_TEXT: the character in UTF-8. */
};

/* Decode the first key in `bytes`.
 *
 * @size: number of bytes available, at least 1.
 * Return: the number of bytes consumed; 0 if the key is incomplete. */
size_t key_read(const uint8_t *bytes, size_t size, struct key *ret_key);

#endif
