#include "fs/view/lock_report.h"

#include "raftstore/base/protocol.h"
#include "raftstore/base/utf8.h"
#include "raftstore/wire/holder.h"
#include "raftstore/wire/pack.h"

#include <inttypes.h>
#include <time.h>

void lock_report_time(uint64_t wall_ms, struct buf *out)
{
    time_t seconds = (time_t)(wall_ms / 1000);
    struct tm tm;
    char text[32];
    if (gmtime_r(&seconds, &tm) == NULL ||
        strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &tm) == 0) {
        buf_printf(out, "?");
        return;
    }
    buf_printf(out, "%s.%03uZ", text, (unsigned)(wall_ms % 1000));
}

/* Append a key=value line. Control bytes and backslashes are escaped as \xNN. */
static void add_value(struct buf *out, const char *key, ProtobufCBinaryData value)
{
    buf_printf(out, "%s=", key);
    utf8_escape(out, bytes_of(value.data, value.len));
    buf_add(out, "\n", 1);
}

static void lock_report_hold(const Hf__Hold *h, const Hf__Node *node, struct buf *out)
{
    uint64_t n_holds = node->holds_total > node->n_holds ? node->holds_total : node->n_holds;
    struct wire_origin origin = wire_hold_origin(h);
    add_value(out, "owner", h->owner);
    buf_printf(out, "pid=%" PRIu32 "\n", h->pid);
    buf_printf(out, "host=%s", wire_origin_prefix(origin));
    utf8_escape(out, origin.host);
    buf_printf(out, "\nmode=%s\n", lock_hold_mode_name(h->mode, h->limit));
    buf_printf(out, "token=%" PRIu64 "\n", WIRE_SHOWN_TOKEN(h));
    buf_printf(out, "since=");
    lock_report_time(h->since_wall_ms, out);
    buf_printf(out, "\nexpires=");
    lock_report_time(h->expires_wall_ms, out);
    buf_printf(out, "\nremaining_ms=%" PRIu64 "\n", h->remaining_ms);
    buf_printf(out, "ttl_ms=%" PRIu64 "\n", h->ttl_ms);
    if (h->limit != 0)
        buf_printf(out, "limit=%" PRIu32 "\n", h->limit);
    if (h->limit != 0 || n_holds > 1)
        buf_printf(out, "holders=%" PRIu64 "\n", n_holds);
    buf_printf(out, "waiters=%" PRIu64 "\n", node->waiters_total);
    add_value(out, "note", h->note);
}

void lock_report_add(const Hf__Node *node, struct buf *out)
{
    for (size_t i = 0; i < node->n_holds; i++) {
        if (i > 0)
            buf_add(out, "\n", 1);
        lock_report_hold(node->holds[i], node, out);
    }
}
