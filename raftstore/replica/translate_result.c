/* Encodes the response to a command: a NodeFrame that contains a Result.
 *
 * This is a hot path, so it writes the bytes directly, without protobuf-c. Zero and empty fields
 * are omitted. */
#include "raftstore/replica/translate.h"

#include "raftstore/wire/frame.h"
#include "raftstore/wire/varint.h"

/* Maximum encoded size of a protobuf varint field, including its tag. */
#define NUMBER_BYTES_MAX 11u
#define HEAD_BYTES_MAX   (2u * NUMBER_BYTES_MAX) /* Frame id, plus tag and length of the Result. */
/* Maximum encoded size of a Result, excluding the contents of its byte fields and its tokens. */
#define RESULT_BYTES_MAX (22u * NUMBER_BYTES_MAX)

static uint8_t *put_number(uint8_t *p, unsigned field, uint64_t value)
{
    if (value == 0)
        return p;
    return varint_write(varint_write(p, field << 3), value);
}

/* Write the tag and length of a length-delimited field. */
static uint8_t *put_size(uint8_t *p, unsigned field, size_t size)
{
    return varint_write(varint_write(p, field << 3 | 2), size);
}

static uint8_t *put_bytes(uint8_t *p, unsigned field, struct bytes b)
{
    if (b.size == 0)
        return p;
    p = put_size(p, field, b.size);
    memcpy(p, b.data, b.size);
    return p + b.size;
}

/* Write lock_result.tokens as a packed repeated field. */
static uint8_t *put_tokens(uint8_t *p, unsigned field, const struct lock_result *r)
{
    uint8_t packed[LOCK_TICKETS_MAX * NUMBER_BYTES_MAX], *end = packed;
    if (r->n_tokens == 0)
        return p;
    for (unsigned i = 0; i < r->n_tokens; i++)
        end = varint_write(end, r->tokens[i]);
    return put_bytes(p, field, bytes_of(packed, (size_t)(end - packed)));
}

static uint8_t *put_result(uint8_t *p, const struct lock_result *r, uint64_t index)
{
    p = put_number(p, 1, r->code);
    p = put_number(p, 2, r->stamp_ns);
    p = put_number(p, 3, r->session_id);
    p = put_number(p, 4, r->token);
    p = put_number(p, 5, r->deadline_ns);
    p = put_number(p, 6, r->ttl_ms);
    p = put_bytes(p, 7, r->holder);
    p = put_number(p, 8, r->holder_deadline_ns);
    p = put_number(p, 9, r->repeated);
    p = put_number(p, 10, index);
    p = put_bytes(p, 11, r->holder_path);
    p = put_number(p, 12, r->file_id);
    p = put_number(p, 13, r->path_index);
    p = put_number(p, 14, r->exceeded.resource);
    p = put_number(p, 15, r->exceeded.limit);
    p = put_bytes(p, 16, r->exceeded.user);
    p = put_number(p, 17, r->grant);
    p = put_tokens(p, 18, r);
    p = put_number(p, 19, r->cursor);
    p = put_number(p, 20, r->broken_index);
    return put_number(p, 100, r->exceeded.by_memory);
}

void translate_result(const struct lock_result *result,
                      uint64_t index,
                      uint64_t frame_id,
                      struct buf *out)
{
    size_t mark = frame_begin(out);
    uint8_t *p = buf_reserve(out, HEAD_BYTES_MAX + RESULT_BYTES_MAX + result->holder.size +
                                      result->holder_path.size + result->exceeded.user.size +
                                      (size_t)result->n_tokens * NUMBER_BYTES_MAX);
    /* The Result is encoded here and moved next to the header once its size is known. */
    uint8_t *body = p + HEAD_BYTES_MAX;
    size_t size = (size_t)(put_result(body, result, index) - body);
    p = put_size(put_number(p, 1, frame_id), 3, size);
    memmove(p, body, size);
    out->size = (size_t)(p - out->data) + size;
    frame_end(out, mark);
}
