/* Encode and decode a request's trace context: the Trace message in ClientFrame.trace. */
#ifndef HOLDFAST_WIRE_TRACE_H
#define HOLDFAST_WIRE_TRACE_H

#include "raftstore/base/buf.h"
#include "raftstore/base/trace.h"

#define WIRE_TRACE_FIELD 8u /* Field number of ClientFrame.trace. */

/* Maximum output size of wire_trace_put(). */
#define WIRE_TRACE_BYTES_MAX (TRACE_STATE_BYTES_MAX + 48u)

/* Encode the field ClientFrame.trace, including its tag and length.  Return: the size in bytes. */
size_t wire_trace_put(const struct trace_context *t, uint8_t out[WIRE_TRACE_BYTES_MAX]);

/* Decode a packed Trace.
 * Return: false if it is invalid, leaving *ret undefined.  The caller should then serve the request
 * without a trace. */
bool wire_trace_read(struct bytes message, struct trace_context *ret);

#endif
