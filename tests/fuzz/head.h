/* Compares the gateway's request smuggling check with the ways in which proxies parse a head. */
#ifndef HOLDFAST_FUZZ_HEAD_H
#define HOLDFAST_FUZZ_HEAD_H

#include "tests/fuzz/fuzz.h"

#define HEAD_FIELDS_MAX 7u

/* Feed the guard `n_fields` fields of the input, as libmicrohttpd does.
 *
 * Return: as framing_problem(). */
const char *head_problem(struct feed *f, unsigned n_fields, const char *target, bool old);

/* A string of the input, malloc()ed; it ends at the first 0. */
char *text_of(struct bytes b);

#endif
