/* HTTP proxies differ in how they parse a request head.  For a head that the gateway accepts, every
 * combination of known proxy quirks must yield the same body length.  A head without anomalies must
 * be accepted. */
#include "tests/fuzz/head.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <strings.h>

#include "raftstore/base/buf.h"
#include "tools/gateway/http/framing.h"

#define CHUNKS    (UINT64_MAX - 0) /* Special values of a body length. */
#define UNTIL_END (UINT64_MAX - 1)
#define REFUSED   (UINT64_MAX - 2)

enum habit {
    TAKES_LAST = 1,    /* Uses the last of duplicate fields instead of the first. */
    SIZE_FIRST = 2,    /* Prefers Content-Length to chunked encoding. */
    TRIMS_NAMES = 4,   /* Accepts "Content-Length " with a trailing space. */
    ANY_CHUNKED = 8,   /* Accepts any encoding that contains "chunked". */
    CHUNKS_IN_10 = 16, /* Accepts chunked encoding in HTTP/1.0. */
    ANY_NUMBER = 32,   /* Parses numbers as strtoull() does. */
    CR_ENDS_LINE = 64,
    HABITS = 128,
};

struct field {
    char *name, *value;
};

struct head {
    struct field fields[HEAD_FIELDS_MAX];
    unsigned n_fields;
    bool old; /* HTTP/1.0. */
};

char *text_of(struct bytes b)
{
    char *s = xcalloc(1, b.size + 1);
    if (b.size > 0)
        memcpy(s, b.data, b.size);
    return s;
}

static bool is_named(const char *name, const char *wanted, unsigned habits)
{
    size_t n = strlen(wanted);
    if (strncasecmp(name, wanted, n) != 0)
        return false;
    return name[n] == '\0' ||
           ((habits & TRIMS_NAMES) && strspn(name + n, " \t") == strlen(name + n));
}

/* Return the field value that a proxy with these quirks uses, or NULL. */
static const char *value_of(const struct head *h, const char *name, unsigned habits)
{
    const char *value = NULL;
    for (unsigned i = 0; i < h->n_fields; i++) {
        const char *cr = strchr(h->fields[i].value, '\r');
        size_t n = strlen(name);
        if (is_named(h->fields[i].name, name, habits) && (value == NULL || (habits & TAKES_LAST)))
            value = h->fields[i].value;
        if ((habits & CR_ENDS_LINE) && cr != NULL && strncasecmp(cr + 1, name, n) == 0 &&
            cr[n + 1] == ':')
            value = cr + n + 2;
    }
    return value;
}

static uint64_t number_of(const char *text, unsigned habits)
{
    char *end;
    errno = 0;
    uint64_t n = strtoull(text, &end, 10);
    if (habits & ANY_NUMBER)
        return n;
    return isdigit((unsigned char)text[0]) && *end == '\0' && errno == 0 ? n : REFUSED;
}

/* Return the body length according to RFC 9112, 6.3, as modified by the proxy's quirks. */
static uint64_t length_of(const struct head *h, unsigned habits)
{
    const char *size = value_of(h, "Content-Length", habits);
    const char *coding = value_of(h, "Transfer-Encoding", habits);
    if (h->old && !(habits & CHUNKS_IN_10))
        coding = NULL;
    if (coding != NULL && (size == NULL || !(habits & SIZE_FIRST))) {
        bool chunked = habits & ANY_CHUNKED ? strcasestr(coding, "chunked") != NULL
                                            : strcasecmp(coding, "chunked") == 0;
        return chunked ? CHUNKS : UNTIL_END;
    }
    return size != NULL ? number_of(size, habits) : 0;
}

/* Return true if the head is certainly valid. Some valid heads also return false. */
static bool is_plain(const struct head *h, const char *target)
{
    bool host = h->old, body = false;
    for (unsigned i = 0; i < h->n_fields; i++) {
        const struct field *a = &h->fields[i];
        bool size = strcasecmp(a->name, "Content-Length") == 0;
        bool coding = strcasecmp(a->name, "Transfer-Encoding") == 0;
        for (const char *c = a->name; *c != '\0'; c++)
            if (!isalnum((unsigned char)*c) && *c != '-')
                return false;
        for (const char *c = a->value; *c != '\0'; c++)
            if (!isprint((unsigned char)*c))
                return false;
        for (unsigned k = 0; k < i; k++)
            if (strcasecmp(a->name, h->fields[k].name) == 0)
                return false;
        if (a->name[0] == '\0' || ((size || coding) && body) ||
            (size && (number_of(a->value, 0) == REFUSED || strlen(a->value) > 18)) ||
            (coding && (h->old || strcasecmp(a->value, "chunked") != 0)))
            return false;
        body = body || size || coding;
        host = host || strcasecmp(a->name, "Host") == 0;
    }
    for (const char *c = target; *c != '\0'; c++)
        if (!isgraph((unsigned char)*c))
            return false;
    return host;
}

static void read_fields(struct head *h, struct feed *f)
{
    static const char *const names[] = {
        "Content-Length",  "Transfer-Encoding",  "Host", "Authorization", "content-length",
        "Content-Length ", "Transfer-Encoding\t"};
    static const unsigned n_names = sizeof names / sizeof names[0];
    for (unsigned i = 0; i < h->n_fields; i++) {
        unsigned choice = feed_below(f, n_names + 1);
        h->fields[i].name = choice < n_names ? xstrdup(names[choice]) : text_of(feed_bytes(f, 40));
        h->fields[i].value = text_of(feed_bytes(f, 60));
    }
}

/* Check that all proxies interpret an accepted head in the same way. */
static void check_accepted(const struct head *h)
{
    static const char *const others[] = {"Host", "Authorization"};
    uint64_t length = length_of(h, 0);
    fuzz_require(length != UNTIL_END && length != REFUSED, "a body without a length");
    for (unsigned habits = 1; habits < HABITS; habits++) {
        uint64_t another = length_of(h, habits);
        fuzz_require(another == length, "a body of %llu bytes for some, of %llu for others (%x)",
                     (unsigned long long)length, (unsigned long long)another, habits);
        for (unsigned i = 0; i < 2; i++)
            fuzz_require(value_of(h, others[i], habits) == value_of(h, others[i], 0),
                         "another %s for some (%x)", others[i], habits);
    }
}

const char *head_problem(struct feed *f, unsigned n_fields, const char *target, bool old)
{
    struct head h = {.n_fields = n_fields, .old = old};
    struct framing framing = {0};
    read_fields(&h, f);
    for (unsigned i = 0; i < n_fields; i++)
        framing_add(&framing, h.fields[i].name, h.fields[i].value);
    const char *wrong = framing_problem(&framing, target, old ? "HTTP/1.0" : "HTTP/1.1");
    if (wrong == NULL)
        check_accepted(&h);
    else
        fuzz_require(!is_plain(&h, target), "refused, but good: %s", wrong);
    for (unsigned i = 0; i < n_fields; i++) {
        free(h.fields[i].name);
        free(h.fields[i].value);
    }
    return wrong;
}
