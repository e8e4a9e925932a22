/* Checks the size of untrusted JSON before it is parsed.
 *
 * jansson allocates memory for each value, so its time depends on their number more than on the
 * length of the text. */
#ifndef HOLDFAST_BASE_JSON_SIZE_H
#define HOLDFAST_BASE_JSON_SIZE_H

#include "raftstore/base/bytes.h"

#define JSON_VALUES_MAX 1024u
#define JSON_TOO_LARGE  "the JSON text has more than 1024 values: send only the documented members"

/* Return true if the text has more than JSON_VALUES_MAX values.  An empty array or object counts
 * twice.  The text need not be valid. */
static inline bool json_is_too_large(struct bytes text)
{
    const char *p = text.data;
    unsigned n_values = 1;
    bool in_string = false;
    for (size_t i = 0; i < text.size && n_values <= JSON_VALUES_MAX; i++) {
        if (p[i] == '"')
            in_string = !in_string;
        else if (in_string)
            i += p[i] == '\\';
        else
            n_values += p[i] == ',' || p[i] == '[' || p[i] == '{';
    }
    return n_values > JSON_VALUES_MAX;
}

#endif
