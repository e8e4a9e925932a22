/* Strict unpadded base64url encoding (RFC 4648 section 5, as used by RFC 7515).
 *
 * The decoder rejects padding, white space, other alphabets, impossible lengths and nonzero
 * trailing bits, so each byte string has exactly one encoding.  Nettle's decoder cannot replace it,
 * because that one skips white space and requires padding. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CODEC_BASE64URL_H
#define HOLDFAST_TOOLS_GATEWAY_CODEC_BASE64URL_H

#include "raftstore/base/buf.h"
#include "raftstore/base/bytes.h"

/* Decode `text` and append it to `out`. Return: 0; -EINVAL if invalid, leaving `out` unchanged. */
int base64url_decode(struct bytes text, struct buf *out);

/* Encode and append to `out`. */
void base64url_encode(struct bytes data, struct buf *out);

#endif
