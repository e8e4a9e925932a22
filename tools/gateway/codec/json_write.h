/* JSON for answers, written straight as text: a tree of values that is then turned into text costs
 * more than all the rest of a read.
 *
 *     struct buf o = json_begin();            {
 *     json_add_u64(&o, "token", 7);            "token":7,
 *     json_open_list(&o, "holds");             "holds":[
 *     json_close(&o, ']');                     ]
 *     json_close(&o, '}');                    }
 *
 * Each function appends one member to the object that was opened last, or, without a name, one
 * element to the list; the commas come by themselves.  Names need no escapes. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CODEC_JSON_WRITE_H
#define HOLDFAST_TOOLS_GATEWAY_CODEC_JSON_WRITE_H

#include "raftstore/base/buf.h"

/* A text of its own with an open object in it; the caller's. */
struct buf json_begin(void);

void json_open_object(struct buf *out, const char *name);
void json_open_list(struct buf *out, const char *name);
void json_close(struct buf *out, char sign); /* '}' or ']' */

void json_add_null(struct buf *out, const char *name);
void json_add_bool(struct buf *out, const char *name, bool value);
void json_add_u64(struct buf *out, const char *name, uint64_t value);
void json_add_text(struct buf *out, const char *name, const char *value);

/* Bytes that may be no UTF-8: then with all but plain signs as %XX.  Return: are they UTF-8? */
bool json_add_bytes(struct buf *out, const char *name, struct bytes value);

/* As seconds: "1.5", "60.0". */
void json_add_seconds(struct buf *out, const char *name, uint64_t ms);

/* RFC 3339 with milliseconds, UTC. */
void json_add_instant(struct buf *out, const char *name, uint64_t wall_ms);

/* A deadline of this machine's CLOCK_BOOTTIME as an instant of its wall clock. */
void json_add_deadline(struct buf *out, const char *name, uint64_t boot_ns);

/* A value that is JSON already. */
void json_add_raw(struct buf *out, const char *name, struct bytes json);

/* A list of elements that were written one behind the other into a buffer of their own. */
void json_add_list(struct buf *out, const char *name, struct bytes elements);

#endif
