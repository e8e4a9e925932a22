/* Is a request's head one that everybody between the client and here reads alike?  Where two
 * disagree on where a request ends, one client's body is taken for another's request (request
 * smuggling; RFC 9112, 6.1, 6.3 and 11.2).  libmicrohttpd is lenient in this.
 *
 * Pure: begin with {0}, give it each field of the head, then ask. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_FRAMING_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_FRAMING_H

/* Fields that may stand once only. */
enum framing_field { FRAMING_SIZE, FRAMING_CODING, FRAMING_HOST, FRAMING_TOKEN, FRAMING_FIELDS };

struct framing {
    const char *values[FRAMING_FIELDS]; /* NULL: not there. */
    const char *wrong;                  /* In words that live for ever; NULL: nothing so far. */
};

/* The next field; its value is borrowed until the verdict. */
void framing_add(struct framing *f, const char *name, const char *value);

/* @target:  as it came.
 * @version: "HTTP/1.1".
 *
 * Return: NULL: it is; else what is wrong, in words that live for ever. */
const char *framing_problem(const struct framing *f, const char *target, const char *version);

#endif
