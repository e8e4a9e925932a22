/* Parses and matches web origins in the format of the Origin header (RFC 6454, section 6.2), such
 * as "https://app.example" or "http://localhost:3000". */
#ifndef HOLDFAST_TOOLS_GATEWAY_CONFIG_ORIGIN_H
#define HOLDFAST_TOOLS_GATEWAY_CONFIG_ORIGIN_H

/* Buffer size for a web origin.  Fits a scheme, a 253-byte host name and a port. */
#define ORIGIN_BYTES_MAX 280u
#define ORIGINS_MAX      32u

struct origins {
    /* The origins given with --allow-origin, normalized; owned by this struct. */
    char *list[ORIGINS_MAX];
    unsigned n;
    bool any; /* "*" was given: any origin is allowed. */
};

/* Normalize an origin as browsers do: lower case, with no default port and no trailing slash.
 *
 * @ret: buffer of ORIGIN_BYTES_MAX bytes for the NUL-terminated result.
 * Return: NULL, or a static error message. */
const char *origin_parse(const char *text, char *ret);

/* Add a web origin, or "*" for any, to the allowed CORS origins.  Returns NULL, or a static error
 * message. */
const char *origins_add(struct origins *origins, const char *text);

/* Return true if at least one origin is allowed. */
static inline bool origins_some(const struct origins *origins)
{
    return origins->any || origins->n > 0;
}

/* Return true if the value of an Origin header is listed explicitly.  "*" does not match. */
bool origins_contains(const struct origins *origins, const char *origin);

#endif
