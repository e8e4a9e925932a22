#include "fs/host/job/loss_log.h"

#include "raftstore/base/log.h"
#include "raftstore/base/protocol.h"

#include <assert.h>
#include <inttypes.h>

enum loss_reason loss_reason_of_code(uint32_t code)
{
    switch (code) {
    case LOCK_EXPIRED:
        return LOSS_EXPIRED;
    case LOCK_BROKEN:
        return LOSS_BROKEN;
    case LOCK_RELEASED:
        return LOSS_RELEASED;
    default:
        return LOSS_UNKNOWN;
    }
}

static void log_loss(
    const char *message, struct bytes path, uint64_t token, uint32_t pid, struct loss_cause cause)
{
    static const char *const names[] = {
        [LOSS_UNKNOWN] = "unknown",         [LOSS_EXPIRED] = "expired",
        [LOSS_BROKEN] = "broken",           [LOSS_RELEASED] = "released",
        [LOSS_RENAMED] = "renamed",         [LOSS_UNMOUNTED] = "unmounted",
        [LOSS_UNCONFIRMED] = "unconfirmed",
    };
    assert(cause.reason < sizeof names / sizeof names[0]);
    if (cause.denial != NULL) {
        LOG_WARN(message, "path=%s token=%" PRIu64 " reason=denied why=%s pid=%u", log_quote(path),
                 token, log_quote(bytes_str(cause.denial)), pid);
        return;
    }
    bool has_requester = cause.broken_by.size > 0, has_reason = cause.break_reason.size > 0;
    LOG_WARN(message, "path=%s token=%" PRIu64 " reason=%s%s%s%s%s pid=%u", log_quote(path), token,
             names[cause.reason], has_requester ? " by=" : "",
             has_requester ? log_quote(cause.broken_by) : "", has_reason ? " break_reason=" : "",
             has_reason ? log_quote(cause.break_reason) : "", pid);
}

void loss_log_lock(struct bytes path, uint64_t token, uint32_t pid, struct loss_cause cause)
{
    log_loss("lock lost", path, token, pid, cause);
}

void loss_log_lease(struct bytes path, uint64_t token, uint32_t pid, struct loss_cause cause)
{
    log_loss("hold lost", path, token, pid, cause);
}
