/* Record trace spans and queue them for the exporter (otlp.h).
 *
 * A span is recorded if its parent was sampled. A span without a parent starts a trace, and a
 * fraction of those is sampled. An unsampled span is NULL, which all recording functions accept and
 * ignore. Callers therefore need no special cases, and disabled tracing costs only a pointer test.
 *
 * Ended spans wait in a bounded queue, and are dropped and counted when it is full. All spans must
 * begin and end on one thread, because they share a random number generator. The exporter takes
 * them from another thread. */
#ifndef HOLDFAST_TELEMETRY_SPAN_H
#define HOLDFAST_TELEMETRY_SPAN_H

#include "raftstore/base/trace.h"

#include <stdint.h>
#include <sys/queue.h>

#define SPANS_MAX            4096u /* Default queue capacity. */
#define SPAN_ATTRIBUTES_MAX  20u
#define SPAN_EVENTS_MAX      4u
#define SPAN_TEXT_BYTES_MAX  256u /* Longer attribute values are truncated. */
#define SPAN_STATUS_TEXT_MAX 120u
#define SPAN_NAME_BYTES_MAX  64u

/* The values of span_kind and span_status are those of the OpenTelemetry Protocol (OTLP). */
enum span_kind { SPAN_INTERNAL = 1, SPAN_SERVER = 2, SPAN_CLIENT = 3 };
enum span_status { SPAN_UNSET = 0, SPAN_OK = 1, SPAN_ERROR = 2 };

struct span_attribute {
    const char *key; /* Static. */
    char *text;      /* The attribute's text value; owned; NULL if the value is `number`. */
    int64_t number;
};

struct span_event {
    const char *name; /* Static. */
    uint64_t wall_ns;
    /* Name of the event's one attribute, whose value is `number`; a static string, or NULL for no
     * attribute. */
    const char *key;
    int64_t number;
};

struct span {
    TAILQ_ENTRY(span) link; /* Link in the queue of ended spans that wait for export. */
    struct spans *spans;
    struct trace_context context; /* The trace id and this span's id. */
    uint8_t parent_id[TRACE_SPAN_ID_BYTES];
    bool has_parent;
    bool parent_is_remote; /* The parent belongs to another process. */
    enum span_kind kind;
    const char *name; /* A static string, or `name_text` after span_rename(). */
    char name_text[SPAN_NAME_BYTES_MAX];
    uint64_t begin_wall_ns;
    uint64_t begin_mono_ns; /* Durations use the monotonic clock and are converted to wall time. */
    uint64_t end_wall_ns;
    enum span_status status;
    char status_text[SPAN_STATUS_TEXT_MAX];
    struct span_attribute attributes[SPAN_ATTRIBUTES_MAX];
    unsigned n_attributes;
    struct span_event events[SPAN_EVENTS_MAX];
    unsigned n_events;
};

TAILQ_HEAD(span_list, span);

struct spans;

/* Create a span queue.
 *
 * @ratio: fraction of new traces to sample, from 0 to 1.
 * @max: queue capacity; 0 = SPANS_MAX. */
struct spans *spans_new(double ratio, unsigned max);
/* Sample traces from other processes by the ratio too, ignoring their sampled flag. Call before the
 * first span begins. */
void spans_ignore_parents(struct spans *s);
/* Free the queue. All spans must have ended. Accepts NULL. */
void spans_free(struct spans *s);

/* Start a span.
 *
 * @spans: NULL disables recording.
 * @parent: NULL starts a new trace.
 * @is_remote: the parent is a span of another process.
 * Return: the span, or NULL if it is not sampled. */
struct span *span_begin(struct spans *spans,
                        const char *name,
                        enum span_kind kind,
                        const struct trace_context *parent,
                        bool is_remote);

/* Return the parent context for child spans: that of `span`, or `parent` (which may be NULL) if
 * `span` is NULL. Valid until the span ends. */
const struct trace_context *span_context(const struct span *span,
                                         const struct trace_context *parent);

/* Change the name of a span. The name is copied. */
void span_rename(struct span *span, const char *name);
void span_text(struct span *span, const char *key, struct bytes value); /* Omits an empty value. */
void span_number(struct span *span, const char *key, int64_t value);
/* Add an event at the current time. `key` names the attribute `number`; NULL omits it. */
void span_event(struct span *span, const char *name, const char *key, int64_t number);
/* Set the status of a span. `text` is the error message for SPAN_ERROR, and may be NULL. */
void span_set_status(struct span *span, enum span_status status, const char *text);

/* End a span and pass its ownership to the queue. */
void span_end(struct span *span);

/* ---- Exporter interface ---------------------------------------------------------------- */

/* Take up to `max` queued spans, oldest first. Blocks until `enough` spans are queued, the
 * monotonic deadline passes, or spans_wake() is called.
 *
 * Return: the number of spans taken. */
unsigned spans_take(
    struct spans *s, struct span_list *ret, unsigned max, unsigned enough, uint64_t until_mono_ns);
void spans_wake(struct spans *s);
void span_free(struct span *span);

struct spans_counts {
    uint64_t ended;    /* Spans recorded. */
    uint64_t exported; /* Spans that the collector accepted. */
    uint64_t dropped;  /* Spans lost to a full queue or a failed export. */
    uint64_t waiting;
};
struct spans_counts spans_counts(struct spans *s); /* Returns zeros for NULL. */
void spans_count(struct spans *s, uint64_t exported, uint64_t dropped);

#endif
