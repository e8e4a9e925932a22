#include "tools/gateway/codec/json_read.h"

#define DIGITS_MAX 18u /* Any integer of this many digits fits in int64_t. */

struct reader {
    const uint8_t *at, *end;
};

/* Skip white space and peek at the next byte.  Returns '\0' at the end of input or at a NUL. */
static uint8_t next(struct reader *r)
{
    while (r->at < r->end && (*r->at == ' ' || *r->at == '\n' || *r->at == '\t' || *r->at == '\r'))
        r->at++;
    return r->at < r->end ? *r->at : '\0';
}

static bool consume(struct reader *r, uint8_t expected)
{
    if (next(r) != expected)
        return false;
    r->at++;
    return true;
}

static bool parse_string(struct reader *r, struct bytes *ret)
{
    if (!consume(r, '"'))
        return false;
    const uint8_t *begin = r->at;
    while (r->at < r->end && *r->at >= ' ' && *r->at < 0x80 && *r->at != '"' && *r->at != '\\')
        r->at++;
    *ret = bytes_of(begin, (size_t)(r->at - begin));
    return r->at < r->end && *r->at++ == '"';
}

static bool parse_integer(struct reader *r, int64_t *ret)
{
    const uint8_t *begin = r->at;
    int64_t value = 0;
    while (r->at < r->end && *r->at >= '0' && *r->at <= '9' && r->at - begin < DIGITS_MAX)
        value = value * 10 + (*r->at++ - '0');
    *ret = value;
    /* Reject leading zeros and signs. */
    return r->at > begin && (*begin != '0' || r->at == begin + 1);
}

static bool parse_value(struct reader *r, struct json_member *m)
{
    if (next(r) == '"') {
        m->type = JSON_MEMBER_TEXT;
        return parse_string(r, &m->text);
    }
    m->type = JSON_MEMBER_INTEGER;
    bool plain = parse_integer(r, &m->integer);
    m->real = (double)m->integer;
    return plain;
}

static bool is_named(const struct json_member *members, int n, struct bytes name)
{
    for (int i = 0; i < n; i++)
        if (bytes_equal(members[i].name, name))
            return true;
    return false;
}

int json_read_simple(struct bytes json, struct json_member *ret_members, unsigned max)
{
    struct reader r = {json.data, (const uint8_t *)json.data + json.size};
    int n = 0;
    if (!consume(&r, '{'))
        return -1;
    do {
        struct json_member m = {0};
        if ((unsigned)n == max || !parse_string(&r, &m.name) || !consume(&r, ':') ||
            !parse_value(&r, &m) || is_named(ret_members, n, m.name))
            return -1;
        ret_members[n++] = m;
    } while (consume(&r, ','));
    return consume(&r, '}') && next(&r) == '\0' && r.at == r.end ? n : -1;
}
