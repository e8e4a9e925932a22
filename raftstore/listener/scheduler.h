/* Round-robin admission of requests, so that a busy client cannot delay the others.
 *
 * The replica serves requests in order of arrival.  The scheduler keeps that queue short: it admits
 * requests until their costs fill a window.  Further requests wait in one FIFO queue for each flow
 * (a connection), and the flows take turns when the window has room again.  A flow with nothing in
 * flight is admitted even if the window is full, so a client that sends one request at a time never
 * waits here.
 *
 * A request also leaves its queue after `wait_ns`, or when the queue exceeds its
 * share of `bytes_max`.  The caller decides whether to reject or to execute it.
 *
 * This module does no I/O and reads no clock. */
#ifndef HOLDFAST_LISTENER_SCHEDULER_H
#define HOLDFAST_LISTENER_SCHEDULER_H

#include "raftstore/base/bytes.h"

#include <stdint.h>
#include <sys/queue.h>

#define SCHEDULER_BYTES_MAX (16u * 1024 * 1024)

/* A queued request.  The caller frees it with free() after the scheduler has returned it. */
struct scheduled {
    STAILQ_ENTRY(scheduled) flow_link;
    TAILQ_ENTRY(scheduled) age_link;
    struct flow *flow;
    uint64_t arrived_ns;
    size_t size;
    uint8_t frame[];
};

struct flow {
    TAILQ_ENTRY(flow) link; /* In scheduler.round while `queue` is not empty. */
    STAILQ_HEAD(, scheduled) queue;
    size_t queued_bytes;
    unsigned in_flight; /* Total cost of this flow's requests in flight. */
    void *owner;
};

struct scheduler {
    TAILQ_HEAD(, flow) round;       /* Flows with queued requests; the first one is next. */
    TAILQ_HEAD(, scheduled) by_age; /* All queued requests, oldest first. */
    unsigned n_round;
    unsigned window;
    uint64_t wait_ns;
    size_t bytes_max; /* For all queues together; at first SCHEDULER_BYTES_MAX. */
    /* Total cost of all requests in flight, including those of flows that no longer exist. */
    unsigned in_flight;
};

void scheduler_init(struct scheduler *s, unsigned window, uint64_t wait_ns);
void flow_init(struct flow *f, void *owner);

/* Return true if a new request of flow `f` (a connection) may start without being queued. */
bool scheduler_admits(const struct scheduler *s, const struct flow *f);

/* Count a request of `size_bytes` as in flight.  Return its cost, for scheduler_finish(). */
unsigned scheduler_start(struct scheduler *s, struct flow *f, size_t size_bytes);

/* Count a request as complete.  `f` is NULL if its flow (the connection) no longer exists. */
void scheduler_finish(struct scheduler *s, struct flow *f, unsigned cost);

/* Append a copy of `frame` to the flow's queue. */
void scheduler_enqueue(struct scheduler *s, struct flow *f, uint64_t now_ns, struct bytes frame);

/* Each scheduler_take*() function removes a request from the front of its flow's queue, or returns
 * NULL. */

/* Dequeue the next request in round-robin order. Return NULL if there is none or the limit on
 * requests in flight is reached. */
struct scheduled *scheduler_take_next(struct scheduler *s);
/* Dequeue the oldest request if it has been queued for the scheduler's `wait_ns`, or return
 * NULL. */
struct scheduled *scheduler_take_late(struct scheduler *s, uint64_t now_ns);
/* Dequeue the flow's oldest request if its queue exceeds its share of `bytes_max`;
 * otherwise return NULL. */
struct scheduled *scheduler_take_excess(struct scheduler *s, struct flow *f);
/* Dequeue the flow's oldest request, or return NULL. The caller must empty a flow before it frees
 * it. */
struct scheduled *scheduler_take(struct scheduler *s, struct flow *f);

/* Return the time from which scheduler_take_next() or scheduler_take_late() returns a request:
 * 0 if the limit on requests in flight allows one now, UINT64_MAX if nothing is queued. */
uint64_t scheduler_due_ns(const struct scheduler *s);

#endif
