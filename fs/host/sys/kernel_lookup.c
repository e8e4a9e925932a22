#include "fs/host/sys/kernel_lookup.h"

#include "raftstore/base/proc.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/utsname.h>

/* The first kernel that returns the error of a failed revalidation instead of repeating it. */
#define FIRST_FIXED_RELEASE "7.3"

bool kernel_repeats_lookups(void)
{
    struct utsname kernel;
    return uname(&kernel) == 0 && strverscmp(kernel.release, FIRST_FIXED_RELEASE) < 0;
}

/* The calls that remove a name are not listed instead, because they have other numbers in 32-bit
 * programs. */
static const long non_removing_calls[] = {
    SYS_statx,      SYS_fstat, SYS_openat, SYS_chdir,  SYS_faccessat, SYS_mkdirat, SYS_symlinkat,
    SYS_linkat,
#ifdef SYS_newfstatat
    SYS_newfstatat,
#endif
#ifdef SYS_faccessat2
    SYS_faccessat2,
#endif
#ifdef SYS_open
    SYS_stat,       SYS_lstat, SYS_open,   SYS_access, SYS_mkdir,     SYS_symlink, SYS_link,
#endif
};

bool kernel_call_may_remove(uint32_t tid)
{
    char text[16];
    if (tid == 0 || proc_read(tid, "syscall", text, sizeof text) <= 0)
        return true;
    long call = strtol(text, NULL, 10);
    for (size_t i = 0; i < sizeof non_removing_calls / sizeof non_removing_calls[0]; i++) {
        if (call == non_removing_calls[i])
            return false;
    }
    return true;
}
