#include "raftstore/base/url.h"

#include "raftstore/base/buf.h"

#include <string.h>

#define ALPHA  "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS "0123456789"

/* Return the length of a leading "scheme://", or 0. A later "://" may be part of a password. */
static size_t scheme_size(const char *url)
{
    size_t size = strspn(url, ALPHA DIGITS "+-.");
    return size > 0 && strncmp(url + size, "://", 3) == 0 ? size + 3 : 0;
}

/* Return true if the text starts with HOST[:PORT] followed by a path, query, fragment or its end.
 */
static bool begins_with_host(const char *text)
{
    size_t size = strspn(text, ALPHA DIGITS "-._~");
    if (text[0] == '[')
        size = strspn(text + 1, ALPHA DIGITS ":.%") + 1;
    if (text[0] == '[' && text[size++] != ']')
        return false;
    if (text[size] == ':')
        size += 1 + strspn(text + size + 1, DIGITS);
    return size > 0 && strchr("/?#", text[size]) != NULL; /* strchr() also matches the NUL. */
}

char *url_without_secrets(const char *url)
{
    if (url[0] == '/' || url[0] == '.')
        return xstrdup(url);
    size_t scheme = scheme_size(url);
    const char *rest = url + scheme;
    size_t size = strcspn(rest, "?#");
    const char *last_at = strrchr(rest, '@');
    /* If an '@' follows the '?', the '?' may be part of a password, unless a host precedes it. */
    if (last_at != NULL && last_at > rest + size && !begins_with_host(rest))
        return xasprintf("%.*s***", (int)scheme, url);
    const char *at = memrchr(rest, '@', size);
    const char *shown = at != NULL ? at : rest;
    return xasprintf("%.*s%s%.*s%s", (int)scheme, url, at != NULL ? "***" : "",
                     (int)(size - (size_t)(shown - rest)), shown,
                     rest[size] == '?'   ? "?***"
                     : rest[size] == '#' ? "#***"
                                         : "");
}
