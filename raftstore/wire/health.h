/* The names and descriptions of a node's health, which all programs share. */
#ifndef HOLDFAST_WIRE_HEALTH_H
#define HOLDFAST_WIRE_HEALTH_H

#include "holdfast.pb-c.h"

struct health_names {
    const char *id;
    const char *text;     /* Continues a sentence whose subject is the node. */
    const char *own_text; /* The same, as the node says it. */
};
#define HEALTH_NAMES(id, text) ((struct health_names){id, text, "this node " text})

static inline struct health_names health_names(Hf__Health health)
{
    switch (health) {
    case HF__HEALTH__HEALTHY:
        return HEALTH_NAMES("ok", "is healthy");
    case HF__HEALTH__SLOW_DISK:
        return HEALTH_NAMES("slow", "has a slow disk");
    case HF__HEALTH__STALLED_DISK:
        return HEALTH_NAMES("stalled", "cannot store the log because its disk has stalled");
    case HF__HEALTH__LOST_ENTRIES:
        return HEALTH_NAMES("reverted", "has lost log entries that it had stored, and does not "
                                        "vote until a leader has repaired it");
    default:
        return HEALTH_NAMES("lag", "has not stored the log entries that it was sent");
    }
}

/* Return true if the node is ready, and counts toward a quorum. */
static inline bool health_is_good(Hf__Health health)
{
    return health == HF__HEALTH__HEALTHY || health == HF__HEALTH__SLOW_DISK;
}

#endif
