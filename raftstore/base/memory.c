#include "raftstore/base/memory.h"

#include <stdlib.h> /* Defines __GLIBC__ on glibc. */

#ifdef __GLIBC__
#include <malloc.h>
#endif

void memory_init(void)
{
#ifdef __GLIBC__
    /* These calls fail harmlessly with a sanitizer's allocator. */
    (void)mallopt(M_MMAP_THRESHOLD, MEMORY_MAPPED_BYTES);
    (void)mallopt(M_TRIM_THRESHOLD, MEMORY_SPARE_BYTES);
#endif
}
