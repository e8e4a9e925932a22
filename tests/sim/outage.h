/* Decides from the injected faults whether a client could have kept its session or lease alive. */
#ifndef HOLDFAST_SIM_OUTAGE_H
#define HOLDFAST_SIM_OUTAGE_H

#include "tests/sim/world.h"

/* Sample the paths from each client to a quorum.  Called before each event. */
void outage_observe(struct world *w);
/* Record that a client's process has died, or that it has started. */
void outage_set_running(struct world *w, unsigned client, bool is_running);
/* Record that a client has died, and that no successor resumes its session. */
void outage_forget(struct world *w, unsigned client);
/* Return true if faults explain the expiry of a TTL that the client renews after each third. */
bool outage_may_expire(const struct world *w, unsigned client, uint64_t ttl_ms);
/* Return how much longer such a TTL must last, if it has not yet expired. */
uint64_t outage_renewed_for_ns(const struct world *w, unsigned client, uint64_t ttl_ms);
/* Return the longest time for which faults can have delayed a request that is still pending. */
uint64_t outage_delay_ms(const struct world *w, unsigned client);
/* Return true if a result of outage_delay_ms() exceeds that of a healthy cluster. */
bool outage_is_fault(uint64_t delay_ms);
/* Return true if no leader has a quorum, or if the quorum is at most two samples old. */
bool outage_lacks_quorum(struct world *w);
/* Fail the run unless faults explain why the client has no valid session now. */
void outage_check_session_loss(struct world *w, unsigned client, uint64_t ttl_ms);

#endif
