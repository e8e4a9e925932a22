/* Parses decimal numbers and durations such as "90s", "1500ms", "1h30m" and "7d". */
#ifndef HOLDFAST_BASE_DURATION_H
#define HOLDFAST_BASE_DURATION_H

#include "raftstore/base/bytes.h"

#include <stdint.h>

/* Parse a duration. Units must be in descending order and appear at most once.
 * @bare_is_seconds: accept a number without a unit as seconds.
 * Return: 0; -EINVAL for invalid syntax, a sign, or more than 2^53 ms. */
int duration_parse(struct bytes text, bool bare_is_seconds, uint64_t *ret_ms);

/* Parse an unsigned decimal integer of at most 20 digits. Return: 0; -EINVAL if invalid or above 64
 * bits. */
int number_parse(struct bytes text, uint64_t *ret_number);

#endif
