/* The cluster that a certificate directory belongs to, as its last renewal has recorded it
 * (tools/cli/setup/cert/cert_origin.h).  With it, a mount or gateway finds the cluster although its
 * configuration lists only nodes that have been replaced. */
#ifndef HOLDFAST_CLIENT_KNOWN_MEMBERS_H
#define HOLDFAST_CLIENT_KNOWN_MEMBERS_H

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#define KNOWN_MEMBERS_FILE "renewal.json"

struct known_members {
    char *current, *former; /* Owned, comma-separated client addresses; never NULL. */
    uint64_t cluster_id;    /* 0 = unknown. */
    uint64_t era;
};

/* Read the record in `tls_dir`, which may be NULL.  A missing or invalid file gives empty lists. */
struct known_members known_members_read(const char *tls_dir);

/* Return the comma-separated `configured` addresses, followed by the other members that a client with
 * this configuration tries.  The caller frees the result. */
char *known_members_extend(const char *tls_dir, const char *configured);

static inline void known_members_deinit(struct known_members *k)
{
    free(k->current);
    free(k->former);
}

static inline bool address_list_has(const char *list, const char *address)
{
    size_t n = strlen(address);
    for (const char *at = list; n > 0 && (at = strstr(at, address)) != NULL; at++) {
        if ((at == list || at[-1] == ',') && (at[n] == '\0' || at[n] == ','))
            return true;
    }
    return false;
}

/* Return true if the address is or was a member's.  Several clusters can share a certificate, so the
 * record applies only to a client that is configured with such an address. */
static inline bool known_members_include(const struct known_members *k, const char *address)
{
    return address_list_has(k->current, address) || address_list_has(k->former, address);
}

#endif
