/* The results that a mount serves from memory. */
#ifndef HOLDFAST_FS_REPORT_CACHE_STATE_H
#define HOLDFAST_FS_REPORT_CACHE_STATE_H

#include <stdint.h>

struct cache_state {
    bool
        root_stale; /* The root's cached attributes may be stale (fs/report/cache/root_getattr.h). */
    /* Twice the latency of the last query of the root directory; a lower bound for the timeout of
     * the next one. */
    uint64_t root_timeout_ms;
    struct absent_names
        *absent_names; /* Revalidations that got ENOENT (fs/report/cache/absent_name.h). */
    struct last_lookups *last_lookups; /* Recent responses (fs/report/cache/last_lookup.h). */
    struct dir_refresh *dir_refresh;   /* Busy directories (fs/report/cache/dir_refresh.h). */
};

#endif
