/* Encode spans as an OTLP ExportTraceServiceRequest in JSON. This is the protobuf JSON mapping with
 * lowerCamelCase names, except that trace and span ids are hexadecimal and enums are numbers (OTLP
 * specification, "JSON Protobuf Encoding"). */
#include "raftstore/telemetry/otlp_encode.h"

#include "raftstore/base/buf.h"
#include "raftstore/base/json_set.h"
#include "raftstore/base/utf8.h"
#include "raftstore/base/version.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define FLAG_HAS_IS_REMOTE 0x100u
#define FLAG_IS_REMOTE     0x200u

/* Make a JSON string, escaping invalid UTF-8 as \xNN, because lock names may contain any bytes. */
static json_t *text_json(const char *text)
{
    json_t *value = json_string(text);
    if (value != NULL)
        return value;
    struct buf out = BUF_INIT;
    for (size_t i = 0, size = strlen(text); i < size;)
        i += utf8_add(&out, (const uint8_t *)text + i, size - i);
    value = json_stringn((const char *)out.data, out.size);
    buf_deinit(&out);
    return value;
}

static json_t *u64_json(uint64_t value)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%" PRIu64, value);
    return json_string(text);
}

static json_t *i64_json(int64_t value)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%" PRId64, value);
    return json_string(text);
}

static void add_attribute(json_t *list, const char *key, const char *text, int64_t number)
{
    json_t *value = text != NULL ? json_pack("{s:o}", "stringValue", text_json(text))
                                 : json_pack("{s:o}", "intValue", i64_json(number));
    (void)json_array_append_new(list, json_pack("{s:s, s:o}", "key", key, "value", value));
}

static json_t *event_json(const struct span_event *e)
{
    json_t *o = json_pack("{s:o, s:s}", "timeUnixNano", u64_json(e->wall_ns), "name", e->name);
    if (e->key != NULL) {
        json_t *attributes = json_array();
        add_attribute(attributes, e->key, NULL, e->number);
        json_set(o, "attributes", attributes);
    }
    return o;
}

static json_t *status_json(const struct span *s)
{
    json_t *o = json_object();
    if (s->status != SPAN_UNSET)
        json_set_number(o, "code", s->status);
    if (s->status == SPAN_ERROR && s->status_text[0] != '\0')
        json_set(o, "message", text_json(s->status_text));
    return o;
}

uint32_t otlp_span_flags(const struct span *s)
{
    return s->context.flags | FLAG_HAS_IS_REMOTE | (s->parent_is_remote ? FLAG_IS_REMOTE : 0u);
}

static json_t *span_json(const struct span *s)
{
    char hex[TRACE_ID_HEX + 1];
    json_t *o = json_object(), *attributes = json_array(), *events = json_array();
    json_set_string(o, "traceId", trace_hex(s->context.trace_id, TRACE_ID_BYTES, hex));
    json_set_string(o, "spanId", trace_hex(s->context.span_id, TRACE_SPAN_ID_BYTES, hex));
    if (s->has_parent)
        json_set_string(o, "parentSpanId", trace_hex(s->parent_id, TRACE_SPAN_ID_BYTES, hex));
    if (s->context.state[0] != '\0')
        json_set_string(o, "traceState", s->context.state);
    json_set_number(o, "flags", otlp_span_flags(s));
    json_set_string(o, "name", s->name);
    json_set_number(o, "kind", s->kind);
    json_set(o, "startTimeUnixNano", u64_json(s->begin_wall_ns));
    json_set(o, "endTimeUnixNano", u64_json(s->end_wall_ns));
    for (unsigned i = 0; i < s->n_attributes; i++)
        add_attribute(attributes, s->attributes[i].key, s->attributes[i].text,
                      s->attributes[i].number);
    json_set(o, "attributes", attributes);
    for (unsigned i = 0; i < s->n_events; i++)
        (void)json_array_append_new(events, event_json(&s->events[i]));
    json_set(o, "events", events);
    json_set(o, "status", status_json(s));
    return o;
}

static json_t *resource_json(const struct pairs *resource)
{
    json_t *attributes = json_array();
    for (unsigned i = 0; i < resource->n; i++)
        add_attribute(attributes, resource->list[i].key, resource->list[i].value, 0);
    if (pairs_find(resource, "process.pid") == NULL)
        add_attribute(attributes, "process.pid", NULL, getpid());
    return json_pack("{s:o}", "attributes", attributes);
}

char *otlp_encode(const struct pairs *resource, const struct span_list *spans)
{
    json_t *list = json_array();
    const struct span *s;
    TAILQ_FOREACH(s, spans, link)
        (void)json_array_append_new(list, span_json(s));
    json_t *root = json_pack("{s:[{s:o, s:[{s:{s:s, s:s}, s:o}]}]}", "resourceSpans", "resource",
                             resource_json(resource), "scopeSpans", "scope", "name", "holdfast",
                             "version", version_text(), "spans", list);
    char *text = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    if (text == NULL)
        abort(); /* Out of memory, since all strings are valid UTF-8. */
    return text;
}

uint64_t otlp_parse_response(struct bytes response, char **ret_text)
{
    json_t *root = json_loadb(response.data, response.size, 0, NULL);
    const json_t *partial = json_object_get(root, "partialSuccess");
    const json_t *rejected = json_object_get(partial, "rejectedSpans");
    const char *text = json_string_value(json_object_get(partial, "errorMessage"));
    long long n = json_is_string(rejected) ? strtoll(json_string_value(rejected), NULL, 10)
                                           /* 0 if not an integer. */
                                           : json_integer_value(rejected);
    *ret_text = xstrdup(text != NULL ? text : "");
    json_decref(root);
    return n > 0 ? (uint64_t)n : 0;
}
