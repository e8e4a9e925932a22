/* Keeps the certificates on a member's host and the cluster's registry of identities in step. */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_CERT_IMPORT_H
#define HOLDFAST_TOOLS_CLI_SETUP_CERT_IMPORT_H

#include "tools/cli/setup/cert/cert.h"

/* Record this host's certificates and those in HOST_CA_DIR that the registry lacks, and copy the
 * recorded certificates that the nodes have seen to HOST_CA_DIR.  Without a quorum, this does
 * nothing and succeeds.
 *
 * @client: uses the certificate of this host's node, whose id is `node_id`. */
int cert_import(struct cert_client *client, uint64_t node_id);

#endif
