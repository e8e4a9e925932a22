/* Access to the files compiled into the gateway: packaging/openapi.json and the web UI (ui/). */
#ifndef HOLDFAST_TOOLS_GATEWAY_CORE_EMBEDDED_H
#define HOLDFAST_TOOLS_GATEWAY_CORE_EMBEDDED_H

#include "raftstore/base/bytes.h"

/* Return the static contents of the embedded file with this base name.  The data pointer is NULL if
 * there is no such file. */
struct bytes embedded_file(struct bytes name);

#endif
