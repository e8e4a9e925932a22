/* Parses and formats the Holdfast identity in a certificate, which is one subjectAltName URI:
 *
 *   holdfast:node/ID       a node; may take part in Raft traffic
 *   holdfast:mount/HOST    a mount; may act as HOST or any HOST:SUFFIX, so that one certificate
 *                          covers short-lived hosts
 *   holdfast:gateway/NAME  an HTTP gateway
 *   holdfast:client/NAME   a user or program (the CLI)
 *
 * Other names are ignored. A certificate with none or several of these URIs has no identity. */
#ifndef HOLDFAST_TLS_IDENTITY_H
#define HOLDFAST_TLS_IDENTITY_H

#include "raftstore/base/bytes.h"

#include <stdint.h>

#define IDENTITY_SCHEME         "holdfast:"
#define IDENTITY_NAME_BYTES_MAX 64u
#define IDENTITY_URI_BYTES_MAX  (IDENTITY_NAME_BYTES_MAX + 32u) /* Without the NUL. */

/* How long the cluster's registry keeps a key after its certificate expires. */
#define IDENTITY_RETENTION_S (INT64_C(365) * 86400)

enum identity_kind {
    IDENTITY_NONE = 0,
    IDENTITY_NODE,
    IDENTITY_MOUNT,
    IDENTITY_GATEWAY,
    IDENTITY_CLIENT,
};

struct identity {
    enum identity_kind kind;
    uint64_t node_id;                       /* Set only for IDENTITY_NODE. */
    char name[IDENTITY_NAME_BYTES_MAX + 1]; /* The part of the URI after the slash. */
};

/* Parse an identity URI. NAME consists of letters, digits and ".", "_", "-", ":", "@"; ID is a
 * positive number.
 * Return: 0; -ENOENT if the scheme is not "holdfast:"; -EINVAL if the kind or name is invalid. */
int identity_parse(struct bytes uri, struct identity *ret);

/* Return KIND/NAME, which is the part of the URI in `out` (see below) that follows the scheme. */
const char *identity_name(const struct identity *identity, char *out);

/* Format an identity as a URI in `out`, which has room for IDENTITY_URI_BYTES_MAX + 1 bytes.
 *
 * Return: out. */
char *identity_format(const struct identity *identity, char *out);

/* Return true if a mount with this identity may use `host` as its host name. */
bool identity_speaks_for(const struct identity *mount, struct bytes host);

/* Return the name of an identity kind, such as "node" or "mount"; "none" for IDENTITY_NONE. */
const char *identity_kind_name(enum identity_kind kind);

#endif
