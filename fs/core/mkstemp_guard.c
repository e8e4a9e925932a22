#include "fs/core/mkstemp_guard.h"

/* FNV-1a.  A collision only prolongs a search. */
static uint64_t hash_of(const char *path)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (; *path != '\0'; path++)
        hash = (hash ^ (uint8_t)*path) * UINT64_C(0x100000001b3);
    return hash;
}

bool name_search_is_over(struct name_searches *s, uint32_t thread, const char *path)
{
    struct name_search *search = &s->places[thread % NAME_SEARCHES];
    uint64_t hash = hash_of(path);
    if (search->n == 0 || search->thread != thread || search->first == hash)
        *search = (struct name_search){.first = hash, .thread = thread};
    if (++search->n < NAME_SEARCH_MAX)
        return false;
    search->n = 0;
    return true;
}
