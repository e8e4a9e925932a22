/* Stores invitations, the server-side records of join tokens, in files that only root can read.
 *
 * Each is DIR/DIGEST.json, named by the SHA-256 of the token's secret; the secret itself is not
 * stored. An invitation is limited by an expiry time and a use count.  Writers must hold
 * invitation_lock(). */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_INVITATION_H
#define HOLDFAST_TOOLS_CLI_SETUP_INVITATION_H

#include "tools/cli/setup/join/join_token.h"

#include <jansson.h>

#define INVITATIONS_MAX        64u
#define INVITATION_ID_CHARS    8u
#define INVITATION_NAMES_MAX   16u
#define INVITATION_NAMES_BYTES 768u

struct invitation {
    /* SHA-256 of the join token's secret, in hex.  Its first INVITATION_ID_CHARS digits are the ID
     * shown to users. */
    char name[64 + 1];
    enum identity_kind kind;
    int64_t ends_s;     /* Expiry, in Unix time. */
    unsigned uses_left; /* Number of hosts that may still join. */
    /* Comma-separated DNS names and IP addresses for a gateway's certificate; may be empty. */
    char https_names[INVITATION_NAMES_BYTES];
};

/* Lock the invitations directory exclusively, blocking if necessary.
 *
 * @dir: created if it is missing.
 * Return: a descriptor to close for unlocking, or a negative errno. */
[[nodiscard]] int invitation_lock(const char *dir);

/* Write a new invitation atomically.  Return: 0 or a negative errno. */
[[nodiscard]] int invitation_save(const char *dir, const struct invitation *invitation);

/* Return the hosts that have used an invitation, as [{"name", "key"}], which the caller frees. */
json_t *invitation_hosts(const char *dir, const struct invitation *invitation);

/* Count one use by the identity KIND/NAME with this key.  Return: 0 or a negative errno. */
[[nodiscard]] int
invitation_use(const char *dir, struct invitation *invitation, const char *name, const char *key);

/* Set the invitation's name to the digest of `secret`. */
void invitation_set_name(struct invitation *invitation, const uint8_t secret[JOIN_SECRET_BYTES]);

/* Load the invitation for `secret`, even if expired.  Return: 0, -ENOENT or another negative errno.
 */
int invitation_find(const char *dir,
                    const uint8_t secret[JOIN_SECRET_BYTES],
                    struct invitation *ret);

/* Durably remove an invitation.  Return: 0 or a negative errno. */
[[nodiscard]] int invitation_remove(const char *dir, const struct invitation *invitation);

/* Remove all unexpired invitations.  This function takes invitation_lock() itself.
 * Return: 0, or a negative errno if any may remain. */
[[nodiscard]] int invitation_remove_all(const char *dir, int64_t now_s);

/* List the unexpired invitations in name order, and delete those that expired over a day ago.
 *
 * @ret: array of INVITATIONS_MAX entries.
 * Return: the number of entries filled. */
unsigned invitation_list(const char *dir, int64_t now_s, struct invitation *ret);

#endif
