/* Shows option values for --check, and detects values that are valid but probably not what the user
 * meant, such as text pasted with typographic quotes. */
#ifndef HOLDFAST_OPTIONS_OPTION_VALUE_H
#define HOLDFAST_OPTIONS_OPTION_VALUE_H

#include "raftstore/base/buf.h"
#include "raftstore/options/option_table.h"

#define OPTION_SETTINGS_HEADING "Settings:"

/* Append the line "    NAME [VALUE]", with control characters escaped and the secrets of a URL
 * redacted.
 * @value: NULL = the option has no argument. */
void option_value_add(struct buf *out, const struct option_row *row, const char *value);

/* Describe a likely mistake in a value. Pure.
 * Return: NULL, or a static message that does not quote the value. */
const char *option_value_lint(const struct option_row *row, const char *value);

/* Report the result of option_value_lint() during --check. It is a warning, except that a path
 * below a nonexistent directory "~" is an error.
 * @dashes: the prefix of the option's name in the message. */
void option_value_check(const char *dashes, const struct option_row *row, const char *value);

#endif
