/* Validate an OTLP collector URL and derive the URLs to which spans are posted. */
#ifndef HOLDFAST_TELEMETRY_OTLP_URL_H
#define HOLDFAST_TELEMETRY_OTLP_URL_H

#define OTLP_URLS_MAX 2

enum otlp_url_kind {
    /* A URL from a command-line option, which may be a base URL (to which "/v1/traces" is appended)
     * or the exact endpoint. Without a path, it is a base. Otherwise it is tried unchanged and
     * then, unless it ends in /v1/traces, as a base, because hosted collectors publish base URLs
     * such as ".../otlp". */
    OTLP_URL_ANY,
    OTLP_URL_BASE,  /* "/v1/traces" is appended to the path. */
    OTLP_URL_EXACT, /* The URL is used unchanged. */
};

/* Parse a collector URL.
 *
 * @insecure: allow plaintext HTTP to non-loopback hosts.
 * @ret: the URLs to try, in order. The caller frees them. Unused entries are NULL.
 * Return: 0, or -EINVAL with a static error message, which omits the URL, in *ret_message. */
int otlp_url_parse(const char *text,
                   enum otlp_url_kind kind,
                   bool insecure,
                   char *ret[OTLP_URLS_MAX],
                   const char **ret_message);

#endif
