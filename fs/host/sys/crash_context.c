#include "fs/host/sys/crash_context.h"

#include <string.h>
#include <sys/mman.h>

static struct crash_context unshared, *context = &unshared;

void crash_context_share(void)
{
    void *p =
        mmap(NULL, sizeof *context, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (p != MAP_FAILED)
        context = p;
}

struct crash_context *crash_context(void)
{
    return context;
}

struct active_request
crash_context_enter(enum request_source source, uint32_t uid, const char *operation)
{
    struct active_request previous = context->request, next = {.source = source, .uid = uid};
    memcpy(next.operation, operation, strnlen(operation, sizeof next.operation - 1));
    context->request = next;
    return previous;
}

void crash_context_leave(struct active_request previous)
{
    context->request = previous;
}

void crash_context_set_session(uint32_t pid, bool has_session)
{
    uint8_t *byte = &context->session_pids[pid % CRASH_CONTEXT_PIDS / 8];
    *byte = (uint8_t)(has_session ? *byte | 1u << pid % 8 : *byte & ~(1u << pid % 8));
}

bool crash_context_has_session(uint32_t pid)
{
    return (context->session_pids[pid % CRASH_CONTEXT_PIDS / 8] >> pid % 8 & 1) != 0;
}
