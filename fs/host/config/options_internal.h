/* Declarations shared by the files that parse the options of mount.holdfast:
 *
 *     options.c       the command line
 *     option_table.c  the mount options, for -o and configuration files
 *     option_file.c   configuration files */
#ifndef HOLDFAST_FS_HOST_CONFIG_OPTIONS_INTERNAL_H
#define HOLDFAST_FS_HOST_CONFIG_OPTIONS_INTERNAL_H

#include "fs/host/config/options.h"

#define OPTIONS_GRACE "5s" /* The default of `grace=`. */

/* Append an error line to *ret_message, which is initially NULL.  Return: -EINVAL. */
[[gnu::format(printf, 2, 3)]] int options_refuse(char **ret_message, const char *format, ...);

/* Return whether `word` occurs in `names`, a list separated by "," or ", ". */
bool options_has_name(const char *names, const char *word);

/* Set one mount option.
 *
 * @value: NULL for an option without a value.
 * Return: 0; -ENOENT if the name is unknown, or a value is missing or unexpected; -EINVAL with an
 * error message if the value is invalid. */
int options_set(struct options *o, const char *name, const char *value, char **ret_message);

/* Return: 1 if the option takes a value, 0 if it does not, -1 if the name is unknown. */
int options_wants_value(const char *name);

/* Store a copy of a string option in *target.  Return: 0, or -EINVAL if the value is empty. */
int options_set_text(const char *name, const char *value, char **target, char **ret_message);

/* Print the table of mount options for --help. */
void options_print_rows(void);

/* Apply a configuration file.  Return: 0, or -EINVAL with one error line per invalid line. */
int options_take_file(struct options *o, const struct config_file *file, char **ret_message);

#endif
