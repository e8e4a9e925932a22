/* The flock and fcntl locks that a change relies on (lock_command.fences).
 *
 * A list is one byte with the number of entries, followed by the entries.  Each entry has the three
 * fields of struct fence_entry in little-endian order. */
#ifndef HOLDFAST_RAFTSTORE_BASE_FENCE_LIST_H
#define HOLDFAST_RAFTSTORE_BASE_FENCE_LIST_H

#include "raftstore/base/bytes.h"

#include <assert.h>
#include <endian.h>

#define FENCE_LIST_MAX 32u

struct fence_entry {
    uint64_t owner_hash; /* bytes_hash() of the owner string. */
    /* The number of bytes that the owner holds, minus 1.  A break can end one of several ranges. */
    uint64_t span;
    uint64_t token; /* The owner's latest grant.  It only saves a search. */
};

/* An entry with this bit in `token` describes a lost lock, whose file the change must not reach
 * under any name.  The other bits are the file's id.  If that is 0, the lock was on a name: `span`
 * is then the id of its directory, and `owner_hash` the hash of its last component. */
#define FENCE_LOST (UINT64_C(1) << 63)

/* A zeroed struct is an empty list. */
struct fence_list {
    uint8_t n;
    uint8_t entries[FENCE_LIST_MAX][sizeof(struct fence_entry)];
};

static inline void fence_list_add(struct fence_list *list, struct fence_entry e)
{
    assert(list->n < FENCE_LIST_MAX);
    e = (struct fence_entry){htole64(e.owner_hash), htole64(e.span), htole64(e.token)};
    memcpy(list->entries[list->n++], &e, sizeof e);
}

static inline struct fence_entry fence_list_at(const struct fence_list *list, unsigned i)
{
    struct fence_entry e;
    memcpy(&e, list->entries[i], sizeof e);
    return (struct fence_entry){le64toh(e.owner_hash), le64toh(e.span), le64toh(e.token)};
}

static inline struct bytes fence_list_bytes(const struct fence_list *list)
{
    return bytes_of(list, 1 + list->n * sizeof list->entries[0]);
}

/* Return false if `encoded` is empty or malformed. */
static inline bool fence_list_parse(struct bytes encoded, struct fence_list *ret_list)
{
    if (encoded.size == 0 || encoded.size > sizeof *ret_list)
        return false;
    memcpy(ret_list, encoded.data, encoded.size);
    return fence_list_bytes(ret_list).size == encoded.size;
}

#endif
