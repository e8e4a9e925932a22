/* Open invitations: what join words are good for, as files that only root can read.
 *
 * Each is DIR/DIGEST.json, named by the SHA-256 of the word's secret, which itself is nowhere.  It ends at a time,
 * or after so many machines.  Whoever changes any of them holds the lock of the directory. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_INVITATION_H
#define HOLDFAST_TOOLS_CLI_SETUP_INVITATION_H

#include "tools/cli/setup/join_token.h"

#include <stdbool.h>

#define INVITATIONS_MAX     64u
#define INVITATION_ID_CHARS 8u

struct invitation {
    char name[64 + 1]; /* The digest in hexadecimal digits; people see INVITATION_ID_CHARS of it. */
    enum identity_kind kind;
    int64_t ends_s;     /* Wall clock, since 1970. */
    unsigned uses_left; /* Machines. */
};

/* Keep others from changing any; blocks while they do.
 *
 * @dir: made if it is missing.
 * Return: a descriptor, to be closed; negative errno. */
int invitation_lock(const char *dir);

/* Write one.  Return: 0; negative errno. */
int invitation_save(const char *dir, const struct invitation *invitation);

/* Name it by its secret. */
void invitation_set_name(struct invitation *invitation, const uint8_t secret[JOIN_SECRET_BYTES]);

/* That of this secret, though it may have ended.  Return: 0; -ENOENT; other negative errno. */
int invitation_find(const char *dir,
                    const uint8_t secret[JOIN_SECRET_BYTES],
                    struct invitation *ret);

void invitation_end(const char *dir, const struct invitation *invitation);

/* All that are open, in the order of their names; those that ended long ago are removed.
 *
 * @ret: room for INVITATIONS_MAX.
 * Return: how many. */
unsigned invitation_list(const char *dir, int64_t now_s, struct invitation *ret);

#endif
