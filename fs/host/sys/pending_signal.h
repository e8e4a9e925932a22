/* Tells why the kernel has interrupted a request, which FUSE does not report. */
#ifndef HOLDFAST_FS_HOST_SYS_PENDING_SIGNAL_H
#define HOLDFAST_FS_HOST_SYS_PENDING_SIGNAL_H

#include <stdint.h>

/* Return true if the thread is known to have no pending signal that ends or stops it. */
bool pending_signal_is_harmless(uint32_t tid);

#endif
