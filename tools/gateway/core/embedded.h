/* Files that are built in: packaging/openapi.json, and those of the page (ui/).  embed.py writes the
 * other half of this. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CORE_EMBEDDED_H
#define HOLDFAST_TOOLS_GATEWAY_CORE_EMBEDDED_H

#include "raftstore/base/bytes.h"

/* The content of the file with this name, without folders; lives for ever.  NULL: there is none. */
struct bytes embedded_file(struct bytes name);

#endif
