#include "fs/program/recovery/inflight_slots.h"

#include <errno.h>
#include <stdatomic.h>
#include <string.h>

struct inflight_slot {
    /* FUSE request ID; 0 if the slot is free.  Written last, so that a daemon that is killed at any
     * instruction never leaves a half-filled slot in use. */
    _Atomic uint64_t unique;
    uint64_t since_boot_ns;
    uint8_t message[INFLIGHT_SLOTS_BYTES / INFLIGHT_SLOTS_COUNT - 2 * sizeof(uint64_t)];
};
static_assert(sizeof(struct inflight_slot) * INFLIGHT_SLOTS_COUNT == INFLIGHT_SLOTS_BYTES,
              "the slots must fill INFLIGHT_SLOTS_BYTES exactly");

void inflight_slots_init(struct inflight_slots *a, void *memory)
{
    *a = (struct inflight_slots){.places = memory};
}

static struct inflight_slot *find(const struct inflight_slots *a, uint64_t unique)
{
    for (unsigned i = 0; i < INFLIGHT_SLOTS_COUNT; i++)
        if (a->places[i].unique == unique)
            return &a->places[i];
    return NULL;
}

bool inflight_slots_put(struct inflight_slots *a,
                        const struct fuse_in_header *message,
                        uint64_t since_boot_ns)
{
    struct inflight_slot *p = a->n < INFLIGHT_SLOTS_COUNT ? find(a, 0) : NULL;
    if (p == NULL || message->len > sizeof p->message)
        return false;
    p->since_boot_ns = since_boot_ns;
    memcpy(p->message, message, message->len);
    atomic_store_explicit(&p->unique, message->unique, memory_order_release);
    a->n++;
    return true;
}

void inflight_slots_remove(struct inflight_slots *a, uint64_t unique)
{
    struct inflight_slot *p = a->n > 0 && unique != 0 ? find(a, unique) : NULL;
    if (p == NULL)
        return;
    atomic_store_explicit(&p->unique, 0, memory_order_release);
    a->n--;
}

int inflight_slots_at(const struct inflight_slots *a,
                      unsigned i,
                      const struct fuse_in_header **ret_message,
                      uint64_t *ret_since_boot_ns)
{
    const struct inflight_slot *p = &a->places[i];
    const struct fuse_in_header *message = (const struct fuse_in_header *)p->message;
    *ret_message = NULL;
    if (p->unique == 0)
        return 0;
    if (message->unique != p->unique || message->len < sizeof *message ||
        message->len > sizeof p->message)
        return -EBADMSG;
    *ret_message = message;
    *ret_since_boot_ns = p->since_boot_ns;
    return 0;
}

void inflight_slots_clear(struct inflight_slots *a)
{
    for (unsigned i = 0; i < INFLIGHT_SLOTS_COUNT; i++)
        atomic_store_explicit(&a->places[i].unique, 0, memory_order_release);
    a->n = 0;
}
