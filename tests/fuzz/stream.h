/* An in-memory implementation of raftstore/stream/stream.h.  It reads from the fuzzer's input, and
 * checks and then discards all output. */
#ifndef HOLDFAST_FUZZ_STREAM_H
#define HOLDFAST_FUZZ_STREAM_H

#include "raftstore/stream/stream.h"
#include "raftstore/wire/pack.h"

/* Frames that go out must be messages of this kind, within the bound. */
void fuzz_stream_expect(const ProtobufCMessageDescriptor *descriptor, size_t bytes_max);

/* Pass the output of every stream to `watch`; NULL disables this. */
void fuzz_stream_watch(void (*watch)(struct stream *s, struct bytes out));

/* Set the identity in the peer's certificate, which is copied. The default is NULL (none). */
void fuzz_stream_identify(struct stream *s, const struct identity *identity);

/* Return true if the peer has ever sent these bytes. */
bool fuzz_stream_said(const struct stream *s, struct bytes what);

/* Return open, started stream number `i` in order of creation, or NULL if there are no more. */
struct stream *fuzz_stream(struct stream_hub *hub, unsigned i);
unsigned fuzz_stream_count(const struct stream_hub *hub);

/* Simulate input from the peer, or the end of the connection. */
void fuzz_stream_feed(struct stream *s, struct bytes bytes);
void fuzz_stream_end(struct stream *s, int status);

#endif
