/* The parts of the options; for options*.c only.
 *
 *     options.c       the command line
 *     option_table.c  each option of -o, which configuration files have, too
 *     option_file.c  a configuration file */
#ifndef HOLDFAST_FS_CONFIG_OPTIONS_INTERNAL_H
#define HOLDFAST_FS_CONFIG_OPTIONS_INTERNAL_H

#include "fs/config/options.h"

/* Add a line to *ret_message, which is NULL before the first.  Return: -EINVAL. */
int options_refuse(char **ret_message, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Is a word among names with "," or ", " between? */
bool options_has_name(const char *names, const char *word);

/* Take one option.
 *
 * @value: NULL = there is none.
 * Return: 0; -ENOENT: there is none of that name that has, or has not, a value; -EINVAL with a sentence. */
int options_set(struct options *o, const char *name, const char *value, char **ret_message);

/* Does an option need a value?  Return: 1 or 0; -1: there is none of that name. */
int options_wants_value(const char *name);

/* Set a text; an empty one is refused. */
int options_set_text(const char *name, const char *value, char **target, char **ret_message);

/* Append the names of all, with a space before each. */
void options_add_names(struct buf *out);

/* Their part of --help. */
void options_print_rows(void);

/* Take what a file says.
 *
 * Return: 0; -EINVAL with a sentence. */
int options_take_file(struct options *o, const struct config_file *file, char **ret_message);

#endif
