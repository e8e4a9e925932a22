/* What a daemon is doing, in memory that outlives it.
 *
 * After a crash, the supervisor logs the request that was being handled and does not count the
 * crash as a failure to start.  The next daemon learns whom it must serve first
 * (fs/program/daemon/restart_gate.h). */
#ifndef HOLDFAST_FS_HOST_SYS_CRASH_CONTEXT_H
#define HOLDFAST_FS_HOST_SYS_CRASH_CONTEXT_H

#include <stdint.h>

#define CRASH_CONTEXT_PIDS (1u << 22) /* The kernel's PID_MAX_LIMIT. */

enum request_source { REQUEST_NONE, REQUEST_FUSE, REQUEST_SOCKET };

struct active_request {
    enum request_source source;
    uint32_t uid;
    char operation[24];
};

struct crash_context {
    struct active_request request;
    unsigned n_socket_sessions; /* Clients of the mount's socket that have a session. */
    uint8_t session_pids[CRASH_CONTEXT_PIDS / 8]; /* A bit for the process of each of them. */
};

/* Share the context with the processes that the caller forks from now on. */
void crash_context_share(void);

struct crash_context *crash_context(void);

/* Record the request that is being handled.
 * Return: the previous value, which the caller passes to crash_context_leave(). */
struct active_request
crash_context_enter(enum request_source source, uint32_t uid, const char *operation);
void crash_context_leave(struct active_request previous);

/* Record or look up whether a client of the mount's socket has a session. */
void crash_context_set_session(uint32_t pid, bool has_session);
bool crash_context_has_session(uint32_t pid);

#endif
