/* Combines the registry, the certificates that the nodes have seen, and this host's files. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_CERT_INVENTORY_H
#define HOLDFAST_TOOLS_CLI_SETUP_CERT_INVENTORY_H

#include "tools/cli/setup/cert/cert.h"
#include "tools/cli/setup/cert/identities.h"

#define CERT_KEY_DIGITS 16 /* Tables show this much of a key id. */

/* The nodes accept the states up to CERT_UNRECORDED.  A rotation moves only CERT_CURRENT. */
enum cert_state {
    CERT_CURRENT,
    CERT_EXCLUDED,
    CERT_UNRECORDED,
    CERT_EXPIRED,
    CERT_UNTRUSTED,
    CERT_REMOVED,
    CERT_REVOKED,
};

/* One key of an identity, with its newest certificate. */
struct cert_entry {
    char *name; /* KIND/NAME */
    char *pem;
    struct certificate crt;
    const json_t *record;  /* The registry's row, or NULL. */
    const char *directory; /* Where this host uses the certificate, or NULL. */
    json_int_t seen_s;     /* Unix time of the last contact with a node; 0 = unknown. */
    json_int_t generation; /* Of the CA bundle that its host has reported. */
    bool is_in_crl;
    bool has_issuer; /* cert_issuer_of() has cached its result in `issuer`. */
    int issuer;
};

struct cert_inventory {
    struct cert_entry *entries; /* In order of name and key, until cert_inventory_add(). */
    size_t n, n_allocated;
    json_t *positions;           /* Maps "NAME KEY" to an index in `entries`. */
    json_t *responses;           /* To a "list" request, by node address. */
    const json_t *members;       /* Array of {id, client}; NULL if no node responded. */
    struct identities *registry; /* Its `error` explains `status`. */
    int status;                  /* Result of reading the registry; see identities.h. */
    json_t *records;             /* The registry's rows. */
    json_t *closed_names;        /* Maps each revoked or removed name to its row. */
    json_t *revoked_keys;        /* Maps each revoked key to a row. */
    char *trust;                 /* The cluster's CA bundle. */
    struct tls_context *tls;     /* For this host's CRL; may be NULL. */
};

/* Query the cluster with the certificate in `dir`.  This prints nothing, and after a failure the
 * inventory has the entries that were available. */
void cert_inventory_init(struct cert_inventory *v, struct cli *cli, const char *dir);
void cert_inventory_deinit(struct cert_inventory *v);

/* Return the entry for the key of a certificate, adding it if needed, or NULL if `pem` has no
 * identity.  This invalidates pointers to other entries. */
struct cert_entry *cert_inventory_add(struct cert_inventory *v, const char *pem);

bool cert_inventory_has_member(const struct cert_inventory *v, uint64_t id);

/* Report the failure `status` of a registry call as "cannot VERB OBJECT".  Return: an exit code. */
int cert_inventory_fail(const struct cert_inventory *v,
                        int status,
                        const char *verb,
                        const char *object);

/* Like certificate_issuer(), but verify each signature only once for the cluster's bundle. */
int cert_issuer_of(const struct cert_inventory *v, const struct cert_entry *e, const char *bundle);

enum cert_state cert_state_of(const struct cert_inventory *v, const struct cert_entry *e);
const char *cert_state_name(enum cert_state state);

#endif
