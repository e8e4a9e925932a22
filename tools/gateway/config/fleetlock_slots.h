/* Parses --fleetlock-slots, the number of machines in a group that may reboot concurrently. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CONFIG_FLEETLOCK_SLOTS_H
#define HOLDFAST_TOOLS_GATEWAY_CONFIG_FLEETLOCK_SLOTS_H

#include "raftstore/base/bytes.h"

#define FLEET_GROUPS_MAX 64u /* Maximum number of groups with an explicit slot count. */

struct fleet_slots {
    struct fleetlock_group {
        struct bytes name; /* Points into the option value. */
        uint32_t n;
    } groups[FLEET_GROUPS_MAX];
    unsigned n_groups;
    uint32_t others; /* Slot count for unlisted groups; 0 selects the default of 1. */
};

/* Return true for a valid FleetLock group name: letters, digits, dots and hyphens. */
bool fleet_group_valid(struct bytes name);

/* Parse "N" or "GROUP=N".  If a group is repeated, the last value wins.  `text` must outlive
 * `slots`.
 *
 * Return: NULL, or a static error message. */
const char *fleet_slots_add(struct fleet_slots *slots, const char *text);

uint32_t fleet_slots_of(const struct fleet_slots *slots, struct bytes group);

#endif
