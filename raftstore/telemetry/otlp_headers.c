#include "raftstore/telemetry/otlp_headers.h"

#include "raftstore/base/text_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define FILE_BYTES_MAX ((size_t)65536)

/* Return true if `text` is a valid HTTP header name (RFC 9110, 5.1; for values, see 5.5). */
static bool is_name(const char *text)
{
    static const char allowed[] = "!#$%&'*+-.^_`|~0123456789abcdefghijklmnopqrstuvwxyz"
                                  "ABCDEFGHIJKLMNOPQRSTUVWXYZ";
    return text[0] != '\0' && text[strspn(text, allowed)] == '\0';
}

static bool is_value(const char *text)
{
    for (; *text != '\0'; text++)
        if (((unsigned char)*text < ' ' && *text != '\t') || *text == 0x7f)
            return false;
    return true;
}

bool otlp_headers_valid(const struct pairs *headers)
{
    for (unsigned i = 0; i < headers->n; i++)
        if (!is_name(headers->list[i].key) || !is_value(headers->list[i].value))
            return false;
    return true;
}

static char *strip(char *text)
{
    text += strspn(text, " \t");
    size_t n = strlen(text);
    while (n > 0 && strchr(" \t", text[n - 1]) != NULL)
        n--;
    text[n] = '\0';
    return text;
}

int otlp_headers_read(const char *file, struct pairs *ret, char **ret_message)
{
    struct buf content = BUF_INIT;
    unsigned number = 0;
    int rv = text_file_read(file, FILE_BYTES_MAX, &content);
    const char *wrong = rv == 0 ? text_file_clean(&content) : strerror(-rv);
    if (wrong != NULL) {
        *ret_message = xasprintf("%s: %s", file, wrong);
        buf_deinit(&content);
        return rv < 0 ? rv : -EINVAL;
    }
    buf_add(&content, "", 1);
    char *rest = (char *)content.data, *line;
    while (rv == 0 && (line = strsep(&rest, "\n")) != NULL) {
        number++;
        line = strip(line);
        char *colon = strchr(line, ':');
        if (line[0] == '\0' || line[0] == '#')
            continue;
        if (colon != NULL)
            *colon = '\0';
        if (colon != NULL && is_name(line) && is_value(strip(colon + 1)))
            pairs_set(ret, line, strip(colon + 1));
        else
            rv = -EINVAL;
    }
    if (rv < 0)
        *ret_message =
            xasprintf("%s: line %u is not a valid header: expected 'Name: value'", file, number);
    buf_deinit(&content);
    return rv;
}
