/* Encodes and parses join tokens, which let a new host join a cluster.  Performs no I/O.
 *
 *     a:7101/04XK2M8Q-...                 HOST:PORT/ and 56 letters or digits
 *
 * The characters encode 35 bytes in Crockford's base 32: the host's role, the fingerprint of the CA
 * to trust, a secret, and a CRC-16.  The CRC detects any single wrong character or transposition
 * before anything is sent. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_JOIN_TOKEN_H
#define HOLDFAST_TOOLS_CLI_SETUP_JOIN_TOKEN_H

#include "raftstore/base/address.h"
#include "raftstore/tls/identity.h"
#include "tools/cli/setup/join/exchange.h"

#define JOIN_SECRET_BYTES 16u
#define JOIN_TOKEN_BYTES  400u /* Buffer size for a token, including its address and NUL. */

struct join_token {
    struct address address;  /* Address of the join server. */
    enum identity_kind kind; /* Node, mount or gateway. */
    bool is_https; /* The invitation has names, under which a gateway serves other hosts. */
    uint8_t fingerprint[FINGERPRINT_BYTES];
    uint8_t secret[JOIN_SECRET_BYTES];
};

char *join_token_format(const struct join_token *token, char out[JOIN_TOKEN_BYTES]);

/* Parse a join token.  Return: NULL on success, or a static error message. */
const char *join_token_parse(const char *text, struct join_token *ret);

#define JOIN_TOKENS_MAX 32u

/* Alternative tokens for one kind of host and one cluster. */
struct damaged_token {
    unsigned line;
    const char *why; /* Static. */
};

struct join_tokens {
    struct damaged_token
        damaged[JOIN_TOKENS_MAX]; /* Words that look like tokens, but are invalid. */
    unsigned n_damaged;
    struct join_token list[JOIN_TOKENS_MAX];
    unsigned n;
};

/* Find the join tokens in a text, such as the output of `cluster invite`.  Modifies `text`.
 * Return: NULL on success, or a static error message. */
const char *join_token_find(char *text, struct join_tokens *ret);

/* Return the kind of host named "node", "mount" or "gateway"; IDENTITY_NONE for any other name. */
enum identity_kind join_token_kind(const char *name);

#endif
