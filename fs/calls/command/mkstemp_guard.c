#include "fs/calls/command/mkstemp_guard.h"

#include "raftstore/base/bytes.h"

bool mkstemp_guard_count(struct mkstemp_guard *s, uint32_t thread, const char *path)
{
    struct mkstemp_search *search = &s->places[thread % MKSTEMP_GUARD_THREADS];
    /* A collision is harmless: it only resets the count of refused names. */
    uint64_t hash = bytes_hash(BYTES_HASH_BEGIN, bytes_str(path));
    if (search->n == 0 || search->thread != thread || search->first == hash)
        *search = (struct mkstemp_search){.first = hash, .thread = thread};
    if (++search->n < MKSTEMP_GUARD_NAMES_MAX)
        return false;
    search->n = 0;
    return true;
}
