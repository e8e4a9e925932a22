/* Fixed slots that preserve short FUSE requests across a daemon crash while they wait for a reply.
 *
 * Almost every request waits briefly.  The slots are in shared memory after the buffer for reading
 * /dev/fuse, and are much cheaper than a record in the mount's saved state
 * (fs/program/recovery/inflight.h).  A request that fits in no slot gets such a record instead. */
#ifndef HOLDFAST_FS_PROGRAM_RECOVERY_INFLIGHT_SLOTS_H
#define HOLDFAST_FS_PROGRAM_RECOVERY_INFLIGHT_SLOTS_H

#include "raftstore/base/bytes.h"

#include <linux/fuse.h>
#include <stdint.h>

#define INFLIGHT_SLOTS_BYTES 16384u /* Total size of the slots. */
#define INFLIGHT_SLOTS_COUNT 16u    /* Number of slots. */

struct inflight_slot;

struct inflight_slots {
    struct inflight_slot *places;
    unsigned n; /* Number of slots in use; valid after inflight_slots_clear(). */
};

/* Use `memory` for the slots.  It must have INFLIGHT_SLOTS_BYTES, be 8-byte aligned, and be zeroed
 * for a new mount. */
void inflight_slots_init(struct inflight_slots *a, void *memory);

/* Copy a request into a free slot.  Return: false if it is too long or all slots are in use. */
bool inflight_slots_put(struct inflight_slots *a,
                        const struct fuse_in_header *message,
                        uint64_t since_boot_ns);

/* Free the slot of a request.  Does nothing if the request has none. */
void inflight_slots_remove(struct inflight_slots *a, uint64_t unique);

/* In a restarted daemon, get the request in slot `i`, which must be below INFLIGHT_SLOTS_COUNT.
 *
 * @ret_message: NULL if the slot is free; otherwise valid until inflight_slots_clear().
 * Return: 0, or -EBADMSG if the slot is corrupt. */
int inflight_slots_at(const struct inflight_slots *a,
                      unsigned i,
                      const struct fuse_in_header **ret_message,
                      uint64_t *ret_since_boot_ns);

/* Free all slots. */
void inflight_slots_clear(struct inflight_slots *a);

#endif
