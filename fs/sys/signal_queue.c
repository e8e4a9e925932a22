#include "fs/sys/signal_queue.h"

#include "fs/sys/signaled.h"
#include "raftstore/base/buf.h"
#include "raftstore/base/log.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define RETRY_MS 10u

struct pending_signal {
    struct process_id process;
    uid_t uid;
    int number;
    uint64_t deadline_boot_ns;
    STAILQ_ENTRY(pending_signal) link;
};

void signal_queue_init(struct signal_queue *q, uv_loop_t *loop)
{
    *q = (struct signal_queue){0};
    STAILQ_INIT(&q->pending);
    (void)uv_timer_init(loop, &q->retry); /* Never fails. */
    q->retry.data = q;
}

static void on_retry(uv_timer_t *timer);

static void flush(struct signal_queue *q)
{
    struct pending_signal *s;
    while ((s = STAILQ_FIRST(&q->pending)) != NULL) {
        int r = signaled_send_once(s->process, s->uid, s->number, s->deadline_boot_ns);
        bool is_final =
            r == 0 || r == -EALREADY || r == -ESRCH || r == -EPERM || r == -EACCES || r == -EINVAL;
        if (!is_final && !q->closed) {
            LOG_WARN_LIMITED("cannot signal the holder of a lost lock; retrying",
                             "pid=%u signal=%d error=\"%s\"", s->process.pid, s->number,
                             strerror(-r));
            (void)uv_timer_start(&q->retry, on_retry, RETRY_MS, 0);
            return;
        }
        if (r != -EALREADY)
            LOG_INFO("signaling the holder of a lost lock", "pid=%u signal=%d result=%d",
                     s->process.pid, s->number, r);
        STAILQ_REMOVE_HEAD(&q->pending, link);
        free(s);
    }
}

static void on_retry(uv_timer_t *timer)
{
    flush(timer->data);
}

void signal_queue_send(struct signal_queue *q, struct process_id process, uid_t uid, int number)
{
    signal_queue_send_once(q, process, uid, number, 0);
}

void signal_queue_send_once(struct signal_queue *q,
                            struct process_id process,
                            uid_t uid,
                            int number,
                            uint64_t deadline_boot_ns)
{
    if (process.pid == 0)
        return;
    struct pending_signal *s = xmalloc(sizeof *s);
    *s = (struct pending_signal){
        .process = process, .uid = uid, .number = number, .deadline_boot_ns = deadline_boot_ns};
    STAILQ_INSERT_TAIL(&q->pending, s, link);
    flush(q);
}

void signal_queue_close(struct signal_queue *q)
{
    q->closed = true;
    flush(q);
    uv_close((uv_handle_t *)&q->retry, NULL);
}
