/* Validate the span exporter's configuration for a program's --check (options/option_check.h). */
#include "raftstore/options/option_check.h"
#include "raftstore/telemetry/otlp.h"
#include "raftstore/telemetry/otlp_headers.h"
#include "raftstore/telemetry/otlp_settings.h"

#include <stdlib.h>

void otlp_check(const char *name, const struct otlp_config *config)
{
    struct otlp_settings settings;
    char *message = NULL;
    int rv = otlp_settings_read(config, &settings, &message);
    if (name != NULL)
        option_check_result(name, rv, &message);
    for (unsigned i = 0; i < settings.n_warnings; i++)
        option_warn("%s", settings.warnings[i]);
    free(message);
    otlp_settings_deinit(&settings);
}

void otlp_check_headers(const char *name, const char *path)
{
    struct pairs headers = {0};
    char *message = NULL;
    if (path != NULL)
        option_check_result(name, otlp_headers_read(path, &headers, &message), &message);
    pairs_deinit(&headers);
}
