/* holdfast-gateway --check, behind what options_parse() finds. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CONFIG_CHECK_CONFIG_H
#define HOLDFAST_TOOLS_GATEWAY_CONFIG_CHECK_CONFIG_H

#include "tools/gateway/config/options.h"

/* Judge the files and addresses that the options name, and say what is wrong with them.  Blocks for files and names;
 * a key server is not asked.
 *
 * @o: as far as it could be read. */
void check_gateway(const struct options *o);

#endif
