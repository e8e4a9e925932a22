#include "fs/sys/kernel_lookup.h"

#include <string.h>
#include <sys/utsname.h>

/* The first kernel that returns the error of a failed revalidation instead of repeating it. */
#define FIRST_FIXED_RELEASE "7.3"

bool kernel_repeats_lookups(void)
{
    struct utsname kernel;
    return uname(&kernel) == 0 && strverscmp(kernel.release, FIRST_FIXED_RELEASE) < 0;
}
