#include "raftstore/base/wall_time.h"

#include "raftstore/base/clock.h"
#include "raftstore/base/duration.h"

#include <ctype.h>
#include <errno.h>
#include <time.h>

#define SECONDS_MAX UINT64_C(9000000000) /* The year 2255; later times overflow. */

/* Consume `format` if it matches.  strptime(3) changes its result even if it fails. */
static bool take(const char **at, const char *format, struct tm *tm)
{
    struct tm copy = *tm;
    const char *end = strptime(*at, format, &copy);
    if (end != NULL) {
        *at = end;
        *tm = copy;
    }
    return end != NULL;
}

/* Return: seconds since the epoch, or -1 for a day that the month does not have. */
static time_t seconds_of(struct tm tm, bool has_zone)
{
    long offset = tm.tm_gmtoff;
    int day = tm.tm_mday;
    tm.tm_isdst = -1;
    time_t seconds = has_zone ? timegm(&tm) - offset : mktime(&tm);
    return tm.tm_mday == day ? seconds : -1;
}

/* Return the last time up to `now` at which a clock showed the time of day in `tm`. */
static time_t last_occurrence(struct tm tm, bool has_zone, time_t now)
{
    time_t seconds = now + 1;
    for (time_t day = now + 86400; seconds > now; day -= 86400) {
        struct tm date;
        (void)gmtime_r(&day, &date);
        tm.tm_year = date.tm_year;
        tm.tm_mon = date.tm_mon;
        tm.tm_mday = date.tm_mday;
        seconds = seconds_of(tm, has_zone);
    }
    return seconds;
}

static bool take_yesterday(const char **at, time_t now, struct tm *tm)
{
    struct tm date;
    if (localtime_r(&now, &date) == NULL || !take(at, "yesterday", tm))
        return false;
    *tm = (struct tm){.tm_year = date.tm_year, .tm_mon = date.tm_mon, .tm_mday = date.tm_mday - 1};
    (void)timegm(tm); /* Normalizes the day 0. */
    return true;
}

/* Parse a duration that may start with weeks, which the durations of locks do not have. */
static bool parse_age(const char *text, uint64_t *ret_ms)
{
    const char *w = strchr(text, 'w');
    uint64_t weeks;
    if (w == NULL)
        return duration_parse(bytes_str(text), false, ret_ms) == 0;
    *ret_ms = 0;
    if (number_parse(bytes_of(text, (size_t)(w - text)), &weeks) < 0 || weeks > SECONDS_MAX ||
        (w[1] != '\0' && duration_parse(bytes_str(w + 1), false, ret_ms) < 0))
        return false;
    *ret_ms += weeks * 7 * 86400 * 1000;
    return true;
}

static int parse_calendar(const char *at, uint64_t now_ns, struct wall_time *ret)
{
    struct tm tm = {0};
    uint64_t fraction_ns = 0, unit_ns = NS_PER_S;
    bool has_date =
        take(&at, "%Y-%m-%d", &tm) || take_yesterday(&at, (time_t)(now_ns / NS_PER_S), &tm);
    if (!has_date || *at != '\0') {
        if (!(has_date && take(&at, "T%H:%M", &tm)) && !take(&at, " %H:%M", &tm))
            return -EINVAL;
        if (take(&at, ":%S", &tm) && (*at == '.' || *at == ',')) {
            for (at++; isdigit((unsigned char)*at) && unit_ns > 1; at++)
                fraction_ns += (uint64_t)(*at - '0') * (unit_ns /= 10);
        }
    }
    bool has_zone = take(&at, "%z", &tm) || take(&at, " UTC", &tm);
    time_t seconds = has_date ? seconds_of(tm, has_zone)
                              : last_occurrence(tm, has_zone, (time_t)(now_ns / NS_PER_S));
    if (*at != '\0' || (uint64_t)seconds > SECONDS_MAX)
        return -EINVAL;
    ret->first_ns = (uint64_t)seconds * NS_PER_S + fraction_ns;
    ret->last_ns = ret->first_ns + unit_ns - 1;
    return 0;
}

int wall_time_parse(struct bytes text, uint64_t now_ns, struct wall_time *ret)
{
    char copy[64] = "";
    uint64_t n;
    if (text.size == 0 || text.size >= sizeof copy || memchr(text.data, '\0', text.size) != NULL)
        return -EINVAL;
    memcpy(copy, text.data, text.size);
    if (parse_age(copy, &n))
        ret->first_ns = ret->last_ns = n < now_ns / NS_PER_MS ? now_ns - n * NS_PER_MS : 0;
    else if (copy[0] == '@' && number_parse(bytes_str(copy + 1), &n) == 0 && n <= SECONDS_MAX)
        *ret = (struct wall_time){n * NS_PER_S, (n + 1) * NS_PER_S - 1};
    else if (parse_calendar(copy, now_ns, ret) < 0)
        return -EINVAL;
    ret->first_ns += ret->first_ns == 0;
    ret->last_ns += ret->last_ns == 0;
    return 0;
}
