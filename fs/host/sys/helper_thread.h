/* Runs a system call that may wait for the mount itself, without risk to the event loop.
 *
 * The kernel locks parts of a process while that process waits for a FUSE reply, so a call that
 * inspects it can deadlock the mount (docs/internals/libraries.md).  No check before the call
 * prevents that, and no signal handler interrupts it.  A helper thread therefore makes the call.  The
 * caller waits while the helper is runnable, and abandons it after a few milliseconds of sleep, so a
 * busy CPU does not change the result.
 *
 * Only one thread of a process may use this module, and only that thread may fork. */
#ifndef HOLDFAST_FS_HOST_SYS_HELPER_THREAD_H
#define HOLDFAST_FS_HOST_SYS_HELPER_THREAD_H

#include <stddef.h>
#include <stdint.h>

#define HELPER_DATA_BYTES 2048u

/* Run `call` on a copy of `data`, and copy the result back.  The function may outlive this call and
 * has its own descriptor table, so it must use only that copy and the files that it opens.
 *
 * @key: identifies the lock that `call` may wait for.  While a helper waits with the same function
 * and key, no other one starts.
 * Return: false, with `data` unchanged, if the call is blocked. */
bool helper_thread_run(void (*call)(void *data), uint64_t key, void *data, size_t size);

#endif
