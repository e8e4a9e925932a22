#include "raftstore/auth/json_explain.h"

#include "raftstore/auth/json_place.h"
#include "raftstore/base/utf8.h"

/* The context of a JSON syntax error. */
struct error_context {
    const char *message; /* libjansson's error message. */
    enum json_error_code code;
    const char *here; /* The input, starting at the rejected token. */
    size_t left;      /* Bytes remaining at `here`. */
    char before;      /* The previous non-space character; '\0' = none. */
};

static bool begins(const struct error_context *s, const char *word)
{
    size_t n = strlen(word);
    return s->left >= n && memcmp(s->here, word, n) == 0;
}

static bool begins_with_one_of(const struct error_context *s, const char *const *words)
{
    while (*words != NULL && !begins(s, *words))
        words++;
    return *words != NULL;
}

static bool is_letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_';
}

/* Return a hint for an error inside a string, or NULL. */
static const char *explain_string(const struct error_context *s)
{
    if (strstr(s->message, "invalid escape") != NULL)
        return "write a backslash in a string twice (\\\\)";
    if (strstr(s->message, "unexpected newline") != NULL)
        return "this string has no closing quote in its line";
    if (strstr(s->message, "control character") != NULL)
        return "write a tab in a string as \\t";
    return NULL;
}

/* Return a hint for a character that is not JSON syntax, or NULL. */
static const char *explain_sign(const struct error_context *s)
{
    static const char *const quotes[] = {"\u201c", "\u201d", "\u201e", "\u2018", "\u2019", "\u201a",
                                         "\u00ab", "\u00bb", "'",      "`",      NULL};
    static const char *const comments[] = {"//", "/*", "#", NULL};
    static const char *const words[] = {"True", "TRUE", "False", "FALSE", "None", "NULL", NULL};
    if (begins_with_one_of(s, comments))
        return "JSON has no comments; give the object a \"comment\" field instead";
    if (s->before == '\0')
        return "the file must begin with {";
    if (begins_with_one_of(s, quotes))
        return "names and strings need plain double quotes (\")";
    if (begins_with_one_of(s, words))
        return "write true, false or null in lowercase";
    if (begins(s, "="))
        return "separate a name and its value with a colon";
    if (begins(s, ";"))
        return "separate fields with a comma";
    if ((s->here[0] & 0x80) != 0)
        return "unexpected invisible or non-ASCII character: retype the text at this position";
    return NULL;
}

/* Return a hint for a misplaced token, or NULL. */
static const char *explain_order(const struct error_context *s)
{
    if (s->before == ',' && (begins(s, "}") || begins(s, "]")))
        return "remove the comma before the closing bracket";
    if (s->before == ',' && begins(s, ","))
        return "remove the extra comma";
    if (s->code == json_error_end_of_input_expected)
        return "unexpected text after the last }; check for an extra bracket";
    if (strstr(s->message, "' expected") != NULL && (begins(s, "\"") || begins(s, "{")))
        return s->before == ':' ? NULL : "a comma is missing before this position";
    if (is_letter(s->here[0]))
        return "names and strings need double quotes";
    return NULL;
}

static const char *explain(const struct error_context *s)
{
    const char *why = NULL;
    if (s->code == json_error_duplicate_key)
        return "an object has this field name twice; remove one of the two fields";
    if (s->code == json_error_premature_end_of_input)
        return "a closing bracket is missing, or the file is truncated";
    why = explain_string(s);
    if (why == NULL && s->left > 0)
        why = explain_sign(s);
    if (why == NULL && s->left > 0)
        why = explain_order(s);
    return why;
}

/* Return the offset of the rejected token. libjansson reports its end, and quotes it if it is
 * short. */
static size_t find_token(struct bytes text, const json_error_t *e)
{
    size_t at = e->position > 0 ? (size_t)e->position : 0;
    const char *near = strstr(e->text, "near '");
    at = at < text.size ? at : text.size;
    if (strstr(e->text, "invalid escape") != NULL)
        return at > 2 ? at - 2 : 0; /* Point at the backslash that starts the escape. */
    size_t n = near != NULL ? strlen(near + 6) - 1 : at > 0 ? 1 : 0;
    return n <= at ? at - n : 0;
}

static bool is_blank(struct bytes text)
{
    const char *p = text.data;
    size_t n = 0;
    while (n < text.size && (p[n] == ' ' || p[n] == '\t' || p[n] == '\r' || p[n] == '\n'))
        n++;
    return n == text.size;
}

void json_explain(struct bytes text, const json_error_t *error, struct buf *out)
{
    const char *p = text.data;
    if (is_blank(text)) {
        buf_printf(out, "the file is empty: expected a JSON object");
        return;
    }
    size_t valid = utf8_valid_size(text);
    size_t at = valid < text.size ? valid : find_token(text, error);
    struct json_place place = json_place_at(text, at);
    buf_printf(out, "line %u: column %u: not JSON: ", place.line, place.column);
    if (valid < text.size) {
        buf_printf(
            out,
            "the byte 0x%02x is not valid UTF-8: save the file as UTF-8 (it may be Latin-1 now)",
            (unsigned char)p[valid]);
        return;
    }
    struct error_context s = {error->text, json_error_code(error), p + at, text.size - at, '\0'};
    while (at > 0 && strchr(" \t\r\n", p[at - 1]) != NULL)
        at--;
    s.before = at > 0 ? p[at - 1] : '\0';
    const char *why = explain(&s);
    /* Omit the quoted input, which may be a secret. */
    const char *near = strstr(error->text, " near ");
    int n = near != NULL ? (int)(near - error->text) : (int)strlen(error->text);
    buf_printf(out, "%.*s%s%s", n, error->text, why != NULL ? ": " : "", why != NULL ? why : "");
}
