/* Where spans are posted to: URLs of collectors. */
#ifndef HOLDFAST_TELEMETRY_OTLP_URL_H
#define HOLDFAST_TELEMETRY_OTLP_URL_H

#include <stdbool.h>

#define OTLP_URLS_MAX 2

enum otlp_url_kind {
    /* An option's, which may be either of the other two.  Without a path it is a base.  Any other
     * path is tried as it stands, and then, unless it ends in /v1/traces, as a base: hosted
     * collectors name their base (".../otlp"), which takes no spans itself. */
    OTLP_URL_ANY,
    OTLP_URL_BASE,  /* "/v1/traces" goes behind its path. */
    OTLP_URL_EXACT, /* It is taken as it stands. */
};

/* @insecure: http beyond this machine is allowed.
 * @ret: the URLs to try, in this order; owned; the last ones may be NULL.
 * Return: 0; -EINVAL: *ret_message (valid for ever) says what is wrong, without the URL. */
int otlp_url_parse(const char *text,
                   enum otlp_url_kind kind,
                   bool insecure,
                   char *ret[OTLP_URLS_MAX],
                   const char **ret_message);

#endif
