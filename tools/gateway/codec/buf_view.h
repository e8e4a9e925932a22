/* Access to the contents of a buffer as `struct bytes`. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CODEC_BUF_VIEW_H
#define HOLDFAST_TOOLS_GATEWAY_CODEC_BUF_VIEW_H

#include "raftstore/base/buf.h"

/* Return a view of the buffer's contents, valid until the buffer changes. */
static inline struct bytes buf_bytes(const struct buf *b)
{
    return bytes_of(b->data, b->size);
}

#endif
