/* Converts deadlines from cluster time to the local CLOCK_BOOTTIME. See "Deadlines" in client.h.
 * Pure. */
#ifndef HOLDFAST_CLIENT_DEADLINE_H
#define HOLDFAST_CLIENT_DEADLINE_H

#include <stdint.h>

/* A reference point between the two clocks: a local time, and the cluster time in the response to a
 * request that was first sent at or after that local time. */
struct deadline_pair {
    uint64_t sent_boot_ns;
    uint64_t stamp_ns; /* Cluster time of the response; 0 = no reference point yet. */
};

/* Replace the clock reference point `best` with (`sent_boot_ns`, `stamp_ns`) if that converts
 * cluster deadlines to later local times.
 *
 * A cluster deadline D converts to the local time sent + (D - stamp) * 127/128 - 5 ms, where 1/128
 * and 5 ms allow for clock drift. The point with the greater sent - stamp * 127/128 is therefore
 * better for every D. */
void deadline_learn(struct deadline_pair *best, uint64_t sent_boot_ns, uint64_t stamp_ns);

/* Return the boot time until which a hold that expires at cluster time `deadline_ns` is safe to
 * use.
 * Return: 0 without a pair or deadline; 1 (long past) if it had expired at the pair's stamp.
 * Saturates at UINT64_MAX. */
uint64_t deadline_boot_ns(const struct deadline_pair *pair, uint64_t deadline_ns);

/* Return the local time at which a lock must count as lost so that `grace_ms` remain before it
 * expires at `end_boot_ns`, a result of deadline_boot_ns().  0 (unknown) stays 0; a time before
 * boot becomes 1 (long past). */
uint64_t deadline_before_grace(uint64_t end_boot_ns, uint64_t grace_ms);

/* The inverse of deadline_before_grace(). */
uint64_t deadline_after_grace(uint64_t deadline_boot_ns, uint64_t grace_ms);

/* Return the end of the grace period of a hold that is lost at `now_boot_ns`.
 *
 * The period starts at the hold's deadline if that is earlier, because the cluster does not wait
 * for a client that notices the loss late.  It is shortened by the clock drift allowance, and
 * leaves the caller time to kill the holder before the hold expires.
 *
 * @deadline_boot_ns: 0 if the hold has none. */
uint64_t deadline_grace_end(uint64_t deadline_boot_ns, uint64_t now_boot_ns, uint64_t grace_ms);

/* Return when to start killing this many processes, given the result of deadline_grace_end().
 * The result is 0 only if `grace_end_boot_ns` is. */
uint64_t deadline_kill_start(uint64_t grace_end_boot_ns, uint64_t n_processes);

/* Return how long a count of a job's processes may be used.  The job can grow, so this time shrinks
 * as `kill_boot_ns`, the result of deadline_kill_start() for that count, approaches. */
uint64_t deadline_recount_ns(uint64_t kill_boot_ns, uint64_t now_boot_ns);

#endif
