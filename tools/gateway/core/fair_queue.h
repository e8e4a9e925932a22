/* A queue in which subjects take turns, so that many requests of one subject delay another subject
 * by at most one request. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CORE_FAIR_QUEUE_H
#define HOLDFAST_TOOLS_GATEWAY_CORE_FAIR_QUEUE_H

#include "raftstore/base/bytes.h"

#include <bsd/sys/queue.h>

struct fair_lane;

/* Embed this as the first member of the queued struct. */
struct fair_entry {
    TAILQ_ENTRY(fair_entry) link;
    struct fair_lane *lane;
};

/* A zeroed queue is empty, and an empty queue owns no memory. */
struct fair_queue {
    struct fair_lane *lanes; /* One for each subject with entries, in the order of their turns. */
};

/* Add an entry after the subject's other entries, or before them if `is_first`. */
void fair_queue_add(struct fair_queue *q,
                    struct fair_entry *e,
                    struct bytes subject,
                    bool is_first);

void fair_queue_remove(struct fair_queue *q, struct fair_entry *e);

/* Remove and return the next entry, or NULL if the queue is empty. */
struct fair_entry *fair_queue_take(struct fair_queue *q);

#endif
