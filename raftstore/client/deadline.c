#include "raftstore/client/deadline.h"

#include "raftstore/base/clock.h"

#include <sys/param.h>

#define DRIFT_DIVISOR  128u
#define DRIFT_FIXED_NS (5 * NS_PER_MS)
/* Killing the processes of many jobs takes time, and must finish before the locks expire. */
#define KILL_DIVISOR 8u
#define KILL_MAX_NS  (250 * NS_PER_MS)
/* That time suffices for KILL_FEW processes.  Each further one gets about three times its usual cost. */
#define KILL_FEW     250u
#define KILL_EACH_NS (NS_PER_MS / 2)
/* The rest of the time suffices for a job that starts processes several times faster than they die. */
#define RECOUNT_DIVISOR 8u
#define RECOUNT_MIN_NS  (20 * NS_PER_MS)

static __int128 promise(uint64_t sent_boot_ns, uint64_t stamp_ns)
{
    return (__int128)sent_boot_ns * DRIFT_DIVISOR - (__int128)stamp_ns * (DRIFT_DIVISOR - 1);
}

void deadline_learn(struct deadline_pair *best, uint64_t sent_boot_ns, uint64_t stamp_ns)
{
    if (stamp_ns == 0 || sent_boot_ns == 0)
        return;
    if (best->stamp_ns == 0 ||
        promise(sent_boot_ns, stamp_ns) > promise(best->sent_boot_ns, best->stamp_ns))
        *best = (struct deadline_pair){sent_boot_ns, stamp_ns};
}

uint64_t deadline_boot_ns(const struct deadline_pair *pair, uint64_t deadline_ns)
{
    if (pair->stamp_ns == 0 || deadline_ns == 0)
        return 0;
    if (deadline_ns <= pair->stamp_ns)
        return 1;
    uint64_t span = deadline_ns - pair->stamp_ns;
    uint64_t drift = span / DRIFT_DIVISOR + 1 + DRIFT_FIXED_NS; /* + 1: rounded up. */
    uint64_t sum = clock_later_ns(pair->sent_boot_ns, span);
    return sum > drift ? sum - drift : 1;
}

static uint64_t grace_ns(uint64_t grace_ms)
{
    uint64_t span = grace_ms * NS_PER_MS;
    return span - (span + DRIFT_DIVISOR - 1) / DRIFT_DIVISOR;
}

uint64_t deadline_before_grace(uint64_t end_boot_ns, uint64_t grace_ms)
{
    if (end_boot_ns == 0)
        return 0;
    return end_boot_ns > grace_ns(grace_ms) ? end_boot_ns - grace_ns(grace_ms) : 1;
}

uint64_t deadline_after_grace(uint64_t deadline_boot_ns, uint64_t grace_ms)
{
    return deadline_boot_ns + grace_ns(grace_ms);
}

uint64_t deadline_grace_end(uint64_t deadline_boot_ns, uint64_t now_boot_ns, uint64_t grace_ms)
{
    uint64_t kill_ns = MIN(grace_ns(grace_ms) / KILL_DIVISOR, KILL_MAX_NS);
    if (deadline_boot_ns == 0 || deadline_boot_ns >= now_boot_ns + kill_ns)
        return now_boot_ns + grace_ns(grace_ms);
    return deadline_after_grace(deadline_boot_ns, grace_ms) - kill_ns;
}

uint64_t deadline_kill_start(uint64_t grace_end_boot_ns, uint64_t n_processes)
{
    uint64_t lead_ns = n_processes > KILL_FEW ? (n_processes - KILL_FEW) * KILL_EACH_NS : 0;
    return grace_end_boot_ns > lead_ns ? grace_end_boot_ns - lead_ns : MIN(grace_end_boot_ns, 1);
}

uint64_t deadline_recount_ns(uint64_t kill_boot_ns, uint64_t now_boot_ns)
{
    uint64_t left_ns = kill_boot_ns > now_boot_ns ? kill_boot_ns - now_boot_ns : 0;
    return MAX(left_ns / RECOUNT_DIVISOR, RECOUNT_MIN_NS);
}
