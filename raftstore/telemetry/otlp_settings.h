/* How spans are exported: what the command line says, and else the variables that OpenTelemetry
 * defines ("Environment Variable Specification" and "OpenTelemetry Protocol Exporter").
 *
 *     which spans     OTEL_SDK_DISABLED, OTEL_TRACES_EXPORTER, OTEL_TRACES_SAMPLER, ..._SAMPLER_ARG
 *     who sends them  OTEL_SERVICE_NAME, OTEL_RESOURCE_ATTRIBUTES
 *     where to, how   OTEL_EXPORTER_OTLP_ENDPOINT, _HEADERS, _CERTIFICATE, _CLIENT_CERTIFICATE,
 *                     _CLIENT_KEY, _COMPRESSION, _TIMEOUT, _PROTOCOL, _INSECURE; each also with
 *                     _TRACES_ in the middle, which then counts alone
 *
 * An option that is given wins.  A variable without a value counts as none.  One whose value makes
 * no sense is left out, with a warning: no program fails to start for want of telemetry. */
#ifndef HOLDFAST_TELEMETRY_OTLP_SETTINGS_H
#define HOLDFAST_TELEMETRY_OTLP_SETTINGS_H

#include "raftstore/telemetry/otlp.h"
#include "raftstore/telemetry/otlp_url.h"
#include "raftstore/telemetry/pairs.h"

#define OTLP_WARNINGS_MAX 16u

struct otlp_settings {
    bool off; /* Nobody wants spans: all below but the warnings is empty. */
    char *urls[OTLP_URLS_MAX];
    char *ca_file;          /* NULL: the system's. */
    char *certificate_file; /* Of this client; NULL: none. */
    char *key_file;
    char *headers_file; /* See otlp_headers.h; NULL: none. */
    struct pairs headers;
    uint64_t timeout_ms; /* Of one request; 0 = without end. */
    bool gzip;
    bool binary;       /* http/protobuf, not http/json. */
    bool heeds_parent; /* Who is in a trace does as its caller decided. */
    double ratio;      /* The share of the others that is recorded. */
    struct pairs resource;
    bool has_own_instance; /* service.instance.id is the environment's. */
    char *warnings[OTLP_WARNINGS_MAX];
    unsigned n_warnings;
};

/* Put together what is to be done.
 *
 * @ret: to be freed in any case.
 * Return: 0; -EINVAL: an option is wrong, and *ret_message (owned by the caller) says how. */
int otlp_settings_read(const struct otlp_config *config,
                       struct otlp_settings *ret,
                       char **ret_message);

void otlp_settings_deinit(struct otlp_settings *s);

#endif
