/* Writes locks, holds and small files as members of an open JSON object (codec/json_write.h). */
#ifndef HOLDFAST_TOOLS_GATEWAY_API_SHOW_H
#define HOLDFAST_TOOLS_GATEWAY_API_SHOW_H

#include "tools/gateway/core/gateway.h"

/* Add the members of a held lock, except its name: those of the first hold and, with `all_holds`,
 * the `holds` array. */
void show_lock(struct buf *o, const struct gateway *gw, const Hf__Node *n, bool all_holds);

/* Add the members that describe one hold. */
void show_hold(struct buf *o, const struct gateway *gw, const Hf__Hold *h);

/* Add the attributes of a small file and, with `with_text`, its contents. */
void show_file(struct buf *o, const Hf__File *f, bool with_text);

/* Add a small file as the object `file`.  Does nothing if `f` is NULL. */
void show_file_member(struct buf *o, const Hf__File *f, bool with_text);

#endif
