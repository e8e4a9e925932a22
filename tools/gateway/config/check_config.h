/* Implements holdfast-gateway --check: the configuration checks that go beyond option parsing. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CONFIG_CHECK_CONFIG_H
#define HOLDFAST_TOOLS_GATEWAY_CONFIG_CHECK_CONFIG_H

#include "tools/gateway/config/options.h"

/* Check the files and addresses named in the options and report any problems.  Blocks on file I/O
 * and DNS.  Does not contact the JWKS server.
 *
 * @o: the options, which may be only partly parsed. */
void check_gateway_config(const struct options *o);

#endif
