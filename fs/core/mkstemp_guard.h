/* Programs that try one name after another until one is free, as mkstemp(3) does, 238 328 times if need be.
 *
 * Where somebody else has the whole directory none is free (fs/file/tree_lock.h), and such a search would keep the
 * cluster busy for minutes.  So the program is told something else than EEXIST in the end.  Who comes back to the first
 * name waits for locks, and searches for nothing.  Pure. */
#ifndef HOLDFAST_FS_CORE_MKSTEMP_GUARD_H
#define HOLDFAST_FS_CORE_MKSTEMP_GUARD_H

#include <stdbool.h>
#include <stdint.h>

#define NAME_SEARCH_MAX 256u /* Names that are tried. */
#define NAME_SEARCHES   64u  /* Threads that are told apart. */

struct name_search {
    uint64_t first; /* Hash of the name that it began with. */
    uint32_t thread;
    unsigned n; /* Names that were refused; 0: it does not search. */
};

/* Zeroed: nobody searches.  A thread that finds its place taken takes it over. */
struct name_searches {
    struct name_search places[NAME_SEARCHES];
};

/* A thread was refused a name.  Return: true: it has tried enough of them, and begins anew. */
bool name_search_is_over(struct name_searches *s, uint32_t thread, const char *path);

#endif
