#include "fs/core/mkstemp_guard.h"

/* Hash a path with FNV-1a. A collision is harmless: it only resets the count of refused names. */
static uint64_t hash_of(const char *path)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (; *path != '\0'; path++)
        hash = (hash ^ (uint8_t)*path) * UINT64_C(0x100000001b3);
    return hash;
}

bool mkstemp_guard_count(struct mkstemp_guard *s, uint32_t thread, const char *path)
{
    struct mkstemp_search *search = &s->places[thread % MKSTEMP_GUARD_THREADS];
    uint64_t hash = hash_of(path);
    if (search->n == 0 || search->thread != thread || search->first == hash)
        *search = (struct mkstemp_search){.first = hash, .thread = thread};
    if (++search->n < MKSTEMP_GUARD_NAMES_MAX)
        return false;
    search->n = 0;
    return true;
}
