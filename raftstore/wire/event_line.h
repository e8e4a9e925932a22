/* What happened to a lock as a line, as `.holdfast/events` and `holdfast events` show it.  Pure.
 *
 *     time=2026-11-24T06:20:01.123Z event=granted path=job owner=db1/5f0c21aa/4242.81733/1 token=17
 *         mode=exclusive kind=excl ttl_ms=30000 session=7 pid=4242 uid=0 index=12 from=cluster
 *
 * (in one line).  What does not apply is left out. */
#ifndef HOLDFAST_WIRE_EVENT_LINE_H
#define HOLDFAST_WIRE_EVENT_LINE_H

#include "raftstore/base/buf.h"

#include "holdfast.pb-c.h"

/* Append the line of what the cluster tells. */
void event_line(const Hf__Event *event, struct buf *out);

/* What it is called there: "granted", "expired", ...; "other" for what is new to us. */
const char *event_word(const Hf__Event *event);

/* Does it concern a hold, or the wish for one? */
bool event_has_hold(const Hf__Event *event);

/* Is this path of an event "/removed/ID", the lock of a file that has no name any more? */
bool event_path_is_removed(struct bytes path);

#endif
