/* Locks, holds and files as members of a JSON object that is open (tools/gateway/codec/json_write.h). */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_SHOW_H
#define HOLDFAST_TOOLS_GATEWAY_API_SHOW_H

#include "tools/gateway/core/gateway.h"

/* A lock that is held, but for its name: its first hold's members, and all of them in `holds` if
 * asked. */
void show_lock(struct buf *o, const struct gateway *gw, const Hf__Node *n, bool all_holds);

/* One hold alone. */
void show_hold(struct buf *o, const struct gateway *gw, const Hf__Hold *h);

/* The file that stands there, held or not; with its text if that was asked for. */
void show_file(struct buf *o, const Hf__File *f, bool with_text);

/* The same as a member `file`; NULL: there is none. */
void show_file_member(struct buf *o, const Hf__File *f, bool with_text);

#endif
