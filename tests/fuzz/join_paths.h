/* Included before every source file of the `join` target, so that the join server uses the
 * directories of pki.h and not those of an installed Holdfast. */
#ifndef HOLDFAST_FUZZ_JOIN_PATHS_H
#define HOLDFAST_FUZZ_JOIN_PATHS_H

#include "tools/cli/core/paths.h"

#undef HOST_CA_DIR
#undef HOST_NODE_TLS
#define HOST_CA_DIR   "./ca"
#define HOST_NODE_TLS "./tls0"

#endif
