/* Short requests of the kernel that have been dealt with and wait for their answer.
 *
 * Nearly all that the mount is asked is one of these for a moment.  They lie in plain memory that outlives the daemon, behind
 * the landing of messages: as good as a record (fs/recovery/inflight.h), and much cheaper.  What finds no place gets a record. */
#ifndef HOLDFAST_FS_RECOVERY_INFLIGHT_SLOTS_H
#define HOLDFAST_FS_RECOVERY_INFLIGHT_SLOTS_H

#include "raftstore/base/bytes.h"

#include <linux/fuse.h>
#include <stdbool.h>
#include <stdint.h>

#define ASIDE_BYTES  16384u /* Of memory, */
#define ASIDE_PLACES 16u    /* for so many. */

struct aside_place;

struct aside {
    struct aside_place *places;
    unsigned n; /* In use, once aside_clear() was called. */
};

/* @memory: ASIDE_BYTES, zero at first, aligned to 8. */
void aside_init(struct aside *a, void *memory);

/* Return: false: it is too long, or there are too many. */
bool aside_put(struct aside *a, const struct fuse_in_header *message, uint64_t since_boot_ns);

/* It is over; nothing happens where it is not there. */
void aside_remove(struct aside *a, uint64_t unique);

/* In another daemon: what lies in one place.
 *
 * @i: below ASIDE_PLACES.
 * @ret_message: until aside_clear(); NULL: nothing.
 * Return: 0; -EBADMSG: it is damaged. */
int aside_at(const struct aside *a,
             unsigned i,
             const struct fuse_in_header **ret_message,
             uint64_t *ret_since_boot_ns);

/* Forget all of them. */
void aside_clear(struct aside *a);

#endif
