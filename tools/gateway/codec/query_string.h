/* The query of GET /locks, as programs write it, and the cursors in it.
 *
 * It is application/x-www-form-urlencoded (WHATWG URL, 5): a '+' is a space, and names as well as
 * values may have %XX.  So write curl -G --data-urlencode, Python's requests, URLSearchParams and
 * Java's URLEncoder.  (In paths a '+' is a '+'.)
 *
 * A cursor is the name behind which the next page begins.  It has only letters, digits and "-._~/%",
 * so it can be pasted into a URL as it is, and means the same if it is escaped first:
 *
 *     jobs/a%20b      what is no plain sign is written %XX
 *     ~am9icy8xMDAl   names with a '%' of their own, and some others: base64url behind a '~'
 *
 * Whoever pastes the first form as it is sends "jobs/a b", which has no '%' and no '~' in front:
 * so each text that can arrive has one meaning.  The first form is that of Holdfast 0.1.0 too, so
 * that clients can turn a page from a gateway of one version to one of the other. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CODEC_QUERY_STRING_H
#define HOLDFAST_TOOLS_GATEWAY_CODEC_QUERY_STRING_H

#include "raftstore/base/buf.h"

#include <stdbool.h>
#include <stdint.h>

#define LIST_LIMIT_DEFAULT 100u
#define LIST_LIMIT_MAX     1000u

struct list_query {
    struct buf prefix;
    struct buf after; /* From the cursor; empty: the first page. */
    uint64_t limit;   /* 1..LIST_LIMIT_MAX */
    bool files;       /* Also those that nobody holds. */
};

/* Read what is behind the '?'.  Of a parameter that comes twice the last one counts.
 *
 * Return: NULL, or what is wrong, in a sentence that lives for ever.  Either way *ret_query is the
 * caller's to deinit. */
const char *list_query_parse(struct bytes text, struct list_query *ret_query);
void list_query_deinit(struct list_query *query);

/* Is this parameter there, alone or as "true" or "1"?  All others are ignored. */
bool query_has(struct bytes text, const char *name);

/* Append the cursor for what follows this name. */
void cursor_write(struct bytes path, struct buf *out);

/* Append the name of a cursor, which was unescaped as any value of a query is.
 *
 * Return: 0; -EINVAL: it is none. */
int cursor_read(struct bytes text, struct buf *out);

#endif
