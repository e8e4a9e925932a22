/* Encode spans as OTLP export requests, and parse the collector's responses. */
#ifndef HOLDFAST_TELEMETRY_OTLP_ENCODE_H
#define HOLDFAST_TELEMETRY_OTLP_ENCODE_H

#include "raftstore/base/buf.h"
#include "raftstore/telemetry/pairs.h"
#include "raftstore/telemetry/span.h"

/* Encode spans for "http/json". `resource` describes the sender. The caller frees the result. */
char *otlp_encode(const struct pairs *resource, const struct span_list *spans);

/* Encode spans for "http/protobuf", replacing the contents of `ret`. */
void otlp_encode_binary(const struct pairs *resource,
                        const struct span_list *spans,
                        struct buf *ret);

/* Parse the partial success field of a collector's JSON or protobuf response.
 *
 * @ret_text: the collector's message, or ""; the caller frees it.
 * Return: the number of rejected spans. */
uint64_t otlp_parse_response(struct bytes response, char **ret_text);
uint64_t otlp_parse_response_binary(struct bytes response, char **ret_text);

/* Return the OTLP `flags` field of a span. */
uint32_t otlp_span_flags(const struct span *s);

#endif
