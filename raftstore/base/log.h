/* Structured logging to stderr: one line of key=value pairs per message.
 *
 *     LOG_WARN("peer unreachable", "peer=%u addr=%s", id, address);
 *     -> ts=2026-11-24T06:20:01.123Z level=warn msg="peer unreachable" peer=3 addr=b:7000
 *
 * Programs and the node's drivers log; libraries return errors. Pass values that may contain spaces
 * or untrusted bytes through log_quote(). Any thread may log.
 *
 * Logging never waits for the reader. If stderr is full, the line is dropped, and the number of
 * dropped lines is logged before the next line. */
#ifndef HOLDFAST_BASE_LOG_H
#define HOLDFAST_BASE_LOG_H

#include "raftstore/base/bytes.h"

#include <stdatomic.h>
#include <stdint.h>

enum log_level { LOG_LEVEL_ERROR, LOG_LEVEL_WARN, LOG_LEVEL_INFO, LOG_LEVEL_DEBUG };

/* Discard messages that are more verbose than `level`. The default is LOG_LEVEL_INFO. */
void log_set_level(enum log_level level);

/* Parse "error", "warn", "info" or "debug".
 *
 * Return: 0 and *ret_level set; -EINVAL for any other word. */
int log_level_parse(const char *word, enum log_level *ret_level);

/* Return true if messages of this level are logged. */
bool log_enabled(enum log_level level);

/* Write one line.  `fields` is a printf format of key=value pairs, or "". */
[[gnu::format(printf, 3, 4)]] void
log_line(enum log_level level, const char *msg, const char *fields, ...);

/* Return the total number of dropped lines. */
uint64_t log_dropped(void);

/* Limits a message that unauthenticated clients can trigger to one line per second. The next line
 * reports the suppressed count as `left_out`. */
struct log_limit {
    _Atomic uint64_t last_mono_ns; /* When the message was last logged; 0 = never. */
    _Atomic uint64_t n_left_out;
};
[[gnu::format(printf, 4, 5)]] void log_line_limited(
    struct log_limit *limit, enum log_level level, const char *msg, const char *fields, ...);

/* Return the value in double quotes, with control bytes, quotes and backslashes escaped as \xNN.
 * Output beyond 1024 bytes is truncated with "...".
 *
 * The result is in one of eight thread-local buffers, which are reused in turn. */
const char *log_quote(struct bytes value);

#define LOG_ERROR(msg, ...) log_line(LOG_LEVEL_ERROR, msg, __VA_ARGS__)
#define LOG_WARN(msg, ...)  log_line(LOG_LEVEL_WARN, msg, __VA_ARGS__)
/* Log a warning at most once per second per call site. */
#define LOG_WARN_LIMITED(msg, ...)                                                                 \
    do {                                                                                           \
        static struct log_limit log_limit_here;                                                    \
        log_line_limited(&log_limit_here, LOG_LEVEL_WARN, msg, __VA_ARGS__);                       \
    } while (0)
#define LOG_INFO(msg, ...) log_line(LOG_LEVEL_INFO, msg, __VA_ARGS__)
#define LOG_DEBUG(msg, ...)                                                                        \
    do {                                                                                           \
        if (log_enabled(LOG_LEVEL_DEBUG))                                                          \
            log_line(LOG_LEVEL_DEBUG, msg, __VA_ARGS__);                                           \
    } while (0)

#endif
