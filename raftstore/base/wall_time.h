/* Parses a point in time as users type it. */
#ifndef HOLDFAST_BASE_WALL_TIME_H
#define HOLDFAST_BASE_WALL_TIME_H

#include "raftstore/base/bytes.h"

#include <stdint.h>

/* A time without a fraction stands for its whole second, because that is how times are displayed. */
struct wall_time {
    uint64_t first_ns, last_ns;
};

/* Parse one of these forms.  A time without a zone is in the local time zone.
 *
 *     2026-12-30T03:00:05.250+01:00   RFC 3339; a space may replace the T, and trailing parts are optional
 *     03:00, 03:00:05Z                the last such time up to `now_ns`
 *     yesterday, yesterday 03:00      that word in place of a date
 *     90m, 2d, 1w                     that long before `now_ns`
 *     @1798599600                     seconds since the epoch
 *
 * Return: 0 or -EINVAL.  The result is never 0. */
int wall_time_parse(struct bytes text, uint64_t now_ns, struct wall_time *ret);

#endif
