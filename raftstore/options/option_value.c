#include "raftstore/options/option_value.h"

#include "raftstore/base/url.h"
#include "raftstore/base/utf8.h"
#include "raftstore/options/option_check.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char tilde_message[] = "\"~\" is not expanded: use an absolute path";

void option_value_add(struct buf *out, const struct option_row *row, const char *value)
{
    buf_printf(out, "    %s", row->name);
    if (value != NULL) {
        bool is_url = strstr(row->argument, "URL") != NULL || strstr(value, "://") != NULL;
        char *shown = is_url ? url_without_secrets(value) : xstrdup(value);
        buf_add(out, " ", 1);
        for (size_t at = 0, size = strlen(shown); at < size;)
            at += utf8_add(out, (const uint8_t *)shown + at, size - at);
        free(shown);
    }
    buf_add(out, "\n", 1);
}

/* Decode a valid UTF-8 character of `size` bytes. */
static uint32_t code_point(const uint8_t *p, size_t size)
{
    uint32_t c = size == 1 ? p[0] : p[0] & (0x7fu >> size);
    for (size_t i = 1; i < size; i++)
        c = c << 6 | (p[i] & 0x3fu);
    return c;
}

/* The joiners U+200C and U+200D do not count, because some scripts need them. */
static bool is_invisible(uint32_t c)
{
    return c < 0x20 || (c >= 0x7f && c <= 0xa0) || c == 0xad || (c >= 0x2000 && c <= 0x200b) ||
           c == 0x200e || c == 0x200f || (c >= 0x2028 && c <= 0x202f) ||
           (c >= 0x205f && c <= 0x2069) || c == 0x3000 || c == 0xfeff;
}

static bool is_quote(uint32_t c)
{
    return c == '"' || c == '\'' || c == '`' || c == 0xab || c == 0xbb ||
           (c >= 0x2018 && c <= 0x201f);
}

static const char *lint_characters(const char *value)
{
    const uint8_t *p = (const uint8_t *)value;
    for (size_t at = 0, size = strlen(value), n; at < size; at += n) {
        n = utf8_size(p + at, size - at);
        if (n == 0)
            return "the value is not valid UTF-8: save the file as UTF-8";
        uint32_t c = code_point(p + at, n);
        bool at_edge = at == 0 || at + n == size;
        if (is_invisible(c))
            return "the value contains an invisible character, such as a no-break space: retype it";
        if (at_edge && is_quote(c))
            return "a quotation mark is part of the value: remove it, or use plain quotes (\") at "
                   "both ends";
        if (at_edge && c == ' ')
            return "the value begins or ends with a space: remove it";
    }
    return NULL;
}

static const char *lint_syntax(const struct option_row *row, const char *value)
{
    bool is_path = strstr(row->argument, "FILE") != NULL || strcmp(row->argument, "DIR") == 0;
    bool is_one_word = strchr(row->argument, ',') == NULL &&
                       (row->use == OPTION_LIST || strcmp(row->argument, "SCOPE") == 0);
    char last = value[strlen(value) - 1];
    if (strstr(value, " ;") != NULL || strstr(value, "; ") != NULL || strstr(value, " //") != NULL)
        return "the text after \";\" or \"//\" is part of the value: start a comment with \" #\"";
    if (last == ';' || last == ',')
        return "the final \";\" or \",\" is part of the value: remove it";
    if (value[0] == '=' || strncmp(value, ": ", 2) == 0)
        return "the leading \":\" or \"=\" is part of the value: remove it";
    if (is_one_word && strpbrk(value, ", ") != NULL)
        return row->use == OPTION_LIST
                   ? "this is one value, not a list: repeat the option for each value"
                   : "this is one value, not a list: specify only one";
    if (is_path && value[0] == '~')
        return tilde_message;
    if (value[0] == '$' || strstr(value, "${") != NULL)
        return "environment variables are not expanded: write the value itself";
    return NULL;
}

const char *option_value_lint(const struct option_row *row, const char *value)
{
    if (value == NULL || value[0] == '\0')
        return NULL;
    const char *why = lint_characters(value);
    return why != NULL ? why : lint_syntax(row, value);
}

static bool is_first_component_missing(const char *path)
{
    char *first = xasprintf("%.*s", (int)strcspn(path, "/"), path);
    bool is_missing = access(first, F_OK) < 0 && errno == ENOENT;
    free(first);
    return is_missing;
}

void option_value_check(const char *dashes, const struct option_row *row, const char *value)
{
    const char *why = option_value_lint(row, value);
    if (why == tilde_message && strchr(value, '/') != NULL && is_first_component_missing(value))
        (void)option_refuse("%s%s: %s", dashes, row->name, why);
    else if (why != NULL)
        option_warn("%s%s: %s", dashes, row->name, why);
}
