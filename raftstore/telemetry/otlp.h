/* Sends spans (span.h) to a collector: OTLP/HTTP (OpenTelemetry Protocol 1.x) with JSON, or with
 * protobuf for those that want that.
 *
 * A thread takes what has ended, a batch a second or as soon as one is full, and posts it.  It
 * never holds anybody up: while the collector is slow, away or answers "not now" (429, 502, 503,
 * 504; with Retry-After), the batch is kept and tried again, less and less often, for a minute;
 * meanwhile the queue may run full and spans are dropped and counted.  What the collector refuses
 * otherwise is dropped at once. */
#ifndef HOLDFAST_TELEMETRY_OTLP_H
#define HOLDFAST_TELEMETRY_OTLP_H

#include "raftstore/base/buf.h"
#include "raftstore/telemetry/span.h"

#define OTLP_RATIO_NONE (-1.0) /* No option says which share to record. */

struct otlp;

/* What the command line says; the environment has the rest (otlp_settings.h). */
struct otlp_config {
    const char *url;          /* "http://localhost:4318"; NULL: what the environment names. */
    const char *ca_file;      /* PEM certificates to trust for https; NULL = the system's. */
    const char *headers_file; /* Headers to send along; NULL = none. */
    bool insecure;            /* http beyond this machine is allowed. */
    double ratio;             /* Of the traces that begin here; or OTLP_RATIO_NONE. */
    double ratio_of_url;      /* With `url`, if nobody says anything else. */
    const char *service;      /* "holdfastd", ...: service.name. */
    const char *instance;     /* Which one of them on this host; NULL = this process. */
};                            /* The texts are copied. */

/* Is it a URL that spans may be sent to?
 *
 * Return: 0; -EINVAL: *ret_message (valid for ever) says what is wrong with it. */
int otlp_check_url(const char *url, bool insecure, const char **ret_message);

/* For the --check of a program: judge all of it but its files.
 *
 * @name: of the option with the URL; NULL = that has been judged. */
void otlp_check(const char *name, const struct otlp_config *config);

/* The same of a file of headers.
 *
 * @name: of the option that names it.
 * @path: NULL = there is none. */
void otlp_check_headers(const char *name, const char *path);

/* Start the thread, if anybody wants spans.  (After any fork().)
 *
 * @ret, @ret_spans: NULL where nobody does; the spans are freed by otlp_stop().
 * Return: 0; negative errno, and *ret_message (owned by the caller) says why. */
int otlp_start(const struct otlp_config *config,
               struct otlp **ret,
               struct spans **ret_spans,
               char **ret_message);

/* Name the instance by something that is known only now, and by nothing else: service.instance.id
 * must differ from that of all others.  NULL is accepted. */
void otlp_set_instance(struct otlp *o, const char *instance);

/* Send what waits, for two seconds or so at most, end the thread and free the spans, which nobody
 * may use any more.  NULL is accepted. */
void otlp_stop(struct otlp *o);

#endif
