#include "tools/gateway/core/fair_queue.h"

#include "raftstore/base/buf.h"

#include <stdlib.h>
#include <uthash.h>

struct fair_lane {
    UT_hash_handle hh; /* uthash keeps the lanes in the order of their insertion. */
    TAILQ_HEAD(, fair_entry) entries;
    size_t subject_size;
    char subject[];
};

static void append_lane(struct fair_queue *q, struct fair_lane *lane)
{
    HASH_ADD(hh, q->lanes, subject, lane->subject_size, lane);
}

void fair_queue_add(struct fair_queue *q, struct fair_entry *e, struct bytes subject, bool is_first)
{
    struct fair_lane *lane = NULL;
    HASH_FIND(hh, q->lanes, subject.data, subject.size, lane);
    if (lane == NULL) {
        lane = xcalloc(1, sizeof *lane + subject.size + 1);
        TAILQ_INIT(&lane->entries);
        lane->subject_size = subject.size;
        memcpy(lane->subject, subject.data, subject.size);
        append_lane(q, lane);
    }
    e->lane = lane;
    if (is_first)
        TAILQ_INSERT_HEAD(&lane->entries, e, link);
    else
        TAILQ_INSERT_TAIL(&lane->entries, e, link);
}

void fair_queue_remove(struct fair_queue *q, struct fair_entry *e)
{
    struct fair_lane *lane = e->lane;
    TAILQ_REMOVE(&lane->entries, e, link);
    if (!TAILQ_EMPTY(&lane->entries))
        return;
    HASH_DEL(q->lanes, lane);
    free(lane);
}

struct fair_entry *fair_queue_take(struct fair_queue *q)
{
    struct fair_lane *lane = q->lanes;
    if (lane == NULL)
        return NULL;
    struct fair_entry *e = TAILQ_FIRST(&lane->entries);
    HASH_DEL(q->lanes, lane);
    append_lane(q, lane);
    fair_queue_remove(q, e);
    return e;
}
