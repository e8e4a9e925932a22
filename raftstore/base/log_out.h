/* Nonblocking, thread-safe output of log lines to stderr.
 *
 * stderr may be a pipe, terminal or socket with a stalled reader. O_NONBLOCK is not set on it,
 * because that would affect every process that shares it. Lines are never interleaved. */
#ifndef HOLDFAST_BASE_LOG_OUT_H
#define HOLDFAST_BASE_LOG_OUT_H

#include "raftstore/base/bytes.h"

#include <stdint.h>

/* Write one line that includes its newline. Return: false if it was dropped or truncated. */
bool log_out(struct bytes line);

#endif
