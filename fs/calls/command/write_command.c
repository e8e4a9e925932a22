#include "fs/calls/command/write_command.h"

#include "raftstore/base/duration.h"
#include "raftstore/base/protocol.h"

#include <errno.h>
#include <strings.h>

static bool is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\r';
}

/* Remove and return the first word of `rest`; empty if there is none. */
static struct bytes next_word(struct bytes *rest)
{
    const char *p = rest->data, *end = p + rest->size;
    while (p < end && is_blank(*p))
        p++;
    const char *word = p;
    while (p < end && !is_blank(*p))
        p++;
    *rest = bytes_of(p, (size_t)(end - p));
    return bytes_of(word, (size_t)(p - word));
}

static int parse_arguments(struct bytes rest, struct written_command *c)
{
    struct bytes word;
    while ((word = next_word(&rest)).size > 0) {
        if (c->token == 0 && number_parse(word, &c->token) == 0 && c->token != 0)
            continue;
        if (c->verb != COMMAND_RENEW || c->ttl_ms != 0)
            return -EINVAL;
        if (duration_parse(word, false, &c->ttl_ms) < 0)
            return -EINVAL;
        if (c->ttl_ms < LOCK_TTL_MS_MIN || c->ttl_ms > LOCK_TTL_MS_MAX)
            return -EINVAL;
    }
    return 0;
}

static const char *const verbs[] = {
    [COMMAND_RENEW] = "renew", [COMMAND_KEEP] = "keep", [COMMAND_RELEASE] = "release"};

enum command_verb command_verb_of(struct bytes line)
{
    struct bytes first = next_word(&line);
    for (enum command_verb verb = COMMAND_RENEW; verb <= COMMAND_RELEASE; verb++) {
        if (bytes_equal(first, bytes_str(verbs[verb])))
            return verb;
    }
    return COMMAND_NOTE;
}

bool command_may_follow(struct bytes line)
{
    struct bytes first = next_word(&line);
    for (enum command_verb verb = COMMAND_RENEW; verb <= COMMAND_RELEASE; verb++) {
        if (line.size == 0 && first.size < strlen(verbs[verb]) &&
            bytes_equal(first, bytes_of(verbs[verb], first.size)))
            return true;
    }
    return false;
}

int command_parse(struct bytes text, struct written_command *ret_command)
{
    const char *p = text.data;
    if (text.size > 0 && p[text.size - 1] == '\n')
        text.size--;
    struct written_command c = {.verb = command_verb_of(text), .note = text};
    struct bytes rest = text;
    (void)next_word(&rest);
    c.pins = c.verb == COMMAND_RENEW || c.verb == COMMAND_KEEP;
    if (c.verb == COMMAND_NOTE) {
        if (text.size > LOCK_NOTE_BYTES_MAX)
            return -EFBIG;
    } else {
        c.note = bytes_of(NULL, 0);
        int r = parse_arguments(rest, &c);
        if (r < 0)
            return r;
    }
    *ret_command = c;
    return 0;
}

bool command_normalize_renew(char *line, size_t size)
{
    const char *verb = verbs[COMMAND_RENEW];
    size_t end = size;
    while (end > 0 && line[end - 1] == '\0')
        end--;
    struct bytes rest = bytes_of(line, end), first = next_word(&rest);
    if (first.size != strlen(verb) || strncasecmp(first.data, verb, first.size) != 0 ||
        parse_arguments(rest, &(struct written_command){.verb = COMMAND_RENEW}) < 0)
        return false;
    memcpy(line + end - rest.size - first.size, verb, first.size);
    memset(line + end, '\n', size - end);
    return true;
}
