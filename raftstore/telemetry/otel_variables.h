/* Read OpenTelemetry environment variables. otlp_settings.h describes their meaning. */
#ifndef HOLDFAST_TELEMETRY_OTEL_VARIABLES_H
#define HOLDFAST_TELEMETRY_OTEL_VARIABLES_H

#define OTEL_NAME_BYTES_MAX 64u /* Buffer size for a variable name. */

/* Return the value of an environment variable, or NULL if it is unset or empty. */
const char *otel_variable(const char *name);

/* Return the value of OTEL_EXPORTER_OTLP_TRACES_<what> or, failing that, OTEL_EXPORTER_OTLP_<what>.
 *
 * @what: the suffix, such as "ENDPOINT".
 * @ret_name: the name of the variable that was used. */
const char *otel_exporter_variable(const char *what, char ret_name[OTEL_NAME_BYTES_MAX]);

/* Return true if the environment configures an exporter, so that tracing options are valid without
 * a collector URL. */
bool otel_wants_spans(void);

#endif
