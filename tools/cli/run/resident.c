/* Keeps the guard able to act when its job has used up the memory of their control group.  A page fault
 * can then wait indefinitely.
 *
 * mlockall(2) would load all shared libraries, and exceeds an ordinary user's limit of 8 MiB.  Failures
 * are ignored, because a container may allow less than that. */
#include "tools/cli/run/run.h"

#include <errno.h>
#include <link.h>
#include <malloc.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#define HEAP_BYTES  (256u * 1024u) /* Enough for a scan of several thousand processes. */
#define STACK_BYTES (64u * 1024u)

static int lock_object(struct dl_phdr_info *object, size_t size, void *arg)
{
    const char *name = object->dlpi_name;
    (void)size;
    (void)arg;
    if (name[0] != '\0' && strstr(name, "/libc.") == NULL && strstr(name, "/ld-") == NULL)
        return 0;
    for (unsigned i = 0; i < object->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[i];
        if (segment->p_type == PT_LOAD)
            (void)mlock((const void *)(object->dlpi_addr + segment->p_vaddr), segment->p_memsz);
    }
    return 0;
}

void resident_lock_memory(const void *shared, size_t size)
{
    char stack[STACK_BYTES] = "";
    (void)mallopt(M_MMAP_MAX, 0);
    (void)mallopt(M_TRIM_THRESHOLD, -1);
    void *volatile reserve = malloc(HEAP_BYTES);
    free(reserve);
    size_t heap_bytes = mallinfo2().arena;
    (void)mlock(stack, sizeof stack);
    (void)mlock(shared, size);
    (void)mlock(&errno, sizeof errno);
    (void)mlock((const char *)sbrk(0) - heap_bytes, heap_bytes);
    (void)dl_iterate_phdr(lock_object, NULL);
}
