/* A node for the targets that send JSON administration requests.  It leads a cluster of one, with
 * a real replica and registry, an instant disk, and no listener.
 *
 * PKI_MEMBER and PKI_ADMIN are recorded, PKI_GATEWAY is revoked, and the other hosts are unknown. */
#ifndef HOLDFAST_FUZZ_ADMIN_NODE_H
#define HOLDFAST_FUZZ_ADMIN_NODE_H

#include "raftstore/node/node_trust.h"
#include "tests/fuzz/pki.h"

/* Start a node, and call `handle` for each line of `input`.  A line is one digit that selects the
 * caller, followed by a request with the placeholders of pki.h. */
void admin_node_run(struct bytes input,
                    void (*handle)(struct node *n, enum pki_host caller, struct bytes json));

/* Return the connection of a host. */
const struct stream *admin_node_stream(enum pki_host host);

/* Run an Admin.IDENTITIES request, and check that it gets exactly one valid response. */
enum replica_status admin_node_identities(struct node *n, enum pki_host caller, struct bytes json);

#endif
