/* Prometheus metrics about a program's own log, audit log and span exporter. */
#ifndef HOLDFAST_TELEMETRY_OBSERVE_H
#define HOLDFAST_TELEMETRY_OBSERVE_H

#include "raftstore/telemetry/audit.h"
#include "raftstore/telemetry/span.h"

/* Append the log, audit and span counters.
 *
 * @component: "node", "gateway" or "mount".
 * @audit: NULL omits the audit metrics.
 * @spans: NULL omits the span metrics. */
void observe_metrics(struct buf *out,
                     const char *component,
                     struct audit *audit,
                     struct spans *spans);

#endif
