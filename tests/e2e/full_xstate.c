/* An LD_PRELOAD library that lets User-mode Linux 5.10 to 6.12 run on processors with AMX.
 *
 * That kernel saves a fixed part of a process's extended registers, but the host accepts only a
 * complete set.  The library pads the set; the saved header says which registers are in use. */
#include <dlfcn.h>
#include <elf.h>
#include <stdarg.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/types.h>
#include <sys/uio.h>

static long (*next_ptrace)(enum __ptrace_request request, ...);

[[gnu::constructor]] static void find_ptrace(void)
{
    *(void **)&next_ptrace = dlsym(RTLD_NEXT, "ptrace");
}

long ptrace(enum __ptrace_request request, ...)
{
    static char registers[32768]; /* The kernel has one tracing thread, and small stacks. */
    static struct iovec all = {registers, sizeof registers}; /* The host reduces the length. */
    va_list arguments;
    va_start(arguments, request);
    pid_t pid = va_arg(arguments, pid_t);
    long address = va_arg(arguments, long);
    struct iovec *data = va_arg(arguments, void *);
    va_end(arguments);
    if (request == PTRACE_SETREGSET && (int)address == NT_X86_XSTATE &&
        (all.iov_len < sizeof registers ||
         next_ptrace(PTRACE_GETREGSET, pid, address, &all) == 0) &&
        data->iov_len < all.iov_len) {
        memcpy(registers, data->iov_base, data->iov_len);
        data = &all;
    }
    return next_ptrace(request, pid, address, data);
}
