/* Tells how the running kernel treats a failed LOOKUP, and which system call caused one. */
#ifndef HOLDFAST_FS_HOST_SYS_KERNEL_LOOKUP_H
#define HOLDFAST_FS_HOST_SYS_KERNEL_LOOKUP_H

#include <stdint.h>

/* Return true if this kernel is known to drop a cached name whose LOOKUP fails, and to look it up
 * again within the same system call. */
bool kernel_repeats_lookups(void);

/* Return false if the blocked thread `tid` is known to be inspecting, opening or creating a name.
 * The system call is unknown with io_uring, and if the daemon may not trace the thread.
 *
 * The thread must be waiting for the reply to a LOOKUP or GETATTR, or the call could block. */
bool kernel_call_may_remove(uint32_t tid);

#endif
