/* Parses and formats W3C Trace Context headers (Recommendation of 23 November 2021).
 *
 *     traceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01
 *                  version, trace id, parent span id, flags
 *     tracestate:  vendor data, which is propagated
 *
 * Pure, except that new ids come from the caller's random generator. */
#ifndef HOLDFAST_BASE_TRACE_H
#define HOLDFAST_BASE_TRACE_H

#include "raftstore/base/bytes.h"
#include "raftstore/base/random.h"

#include <stdint.h>

#define TRACE_ID_BYTES        16u
#define TRACE_SPAN_ID_BYTES   8u
#define TRACE_ID_HEX          32u  /* Hex digits of a trace id. */
#define TRACE_SPAN_ID_HEX     16u  /* Hex digits of a span id. */
#define TRACE_PARENT_BYTES    55u  /* Length of a version 00 traceparent. */
#define TRACE_STATE_BYTES_MAX 512u /* Longest tracestate that is propagated. */

/* Trace flag "sampled": the sender may have recorded its span. */
#define TRACE_F_SAMPLED UINT8_C(1)

/* Identifies the parent span for subsequent work. */
struct trace_context {
    uint8_t trace_id[TRACE_ID_BYTES];      /* All zero = no trace: see trace_is_set(). */
    uint8_t span_id[TRACE_SPAN_ID_BYTES];  /* Id of the parent span; nonzero if trace_id is set. */
    uint8_t flags;                         /* TRACE_F_SAMPLED; other bits are never set. */
    char state[TRACE_STATE_BYTES_MAX + 1]; /* The tracestate; "" = none. */
};

/* Parse a traceparent header. Surrounding white space is allowed.
 *
 * Version 00 must match exactly. Later versions except ff may have more fields after a '-'.
 * Uppercase digits and all-zero ids are invalid.
 *
 * @ret: set on success, with an empty state.
 * Return: false if the header is invalid; the caller should start a new trace. */
bool trace_parse(struct bytes traceparent, struct trace_context *ret);

/* Parse a tracestate header (join several with commas first) into the value to propagate. Beyond
 * TRACE_STATE_BYTES_MAX, members over 128 bytes are dropped first, then members from the end.
 * Return: false, with `out` empty, for malformed input, duplicate keys or more than 32 members. */
bool trace_state_parse(struct bytes tracestate, char out[TRACE_STATE_BYTES_MAX + 1]);

/* Return true if the context has a trace id. */
bool trace_is_set(const struct trace_context *t);

static inline bool trace_is_sampled(const struct trace_context *t)
{
    return (t->flags & TRACE_F_SAMPLED) != 0;
}

/* Copy a context, skipping the unused part of `state`. */
void trace_copy(struct trace_context *to, const struct trace_context *from);

/* Generate the ids of a new trace and its root span. */
void trace_begin(struct random *random, bool sampled, struct trace_context *ret);

/* Generate a nonzero span id. */
void trace_new_span_id(struct random *random, uint8_t ret_span_id[TRACE_SPAN_ID_BYTES]);

/* Return true if a new trace should be sampled. The result depends only on the trace id and the
 * ratio.
 * @ratio: 0 = none, 1 = all. */
bool trace_is_chosen(const struct trace_context *t, double ratio);

/* Parse a sampling ratio such as "0.25", "1" or ".5". Return: 0; -EINVAL unless it is from 0 to 1.
 */
int trace_ratio_parse(const char *text, double *ret_ratio);

/* Format a NUL-terminated traceparent header. Return: `out`. */
char *trace_format(const struct trace_context *t, char out[TRACE_PARENT_BYTES + 1]);

/* Format `size` bytes as NUL-terminated lowercase hex. Return: `out`. */
char *trace_hex(const uint8_t *bytes, unsigned size, char *out);

#endif
