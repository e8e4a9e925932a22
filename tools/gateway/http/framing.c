#include "tools/gateway/http/framing.h"

#include <string.h>
#include <strings.h>

#define DIGITS          "0123456789"
#define SIZE_DIGITS_MAX 18u /* Any length of this many digits fits in int64_t. */

static const char *const names[FRAMING_FIELDS] = {
    [FRAMING_SIZE] = "Content-Length",
    [FRAMING_CODING] = "Transfer-Encoding",
    [FRAMING_HOST] = "Host",
    [FRAMING_TOKEN] = "Authorization",
};

/* Return true if a header name is a valid token (RFC 9110, section 5.6.2). */
static bool is_token(const char *name)
{
    const char *c = name;
    while ((*c >= 'a' && *c <= 'z') || (*c >= 'A' && *c <= 'Z') || (*c >= '0' && *c <= '9') ||
           (*c != '\0' && strchr("-!#$%&'*+.^_`|~", *c) != NULL))
        c++;
    return c > name && *c == '\0';
}

/* Return true if a header value contains a control character.  Uses a lookup table because access
 * tokens are long. */
static bool has_control(const char *value)
{
    static const bool allowed[256] = {['\t'] = true, [' ' ... '~'] = true, [0x80 ... 0xFF] = true};
    const unsigned char *c = (const unsigned char *)value;
    while (allowed[*c])
        c++;
    return *c != '\0';
}

void framing_add(struct framing *f, const char *name, const char *value)
{
    if (!is_token(name))
        f->wrong = "a header name contains an invalid character, such as a space before the colon";
    if (has_control(value))
        f->wrong = "a header value contains a control character, such as a bare CR";
    for (unsigned i = 0; i < FRAMING_FIELDS; i++) {
        if (strcasecmp(name, names[i]) != 0)
            continue;
        if (f->values[i] != NULL)
            f->wrong =
                "Content-Length, Transfer-Encoding, Host and Authorization may occur only once";
        f->values[i] = value;
    }
}

static bool has_space(const char *target)
{
    for (const char *c = target; *c != '\0'; c++)
        if ((unsigned char)*c <= ' ' || *c == 0x7F)
            return true;
    return false;
}

static bool is_size(const char *text)
{
    size_t n = strspn(text, DIGITS);
    return n > 0 && n <= SIZE_DIGITS_MAX && text[n] == '\0';
}

const char *framing_problem(const struct framing *f, const char *target, const char *version)
{
    const char *size = f->values[FRAMING_SIZE], *coding = f->values[FRAMING_CODING];
    bool old = strcmp(version, "HTTP/1.1") != 0;
    if (f->wrong != NULL)
        return f->wrong;
    if (has_space(target))
        return "the request target contains a space or control character: percent-encode it, as in "
               "%20";
    if (f->values[FRAMING_HOST] == NULL && !old)
        return "the Host header is missing";
    if (size != NULL && !is_size(size))
        return "Content-Length must be a number of at most 18 digits";
    if (coding == NULL)
        return NULL;
    if (old)
        return "Transfer-Encoding requires HTTP/1.1";
    if (size != NULL)
        return "a request must not have both Content-Length and Transfer-Encoding";
    return strcasecmp(coding, "chunked") == 0 ? NULL : "unsupported Transfer-Encoding: use chunked";
}
