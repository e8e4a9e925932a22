/* Per-class limits on a client's outstanding requests, so that a full class neither delays nor
 * rejects requests of another.
 *
 *     (new) --> UNSENT <--> FLIGHT --> SETTLED
 *
 * UNSENT: in the send queue. FLIGHT: sent, no response yet. SETTLED: waiting in the cluster's queue
 * for the final response. A request can leave from any state.
 *
 * Pure: this module only counts. */
#ifndef HOLDFAST_CLIENT_BULKHEAD_H
#define HOLDFAST_CLIENT_BULKHEAD_H

#include "raftstore/client/class.h"

#include <stdint.h>

extern const char *const bulkhead_class_names[CLIENT_CLASSES]; /* "read", ... */

enum bulkhead_place { BULKHEAD_UNSENT, BULKHEAD_FLIGHT, BULKHEAD_SETTLED, BULKHEAD_PLACES };

struct bulkhead_limit {
    unsigned flight_max;
    /* Limit on the class's unsent, in-flight and waiting requests together; further requests are
     * rejected. */
    unsigned all_max;
};

struct bulkhead {
    struct bulkhead_limit limits[CLIENT_CLASSES];
    unsigned n[CLIENT_CLASSES][BULKHEAD_PLACES];
    uint64_t n_refused[CLIENT_CLASSES];
};

/* Initialize the limits: `flight_max` writes may be in flight, and half as many (at least one)
 * commands each of the classes CLIENT_WAIT and CLIENT_UPKEEP. */
void bulkhead_init(struct bulkhead *b, unsigned flight_max);

/* Count a new unsent request. Return: false if its class is at the limit; the rejection is then
 * counted in n_refused. */
bool bulkhead_enter(struct bulkhead *b, enum client_class class);

/* Count a new unsent request regardless of the limits. For the client's internal commands. */
void bulkhead_force(struct bulkhead *b, enum client_class class);

/* Return true if another request of the class may be sent. */
bool bulkhead_has_room(const struct bulkhead *b, enum client_class class);

/* Update the counts when a request changes state (unsent, in flight, or waiting for a lock). `from`
 * may equal `to`. */
void bulkhead_move(struct bulkhead *b,
                   enum client_class class,
                   enum bulkhead_place from,
                   enum bulkhead_place to);

/* Remove a request that has completed or was abandoned. */
void bulkhead_leave(struct bulkhead *b, enum client_class class, enum bulkhead_place from);

/* Return the number of requests of a class in all states. */
unsigned bulkhead_n(const struct bulkhead *b, enum client_class class);

#endif
