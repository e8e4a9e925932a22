/* Parses the name of a wait directory (fs/calls/wait/wait.h). */
#ifndef HOLDFAST_FS_HOST_CONFIG_WAIT_SPEC_H
#define HOLDFAST_FS_HOST_CONFIG_WAIT_SPEC_H

#include <stdint.h>

#define WAIT_FOREVER_MS (UINT64_C(1) << 42) /* 139 years, which still fits as nanoseconds. */
#define WAIT_SPEC_FORM                                                                             \
    ".wait=30s, .wait=0 or .wait=forever, optionally followed by ,shared or ,limit=N (1 to 65535)"

struct wait_spec {
    uint64_t ms;    /* At most WAIT_FOREVER_MS. */
    uint32_t limit; /* The slots of a semaphore, or 0. */
    bool is_shared;
};

/* Parse the first component of `path`.  Return: false if it does not have WAIT_SPEC_FORM. */
bool wait_spec_parse(const char *path, struct wait_spec *ret);

#endif
