/* How many machines of a group may reboot at once (--fleetlock-slots). */
#ifndef HOLDFAST_TOOLS_GATEWAY_CONFIG_FLEETLOCK_SLOTS_H
#define HOLDFAST_TOOLS_GATEWAY_CONFIG_FLEETLOCK_SLOTS_H

#include "raftstore/base/bytes.h"

#define FLEET_GROUPS_MAX 64u /* With a number of their own. */

struct fleet_slots {
    struct fleet_group {
        struct bytes name; /* In the option's text. */
        uint32_t n;
    } groups[FLEET_GROUPS_MAX];
    unsigned n_groups;
    uint32_t others; /* Of all other groups; 0 = not said: 1. */
};

/* Can this be a group?  Letters, digits, dots and hyphens, as the protocol has it. */
bool fleet_group_valid(struct bytes name);

/* Take "N" or "GROUP=N"; of a group that comes twice the last one counts.  The text must live on.
 *
 * Return: NULL, or what is wrong, in a sentence that lives for ever. */
const char *fleet_slots_add(struct fleet_slots *slots, const char *text);

uint32_t fleet_slots_of(const struct fleet_slots *slots, struct bytes group);

#endif
