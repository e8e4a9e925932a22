/* Decides which responses to a certificate request come from this host's own cluster.
 *
 * A removed node has the CA key, so neither its certificate nor its response proves anything.  The
 * host relies on the addresses in CERT_STATE_FILE instead: each known member that responds votes
 * for the nodes in its member list.  The file has these fields:
 *
 *   generation    of the installed CA bundle
 *   members       the last known members, as {id, client}
 *   cluster, era  their cluster id and its number of take-overs; 0.3.0 does not write them
 *   former        an object whose keys are the addresses of former members */
#ifndef HOLDFAST_TOOLS_CLI_SETUP_CERT_ORIGIN_H
#define HOLDFAST_TOOLS_CLI_SETUP_CERT_ORIGIN_H

#include "tools/cli/setup/cert/cert.h"

/* Return those of `responses` that come from this host's cluster, and make `c` skip the other
 * nodes.  If the vote is undecided, the result is empty and c->error has advice. */
json_t *cert_origin_select(struct cert_client *c, json_t *responses);

/* Return true if a selected response comes from a confirmed restore or take-over of the cluster
 * that `dir` knows. */
bool cert_origin_is_successor(const char *dir, const json_t *response);

/* Update CERT_STATE_FILE in `dir` from a response that cert_origin_select() has returned. */
[[nodiscard]] int cert_origin_save(const char *dir, const json_t *response, json_int_t generation);

#endif
