/* Bodies that have nothing odd in them, read in one pass without memory of their own.
 *
 * Nearly all are so: one object with a few members, each an ASCII text without escapes, or a whole
 * number.  For all others, be they right or wrong, there is jansson.  Pure. */
#ifndef HOLDFAST_TOOLS_GATEWAY_CODEC_JSON_READ_H
#define HOLDFAST_TOOLS_GATEWAY_CODEC_JSON_READ_H

#include "raftstore/base/bytes.h"

#include <stdint.h>

struct json_member {
    struct bytes name;
    enum json_member_type {
        JSON_MEMBER_TEXT,
        JSON_MEMBER_INTEGER,
        JSON_MEMBER_REAL,
        JSON_MEMBER_OTHER
    } type;
    struct bytes text;
    int64_t integer;
    double real;         /* Of an integer as well. */
    struct json_t *list; /* Jansson's, of a list that it has read; else NULL. */
};

/* Read an object.  What is found points into `json`; no two members have one name.
 *
 * Return: how many members it has; -1: it is not that plain, or has more than `max`. */
int json_plain_read(struct bytes json, struct json_member *ret_members, unsigned max);

#endif
