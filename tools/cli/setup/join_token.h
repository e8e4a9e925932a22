/* Join words: what a new machine is told by whoever runs the cluster.  Pure.
 *
 *     a:7101/04XK2M8Q-...                 HOST:PORT/ and 56 letters and digits
 *
 * These are Crockford's base 32, in which nothing looks like another one, of 35 bytes: what the machine is to be,
 * the fingerprint of the authority that it may trust, a secret that lets it in, and a CRC-16 of all that.  The
 * latter finds any one wrong letter, and any two that were swapped, before anything is sent. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_JOIN_TOKEN_H
#define HOLDFAST_TOOLS_CLI_SETUP_JOIN_TOKEN_H

#include "raftstore/base/address.h"
#include "raftstore/tls/exchange.h"
#include "raftstore/tls/identity.h"

#define JOIN_SECRET_BYTES 16u
#define JOIN_WORD_BYTES   400u /* Its text, with the address and the NUL. */

struct join_word {
    struct address address;  /* Where joins are answered. */
    enum identity_kind kind; /* NODE or MOUNT. */
    uint8_t fingerprint[FINGERPRINT_BYTES];
    uint8_t secret[JOIN_SECRET_BYTES];
};

char *join_word_format(const struct join_word *word, char out[JOIN_WORD_BYTES]);

/* Return: NULL; or what is wrong with it, valid for ever. */
const char *join_word_parse(const char *text, struct join_word *ret);

#endif
