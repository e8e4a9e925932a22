#include "raftstore/auth/json_place.h"

/* A cursor in JSON that libjansson has already validated. It tracks only the structure, but still
 * checks bounds. */
struct json_reader {
    const char *p;
    const char *end;
};

static bool is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

/* Skip white space and return the next character, or '\0' at the end. */
static char peek(struct json_reader *r)
{
    while (r->p < r->end && is_space(*r->p))
        r->p++;
    return r->p < r->end ? *r->p : '\0';
}

static struct bytes take_string(struct json_reader *r)
{
    const char *begin = ++r->p;
    while (r->p < r->end && *r->p != '"')
        r->p += *r->p == '\\' && r->end - r->p > 1 ? 2 : 1;
    struct bytes text = bytes_of(begin, (size_t)(r->p - begin));
    if (r->p < r->end)
        r->p++;
    return text;
}

static void skip_nested(struct json_reader *r)
{
    size_t depth = 0;
    do {
        char c = peek(r);
        if (c == '\0')
            return;
        if (c == '"') {
            (void)take_string(r);
            continue;
        }
        depth += c == '{' || c == '[';
        depth -= c == '}' || c == ']';
        r->p++;
    } while (depth > 0);
}

/* Advance past the value at the cursor. */
static void skip_value(struct json_reader *r)
{
    char c = peek(r);
    if (c == '"') {
        (void)take_string(r);
    } else if (c == '{' || c == '[') {
        skip_nested(r);
    } else {
        while (r->p < r->end && !is_space(*r->p) && strchr(",]}", *r->p) == NULL)
            r->p++;
    }
}

/* Advance to the value that `step` selects. Return: false if it does not exist. */
static bool descend(struct json_reader *r, const struct json_step *step)
{
    char c = peek(r);
    size_t i = 0;
    if (c != (step->key != NULL ? '{' : '['))
        return false;
    r->p++;
    while ((c = peek(r)) != '\0' && c != '}' && c != ']') {
        if (c == ',') {
            r->p++;
            continue;
        }
        if (step->key == NULL && i++ == step->index)
            return true;
        if (step->key != NULL) {
            struct bytes name = take_string(r);
            if (peek(r) == ':')
                r->p++;
            if (bytes_equal(name, bytes_str(step->key)))
                return peek(r) != '\0';
        }
        skip_value(r);
    }
    return false;
}

struct json_place json_place_at(struct bytes text, size_t offset)
{
    struct json_place place = {1, 1};
    const char *p = text.data;
    for (size_t i = 0; i < offset && i < text.size; i++) {
        if (p[i] == '\n')
            place = (struct json_place){place.line + 1, 1};
        else
            place.column += (p[i] & 0xc0) != 0x80; /* Skip UTF-8 continuation bytes. */
    }
    return place;
}

struct json_place json_place_of(struct bytes text, const struct json_step *steps, size_t n)
{
    struct json_reader r = {text.data, (const char *)text.data + text.size};
    (void)peek(&r);
    const char *found = r.p;
    for (size_t i = 0; i < n && descend(&r, &steps[i]); i++) {
        (void)peek(&r);
        found = r.p;
    }
    return json_place_at(text, (size_t)(found - (const char *)text.data));
}
