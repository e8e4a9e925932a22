#include "fs/host/job/journal.h"

/* The stamps of the slot at a position.  A reader cannot wait for a writer that may be dead, so it
 * marks an unfinished slot as skipped, and the writer takes another. */
#define SKIPPED(position) (2 * (position) + 1)
#define WRITTEN(position) (2 * (position) + 2)

void journal_add_order(struct job_journal *j, const struct stop_order *order)
{
    uint64_t at;
    do {
        at = j->n_orders++;
        j->slots[at % JOURNAL_ORDERS].order = *order;
    } while (atomic_exchange(&j->slots[at % JOURNAL_ORDERS].stamp, WRITTEN(at)) == SKIPPED(at));
}

static bool read_next(struct job_journal *j, uint64_t *position, struct stop_order *ret)
{
    while (*position < j->n_orders) {
        uint64_t at = (*position)++, stamp = j->slots[at % JOURNAL_ORDERS].stamp;
        if (stamp < SKIPPED(at))
            (void)atomic_compare_exchange_strong(&j->slots[at % JOURNAL_ORDERS].stamp, &stamp,
                                                 SKIPPED(at));
        *ret = j->slots[at % JOURNAL_ORDERS].order;
        if (stamp == WRITTEN(at) && j->n_orders - at <= JOURNAL_ORDERS)
            return true;
    }
    return false;
}

/* @end: the position after the order. */
static bool is_obsolete(struct job_journal *j, const struct stop_order *order, uint64_t end)
{
    struct stop_order earlier;
    uint64_t position = order->basis;
    while (order->role == ROLE_HOLDER && read_next(j, &position, &earlier) && position < end) {
        if (earlier.role == ROLE_NONE && earlier.process.pid == order->process.pid &&
            order->plan.event_boot_ns <= earlier.plan.event_boot_ns)
            return true;
    }
    return false;
}

bool journal_next_order(struct job_journal *j, uint64_t *position, struct stop_order *ret)
{
    while (read_next(j, position, ret)) {
        if (!is_obsolete(j, ret, *position))
            return true;
    }
    return false;
}

struct stop_receipt *journal_receipt(struct job_journal *j,
                                     struct process_id process,
                                     uint64_t lock,
                                     uint64_t event_boot_ns)
{
    struct stop_receipt *r = j->receipts;
    for (uint64_t i = 0; i < j->n_receipts && i < JOURNAL_RECEIPTS; i++, r++) {
        if (r->process.pid == process.pid && r->lock == lock && r->event_boot_ns == event_boot_ns)
            return r;
    }
    r = &j->receipts[j->n_receipts++ % JOURNAL_RECEIPTS];
    r->until_boot_ns = 0; /* A crash must not leave the new work marked as done. */
    atomic_thread_fence(memory_order_release);
    *r = (struct stop_receipt){process, lock, event_boot_ns, 0};
    return r;
}

bool journal_has_signaled(const struct job_journal *j, struct process_id process)
{
    const struct stop_receipt *r = j->receipts;
    for (uint64_t i = 0; i < j->n_receipts && i < JOURNAL_RECEIPTS; i++, r++) {
        if (r->process.pid == process.pid && r->lock == 0 && r->until_boot_ns != 0 &&
            process_start_matches(r->process, process.start))
            return true;
    }
    return false;
}
