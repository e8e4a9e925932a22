#include "tools/gateway/config/fleetlock_slots.h"

#include "raftstore/base/duration.h"
#include "raftstore/base/protocol.h"

bool fleetlock_group_valid(struct bytes name)
{
    const uint8_t *p = name.data;
    for (size_t i = 0; i < name.size; i++) {
        bool letter = (p[i] >= 'a' && p[i] <= 'z') || (p[i] >= 'A' && p[i] <= 'Z');
        if (!letter && !(p[i] >= '0' && p[i] <= '9') && p[i] != '.' && p[i] != '-')
            return false;
    }
    return name.size > 0;
}

static struct fleetlock_group *find(const struct fleetlock_slot_table *slots, struct bytes name)
{
    for (unsigned i = 0; i < slots->n_groups; i++)
        if (bytes_equal(slots->groups[i].name, name))
            return (struct fleetlock_group *)(uintptr_t)&slots->groups[i];
    return NULL;
}

const char *fleetlock_slots_add(struct fleetlock_slot_table *slots, const char *text)
{
    const char *equals = strchr(text, '=');
    struct bytes name = bytes_of(text, equals != NULL ? (size_t)(equals - text) : 0);
    uint64_t n;
    if (number_parse(bytes_str(equals != NULL ? equals + 1 : text), &n) < 0 || n < 1 ||
        n > LOCK_SEMAPHORE_MAX)
        return "must be N or GROUP=N, with a number from 1 to 65535";
    if (equals == NULL) {
        slots->others = (uint32_t)n;
        return NULL;
    }
    if (!fleetlock_group_valid(name))
        return "a group name may contain only letters, digits, dots and hyphens";
    struct fleetlock_group *group = find(slots, name);
    if (group == NULL && slots->n_groups == FLEETLOCK_GROUPS_MAX)
        return "too many groups: the maximum is 64";
    if (group == NULL)
        group = &slots->groups[slots->n_groups++];
    *group = (struct fleetlock_group){name, (uint32_t)n};
    return NULL;
}

uint32_t fleetlock_slots_of(const struct fleetlock_slot_table *slots, struct bytes group)
{
    const struct fleetlock_group *found = find(slots, group);
    return found != NULL ? found->n : slots->others != 0 ? slots->others : 1;
}
