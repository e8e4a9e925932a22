#include "raftstore/base/log.h"

#include "raftstore/base/buf.h"
#include "raftstore/base/clock.h"
#include "raftstore/base/log_out.h"
#include "raftstore/base/utf8.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>

#define QUOTE_BYTES_MAX 1024

static _Atomic int level_max = LOG_LEVEL_INFO;
static const char *const level_names[] = {"error", "warn", "info", "debug"};

void log_set_level(enum log_level level)
{
    atomic_store(&level_max, (int)level);
}

int log_level_parse(const char *word, enum log_level *ret_level)
{
    for (int i = 0; i <= LOG_LEVEL_DEBUG; i++) {
        if (strcmp(word, level_names[i]) == 0) {
            *ret_level = (enum log_level)i;
            return 0;
        }
    }
    return -EINVAL;
}

bool log_enabled(enum log_level level)
{
    return (int)level <= atomic_load(&level_max);
}

static _Atomic uint64_t n_dropped;    /* Lines dropped because stderr was full. */
static _Atomic uint64_t n_unreported; /* Dropped lines not yet reported in the log. */

uint64_t log_dropped(void)
{
    return atomic_load(&n_dropped);
}

static void begin_line(struct buf *line, enum log_level level, const char *msg)
{
    uint64_t wall_ns = clock_wall_ns(clock_system());
    time_t seconds = (time_t)(wall_ns / NS_PER_S);
    struct tm tm;
    char stamp[32];
    line->size = 0;
    (void)gmtime_r(&seconds, &tm);
    (void)strftime(stamp, sizeof stamp, "%Y-%m-%dT%H:%M:%S", &tm);
    buf_printf(line, "ts=%s.%03uZ level=%s msg=%s ", stamp,
               (unsigned)(wall_ns % NS_PER_S / NS_PER_MS), level_names[level],
               log_quote(bytes_str(msg)));
}

/* Terminate and write a line. Return: false if it was dropped. */
static bool end_line(struct buf *line)
{
    while (line->size > 0 && line->data[line->size - 1] == ' ')
        line->size--;
    buf_add(line, "\n", 1);
    return log_out(buf_bytes(line));
}

static void report_dropped(struct buf *line)
{
    uint64_t n = atomic_exchange(&n_unreported, 0);
    if (n == 0)
        return;
    begin_line(line, LOG_LEVEL_WARN, "log lines were dropped: stderr was full or not writable");
    buf_printf(line, "n=%llu", (unsigned long long)n);
    if (!end_line(line))
        (void)atomic_fetch_add(&n_unreported, n);
}

/* Write one log line. `n_left_out` counts similar lines that rate limiting suppressed. */
static void write_line(
    enum log_level level, const char *msg, uint64_t n_left_out, const char *fields, va_list args)
{
    struct buf line = BUF_INIT;
    report_dropped(&line);
    begin_line(&line, level, msg);
    buf_vprintf(&line, fields, args);
    if (n_left_out > 0)
        buf_printf(&line, " left_out=%llu", (unsigned long long)n_left_out);
    if (!end_line(&line)) {
        (void)atomic_fetch_add(&n_dropped, 1);
        (void)atomic_fetch_add(&n_unreported, 1);
    }
    buf_deinit(&line);
}

void log_line(enum log_level level, const char *msg, const char *fields, ...)
{
    va_list args;
    if (!log_enabled(level))
        return;
    va_start(args, fields);
    write_line(level, msg, 0, fields, args);
    va_end(args);
}

void log_line_limited(
    struct log_limit *limit, enum log_level level, const char *msg, const char *fields, ...)
{
    uint64_t now = clock_mono_ns(clock_system()), last = atomic_load(&limit->last_mono_ns);
    va_list args;
    if (!log_enabled(level))
        return;
    if ((last != 0 && now - last < NS_PER_S) ||
        !atomic_compare_exchange_strong(&limit->last_mono_ns, &last, now)) {
        (void)atomic_fetch_add(&limit->n_left_out, 1);
        return;
    }
    va_start(args, fields);
    write_line(level, msg, atomic_exchange(&limit->n_left_out, 0), fields, args);
    va_end(args);
}

const char *log_quote(struct bytes value)
{
    /* The 12 extra bytes hold a final \xNN escape, "...", the closing quote and the NUL. */
    static thread_local char ring[8][QUOTE_BYTES_MAX + 12];
    static thread_local unsigned turn;
    char *out = ring[turn++ % 8];
    size_t n = 0;
    out[n++] = '"';
    for (size_t i = 0; i < value.size;) {
        if (n > QUOTE_BYTES_MAX) {
            memcpy(out + n, "...", 3);
            n += 3;
            break;
        }
        n += utf8_escape_next(value, &i, "\"\\", out + n);
    }
    out[n++] = '"';
    out[n] = '\0';
    return out;
}
