/* Finds the line and column of a value in JSON text, which libjansson does not keep. */
#ifndef HOLDFAST_AUTH_JSON_PLACE_H
#define HOLDFAST_AUTH_JSON_PLACE_H

#include "raftstore/base/bytes.h"

/* A 1-based position in a text. Columns count characters, not bytes. */
struct json_place {
    unsigned line;
    unsigned column;
};

/* One step of a JSON path: an object key, or an array index if `key` is NULL. */
struct json_step {
    const char *key;
    size_t index;
};

/* Return the position of the byte at `offset`. */
struct json_place json_place_at(struct bytes text, size_t offset);

/* Return the position of the value at the path `steps`. If a step is missing or its key contains
 * escapes, return the position of the deepest value found.
 * @text: valid JSON. */
struct json_place json_place_of(struct bytes text, const struct json_step *steps, size_t n);

#endif
