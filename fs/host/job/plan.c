#include "fs/host/job/plan.h"

#include "raftstore/base/clock.h"
#include "raftstore/client/deadline.h"

#include <signal.h>

#define SHUTDOWN_MS 20000u /* Less than TimeoutStopSec= of holdfast-mount@.service. */

struct stop_plan stop_plan(const struct options *o, struct stop_cause cause, uint64_t now_boot_ns)
{
    bool has_expired = cause.deadline_boot_ns > 1 && cause.deadline_boot_ns <= now_boot_ns;
    struct stop_plan p = {
        .signal = o->lost_signal,
        .event_boot_ns = has_expired ? cause.deadline_boot_ns : now_boot_ns,
        .kill_boot_ns = deadline_grace_end(cause.deadline_boot_ns, now_boot_ns, cause.grace_ms)};
    if (cause.reason == LOSS_SHUTDOWN) {
        p.signal = p.signal != 0 ? p.signal : SIGTERM;
        p.kill_boot_ns = now_boot_ns + (o->grace_ms != 0 ? o->grace_ms : SHUTDOWN_MS) * NS_PER_MS;
    } else if (cause.reason == LOSS_UNCONFIRMED || o->is_unprotected) {
        p.signal = SIGKILL; /* No lock-delay excludes other clients while the job cleans up. */
    }
    if (p.signal == SIGKILL || cause.is_past_grace)
        p.kill_boot_ns = now_boot_ns;
    return p;
}
