/* Cache the rights that a node's policy grants to each certificate, shared by all connections with
 * that certificate. Loop thread only; no I/O. */
#ifndef HOLDFAST_LISTENER_ACCESS_POLICY_H
#define HOLDFAST_LISTENER_ACCESS_POLICY_H

#include "raftstore/auth/policy_rights.h"
#include "raftstore/lock/lock.h"
#include "raftstore/tls/identity.h"

#include <bsd/sys/tree.h>

struct access_policy;

/* The rights of one certificate under one policy. */
struct access_rights {
    RB_ENTRY(access_rights) link;
    struct access_policy *policy; /* Counted reference. */
    struct policy_rights *rules;  /* Owned. */
    struct identity identity;
    char host[LOCK_HOST_BYTES_MAX + 1]; /* Result of access_host() for `identity`. */
    unsigned n_refs;
};

/* Take ownership of `policy`. The caller holds the only reference to the result. */
struct access_policy *access_policy_new(struct policy *policy);
struct access_policy *access_policy_ref(struct access_policy *policy); /* Accepts NULL. */
void access_policy_unref(struct access_policy *policy);                /* Accepts NULL. */

/* Return a reference to a certificate's rights; release it with access_rights_put(). The rights
 * keep the policy alive. */
struct access_rights *access_rights_get(struct access_policy *policy,
                                        const struct identity *identity);
void access_rights_put(struct access_rights *rights); /* Accepts NULL. */

/* Format the host string that identifies a certificate's sessions: the host name for a mount (which
 * has no slash), otherwise "KIND/NAME".
 *
 * @out: LOCK_HOST_BYTES_MAX + 1 bytes. Set to "" if the string does not fit; such a certificate
 * cannot open sessions. */
void access_host(const struct identity *identity, char *out);

#endif
