/* Headers that a collector wants to see, most of them secrets: from a variable, or from a file that
 * only its owner can read.
 *
 *     # One header a line; empty lines and those with a '#' in front don't count.
 *     Authorization: Basic MTIzNDU2Omdsa...
 */
#ifndef HOLDFAST_TELEMETRY_OTLP_HEADERS_H
#define HOLDFAST_TELEMETRY_OTLP_HEADERS_H

#include "raftstore/telemetry/pairs.h"

#include <stdbool.h>

/* May each go into a request as it is? */
bool otlp_headers_valid(const struct pairs *headers);

/* Read a file of them into an empty list.
 *
 * Return: 0; negative errno, and *ret_message (owned by the caller) says why, but for what stands
 * in the file. */
int otlp_headers_read(const char *file, struct pairs *ret, char **ret_message);

#endif
