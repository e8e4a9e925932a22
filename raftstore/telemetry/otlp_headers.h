/* Validate and read the extra HTTP headers for an OTLP collector. They usually contain secrets, and
 * come from an environment variable or a private file:
 *
 *     # One header per line. Empty lines and lines that start with '#' are ignored.
 *     Authorization: Basic MTIzNDU2Omdsa... */
#ifndef HOLDFAST_TELEMETRY_OTLP_HEADERS_H
#define HOLDFAST_TELEMETRY_OTLP_HEADERS_H

#include "raftstore/telemetry/pairs.h"

/* Return true if all names and values are valid in HTTP headers. */
bool otlp_headers_valid(const struct pairs *headers);

/* Read a header file into the empty list `ret`.
 *
 * Return: 0, or a negative errno with an error message in *ret_message, which the caller frees. The
 * message never quotes the file's contents. */
int otlp_headers_read(const char *file, struct pairs *ret, char **ret_message);

#endif
