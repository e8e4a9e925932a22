/* Explains a JSON syntax error in a hand-written file: its position, likely cause and remedy. */
#ifndef HOLDFAST_AUTH_JSON_EXPLAIN_H
#define HOLDFAST_AUTH_JSON_EXPLAIN_H

#include "raftstore/base/buf.h"
#include "raftstore/base/bytes.h"

#include <jansson.h>

/* Append a message such as "line 3: column 5: not JSON: ...". It never quotes the input.
 * @error: the result of json_parse_object() for `text`. */
void json_explain(struct bytes text, const json_error_t *error, struct buf *out);

#endif
