#include "fs/report/attr/lock_report.h"

#include "raftstore/base/protocol.h"
#include "raftstore/base/utf8.h"
#include "raftstore/wire/holder.h"
#include "raftstore/wire/pack.h"

#include <string.h>
#include <time.h>

static void add_text(struct buf *out, const char *text)
{
    buf_add(out, text, strlen(text));
}

/* Append `prefix` and a number of at least `width` digits.  This avoids printf(3), because each read
 * of a held lock formats two reports. */
static void add_number(struct buf *out, const char *prefix, uint64_t number, unsigned width)
{
    char digits[20];
    unsigned n = 0;
    for (; number > 0 || n < width; number /= 10)
        digits[sizeof digits - ++n] = (char)('0' + number % 10);
    add_text(out, prefix);
    buf_add(out, digits + sizeof digits - n, n);
}

static void add_time(struct buf *out, const char *prefix, uint64_t wall_ms)
{
    time_t seconds = (time_t)(wall_ms / 1000);
    struct tm tm;
    if (gmtime_r(&seconds, &tm) == NULL) {
        buf_printf(out, "%s?", prefix);
        return;
    }
    add_number(out, prefix, (uint64_t)tm.tm_year + 1900, 4);
    add_number(out, "-", (uint64_t)tm.tm_mon + 1, 2);
    add_number(out, "-", tm.tm_mday, 2);
    add_number(out, "T", tm.tm_hour, 2);
    add_number(out, ":", tm.tm_min, 2);
    add_number(out, ":", tm.tm_sec, 2);
    add_number(out, ".", wall_ms % 1000, 3);
    add_text(out, "Z");
}

/* Append `prefix` and a value in which control bytes and backslashes are escaped as \xNN. */
static void add_value(struct buf *out, const char *prefix, struct bytes value)
{
    add_text(out, prefix);
    utf8_escape(out, value);
}

static void lock_report_hold(const Hf__Hold *h, const Hf__Node *node, struct buf *out)
{
    uint64_t n_holds = node->holds_total > node->n_holds ? node->holds_total : node->n_holds;
    struct wire_origin origin = wire_hold_origin(h);
    add_value(out, "owner=", pack_bytes(h->owner));
    add_number(out, "\npid=", h->pid, 1);
    add_text(out, "\nhost=");
    add_value(out, wire_origin_prefix(origin), origin.host);
    add_text(out, "\nmode=");
    add_text(out, lock_hold_mode_name(h->mode, h->limit));
    add_number(out, "\ntoken=", WIRE_SHOWN_TOKEN(h), 1);
    add_time(out, "\nsince=", h->since_wall_ms);
    add_time(out, "\nexpires=", h->expires_wall_ms);
    add_number(out, "\nremaining_ms=", h->remaining_ms, 1);
    add_number(out, "\nttl_ms=", h->ttl_ms, 1);
    if (h->limit != 0)
        add_number(out, "\nlimit=", h->limit, 1);
    if (h->limit != 0 || n_holds > 1)
        add_number(out, "\nholders=", n_holds, 1);
    add_number(out, "\nwaiters=", node->waiters_total, 1);
    add_value(out, "\nnote=", pack_bytes(h->note));
    add_text(out, "\n");
}

void lock_report_add(const Hf__Node *node, struct buf *out)
{
    for (size_t i = 0; i < node->n_holds; i++) {
        if (i > 0)
            buf_add(out, "\n", 1);
        lock_report_hold(node->holds[i], node, out);
    }
}
