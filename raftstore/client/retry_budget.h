/* A retry budget that keeps clients from overloading a failing cluster with retries.
 *
 * Within any window of RETRY_BUDGET_SPAN_NS, a client retries at most
 *
 *     requests in the window * percent / 100 + floor
 *
 * times. This follows Finagle's RetryBudget; gRPC's retry throttling is similar. The window slides
 * in tenths.
 *
 * Pure. Times are nanoseconds of one clock; a time earlier than the last is treated as the last. */
#ifndef HOLDFAST_CLIENT_RETRY_BUDGET_H
#define HOLDFAST_CLIENT_RETRY_BUDGET_H

#include <stdint.h>

#define RETRY_BUDGET_SPAN_NS UINT64_C(10000000000)
#define RETRY_BUDGET_SLICES  10u

struct retry_budget {
    unsigned percent;
    unsigned floor;      /* Retries always allowed per window. */
    uint64_t slice;      /* Number of the newest time slice (a tenth of the window). */
    uint64_t n_requests; /* Requests in the window. */
    uint64_t n_retries;  /* Retries in the window. */
    uint64_t requests[RETRY_BUDGET_SLICES];
    uint64_t retries[RETRY_BUDGET_SLICES];
    uint64_t n_refused; /* Total retries denied. */
};

void retry_budget_init(struct retry_budget *b, unsigned percent, unsigned floor);

/* Count the first attempt of a request. */
void retry_budget_request(struct retry_budget *b, uint64_t now_ns);

/* Charge one retry if the budget allows it. Return: false if the retry is denied. */
bool retry_budget_take(struct retry_budget *b, uint64_t now_ns);

/* Charge one retry unconditionally, leaving less for other requests. */
void retry_budget_charge(struct retry_budget *b, uint64_t now_ns);

/* Return the number of retries available now. */
uint64_t retry_budget_left(struct retry_budget *b, uint64_t now_ns);

#endif
