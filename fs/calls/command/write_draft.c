#include "fs/calls/command/write_draft.h"

#include <string.h>

void draft_begin(struct lease *lease)
{
    lease->draft_state = DRAFT_EXACT;
    lease_changed(lease);
}

void draft_truncate(struct lease *lease, uint64_t size)
{
    struct buf *draft = &lease->draft;
    if (size == 0 || size > DRAFT_BYTES_MAX || !user_charge_fits(&lease->charge, size)) {
        lease->draft_state = size == 0 ? DRAFT_EXACT : DRAFT_TOO_LONG;
        lease->is_draft_truncated = true;
        buf_deinit(draft);
    } else if (lease->draft_state == DRAFT_EXACT) {
        if (size > draft->size)
            memset(buf_reserve(draft, size - draft->size), 0, size - draft->size);
        if (size < draft->size) { /* The charge must cover the memory that the draft keeps. */
            draft->data = xrealloc(draft->data, size);
            draft->size_alloc = size;
        }
        draft->size = size;
    }
    user_charge_set(&lease->charge, draft->size);
    lease_changed(lease);
}

void draft_overwrite(struct buf *text, struct bytes data, uint64_t offset)
{
    size_t end = offset + data.size;
    if (end > text->size) {
        memset(buf_reserve(text, end - text->size), 0, end - text->size);
        text->size = end;
    }
    if (data.size > 0)
        memcpy(text->data + offset, data.data, data.size);
}

void draft_drop(struct lease *lease)
{
    lease->draft_state = DRAFT_NONE;
    lease->is_draft_truncated = false;
    buf_deinit(&lease->draft);
    user_charge_set(&lease->charge, 0);
    lease_changed(lease);
}

void draft_write(struct lease *lease, struct bytes data, uint64_t offset, bool is_append)
{
    uint64_t start = is_append ? lease->draft.size : offset;
    if (start + data.size > lease->draft.size)
        draft_truncate(lease, start + data.size);
    if (lease->draft_state == DRAFT_EXACT)
        memcpy(lease->draft.data + start, data.data, data.size);
    lease_changed(lease);
}
