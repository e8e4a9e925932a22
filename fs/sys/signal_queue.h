/* Sends signals to processes that have lost a lock (mount option `lost=`), and retries those that
 * fail for lack of resources.
 *
 * Signals are delivered in the order of the calls, so SIGCONT never overtakes SIGSTOP. */
#ifndef HOLDFAST_FS_SYS_SIGNAL_QUEUE_H
#define HOLDFAST_FS_SYS_SIGNAL_QUEUE_H

#include "fs/sys/process.h"

#include <bsd/sys/queue.h>
#include <uv.h>

struct signal_queue {
    STAILQ_HEAD(, pending_signal) pending;
    uv_timer_t retry; /* Runs while signals are pending. */
    bool closed;
};

void signal_queue_init(struct signal_queue *q, uv_loop_t *loop);

/* Send a signal on behalf of the user `uid`, now or as soon as possible.  A process with pid 0 is
 * ignored. */
void signal_queue_send(struct signal_queue *q, struct process_id process, uid_t uid, int number);

/* Like signal_queue_send(), but report the expiry of a lock only once (see signaled_send_once()). */
void signal_queue_send_once(struct signal_queue *q,
                            struct process_id process,
                            uid_t uid,
                            int number,
                            uint64_t deadline_boot_ns);

/* Make a last attempt for the pending signals.  Later signals get one attempt each. */
void signal_queue_close(struct signal_queue *q);

#endif
