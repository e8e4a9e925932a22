/* Retries have a budget of 20% of the requests of the last ten seconds, plus 100.  Without
 * budget, a request that was rejected for load fails with EBUSY, and one with an unknown outcome
 * waits.  Keepalives, renewals, releases and cancels are exempt.  So is resending after a
 * reconnect or leader change, unless it recurs within 0.5 s. */
#include "raftstore/client/bulkhead.h"

#include <assert.h>

/* Limits on outstanding requests per class.  A full read or write queue drains in about a second.
 * Commands that wait for a lock cost the cluster only memory, so more of them are allowed.  The
 * limit on renewals, releases and cancels (UPKEEP_MAX) is twice the 131072 locks that one session
 * can hold. */
#define READS_FLIGHT 4096u
#define READS_MAX    16384u
#define WRITES_MAX   16384u
#define WAITS_MAX    65536u
#define UPKEEP_MAX   262144u

const char *const bulkhead_class_names[CLIENT_CLASSES] = {
    [CLIENT_READ] = "read",
    [CLIENT_WRITE] = "write",
    [CLIENT_WAIT] = "wait",
    [CLIENT_UPKEEP] = "upkeep",
};

void bulkhead_init(struct bulkhead *b, unsigned flight_max)
{
    unsigned half = flight_max - flight_max / 2;
    *b = (struct bulkhead){.limits = {
                               [CLIENT_READ] = {READS_FLIGHT, READS_MAX},
                               [CLIENT_WRITE] = {flight_max, WRITES_MAX},
                               [CLIENT_WAIT] = {half, WAITS_MAX},
                               [CLIENT_UPKEEP] = {half, UPKEEP_MAX},
                           }};
}

unsigned bulkhead_n(const struct bulkhead *b, enum client_class class)
{
    const unsigned *n = b->n[class];
    return n[BULKHEAD_UNSENT] + n[BULKHEAD_FLIGHT] + n[BULKHEAD_SETTLED];
}

void bulkhead_force(struct bulkhead *b, enum client_class class)
{
    b->n[class][BULKHEAD_UNSENT]++;
}

bool bulkhead_enter(struct bulkhead *b, enum client_class class)
{
    if (bulkhead_n(b, class) >= b->limits[class].all_max) {
        b->n_refused[class]++;
        return false;
    }
    bulkhead_force(b, class);
    return true;
}

bool bulkhead_has_room(const struct bulkhead *b, enum client_class class)
{
    return b->n[class][BULKHEAD_FLIGHT] < b->limits[class].flight_max;
}

void bulkhead_leave(struct bulkhead *b, enum client_class class, enum bulkhead_place from)
{
    assert(b->n[class][from] > 0);
    b->n[class][from]--;
}

void bulkhead_move(struct bulkhead *b,
                   enum client_class class,
                   enum bulkhead_place from,
                   enum bulkhead_place to)
{
    bulkhead_leave(b, class, from);
    b->n[class][to]++;
}
