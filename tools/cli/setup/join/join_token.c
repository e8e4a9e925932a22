#include "tools/cli/setup/join/join_token.h"

#include <stdio.h>
#include <string.h>

#define SYMBOLS     "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
#define BODY_BYTES  (1u + FINGERPRINT_BYTES + JOIN_SECRET_BYTES)
#define BYTES       (BODY_BYTES + 2u)
#define N_SYMBOLS   (BYTES * 8u / 5u)
#define GROUP       8u
#define BAD_FORMAT  "expected HOST:PORT/ and 56 letters or digits"
#define IS_MISTYPED "the token contains a typing error: copy all of it again"

/* The first byte of a token is an index in this table.  Other values are reserved. */
static const enum identity_kind kinds[] = {IDENTITY_NONE, IDENTITY_NODE, IDENTITY_MOUNT,
                                           IDENTITY_GATEWAY, IDENTITY_GATEWAY};
#define KIND_HTTPS 4u
#define N_KINDS    (sizeof kinds / sizeof kinds[0])

enum identity_kind join_token_kind(const char *name)
{
    for (unsigned i = 1; i < N_KINDS; i++)
        if (strcmp(name, identity_kind_name(kinds[i])) == 0)
            return kinds[i];
    return IDENTITY_NONE;
}

/* CRC-16/CCITT. */
static unsigned crc(const uint8_t *at, size_t size)
{
    unsigned sum = 0xffff;
    for (size_t i = 0; i < size; i++) {
        sum ^= (unsigned)at[i] << 8;
        for (unsigned bit = 0; bit < 8; bit++)
            sum = ((sum & 0x8000u) != 0 ? (sum << 1) ^ 0x1021u : sum << 1) & 0xffffu;
    }
    return sum;
}

char *join_token_format(const struct join_token *token, char out[JOIN_TOKEN_BYTES])
{
    uint8_t bytes[BYTES];
    char address[300], text[N_SYMBOLS + N_SYMBOLS / GROUP + 1];
    unsigned bits = 0, n_bits = 0, n = 0;
    bytes[0] = token->is_https ? KIND_HTTPS : KIND_HTTPS - 1;
    while (bytes[0] > 0 && kinds[bytes[0]] != token->kind)
        bytes[0]--;
    memcpy(bytes + 1, token->fingerprint, FINGERPRINT_BYTES);
    memcpy(bytes + 1 + FINGERPRINT_BYTES, token->secret, JOIN_SECRET_BYTES);
    unsigned sum = crc(bytes, BODY_BYTES);
    bytes[BODY_BYTES] = (uint8_t)(sum >> 8);
    bytes[BODY_BYTES + 1] = (uint8_t)sum;
    for (unsigned i = 0, n_symbols = 0; i < BYTES; i++) {
        bits = (bits << 8 | bytes[i]) & 0xffffu;
        for (n_bits += 8; n_bits >= 5; n_bits -= 5) {
            if (n_symbols > 0 && n_symbols % GROUP == 0)
                text[n++] = '-';
            text[n++] = SYMBOLS[bits >> (n_bits - 5) & 31u];
            n_symbols++;
        }
    }
    text[n] = '\0';
    (void)snprintf(out, JOIN_TOKEN_BYTES, "%s/%s",
                   address_format(&token->address, address, sizeof address), text);
    return out;
}

/* Return the value of a base 32 character, or -1 if it is invalid. */
static int value_of(char c)
{
    const char upper = (char)(c >= 'a' && c <= 'z' ? c - 'a' + 'A' : c);
    if (upper == 'O')
        return 0;
    if (upper == 'I' || upper == 'L')
        return 1;
    const char *found = upper != '\0' ? strchr(SYMBOLS, upper) : NULL;
    return found != NULL ? (int)(found - SYMBOLS) : -1;
}

/* Decode the characters after `slash`.  Return: NULL, or a static error message. */
static const char *read_bytes(const char *slash, uint8_t out[BYTES])
{
    unsigned bits = 0, n_bits = 0, n = 0, n_symbols = 0;
    for (const char *c = slash + 1; *c != '\0'; c++) {
        if (*c == '-')
            continue;
        int value = value_of(*c);
        if (value < 0)
            return IS_MISTYPED;
        if (++n_symbols > N_SYMBOLS)
            return "the token is too long: copy all of it again, and nothing else";
        bits = (bits << 5 | (unsigned)value) & 0xffffu;
        n_bits += 5;
        if (n_bits >= 8) {
            n_bits -= 8;
            out[n++] = (uint8_t)(bits >> n_bits);
        }
    }
    return n_symbols < N_SYMBOLS ? "part of the token is missing: copy all of it again" : NULL;
}

const char *join_token_parse(const char *text, struct join_token *ret)
{
    uint8_t bytes[BYTES];
    char address[300];
    const char *slash = strrchr(text, '/');
    *ret = (struct join_token){0};
    if (slash == NULL || (size_t)(slash - text) >= sizeof address)
        return BAD_FORMAT;
    memcpy(address, text, (size_t)(slash - text));
    address[slash - text] = '\0';
    if (address_parse(address, &ret->address) < 0 || ret->address.is_unix || ret->address.port == 0)
        return BAD_FORMAT;
    const char *wrong = read_bytes(slash, bytes);
    if (wrong != NULL)
        return wrong;
    if (crc(bytes, BODY_BYTES) != ((unsigned)bytes[BODY_BYTES] << 8 | bytes[BODY_BYTES + 1]))
        return IS_MISTYPED;
    if (bytes[0] == 0 || bytes[0] >= N_KINDS)
        return "the token was created by a later version of Holdfast: upgrade this host";
    ret->kind = kinds[bytes[0]];
    ret->is_https = bytes[0] == KIND_HTTPS;
    memcpy(ret->fingerprint, bytes + 1, FINGERPRINT_BYTES);
    memcpy(ret->secret, bytes + 1 + FINGERPRINT_BYTES, JOIN_SECRET_BYTES);
    return NULL;
}

static const char *add_token(struct join_tokens *all, const struct join_token *token)
{
    const struct join_token *first = all->n > 0 ? &all->list[0] : token;
    if (token->kind != first->kind || token->is_https != first->is_https)
        return "there are tokens for several kinds of host: keep only those for this host";
    if (memcmp(token->fingerprint, first->fingerprint, sizeof token->fingerprint) != 0)
        return "there are tokens of several clusters or CAs: keep only the current ones of one "
               "cluster";
    if (all->n == JOIN_TOKENS_MAX)
        return "there are more than 32 tokens: keep one from each node";
    all->list[all->n++] = *token;
    return NULL;
}

/* Return true for a word without an address that was meant as a token: a placeholder, or a wrapped part. */
static bool resembles_token(const char *word)
{
    size_t n = strspn(word, SYMBOLS "ILO-");
    return strncmp(word, "TOKEN-", 6) == 0 ||
           (word[n] == '\0' && n > 2 * GROUP && strchr(word, '-') != NULL);
}

const char *join_token_find(char *text, struct join_tokens *ret)
{
    const char *why = BAD_FORMAT, *conflict = NULL;
    ret->n = ret->n_damaged = 0;
    for (unsigned number = 1; conflict == NULL && text != NULL; number++) {
        char *line = strsep(&text, "\n");
        bool is_comment = line[strspn(line, " \t")] == '#';
        while (conflict == NULL && line != NULL) {
            const char *word = strsep(&line, " \t'\"`=,;");
            struct join_token token;
            const char *error = join_token_parse(word, &token);
            if (error == NULL) {
                conflict = add_token(ret, &token);
                continue;
            }
            bool has_address = strcmp(error, BAD_FORMAT) != 0;
            why = has_address ? error : why;
            if ((has_address || resembles_token(word)) && !is_comment &&
                ret->n_damaged < JOIN_TOKENS_MAX)
                ret->damaged[ret->n_damaged++] = (struct damaged_token){number, error};
        }
    }
    return ret->n > 0 ? conflict : why;
}
