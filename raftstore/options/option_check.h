/* Implements --check, which validates a program's whole configuration, reports all errors and
 * exits.
 *
 * A check starts nothing, writes nothing and makes no connections except DNS lookups. After
 * option_check_begin(), option_refuse() lets its caller continue. Problems that may be harmless or
 * specific to this host are warnings.
 *
 * Pass option names as typed ("--tls"). For an option from a file, messages give its line
 * (option_set_place()). */
#ifndef HOLDFAST_OPTIONS_OPTION_CHECK_H
#define HOLDFAST_OPTIONS_OPTION_CHECK_H

#include "raftstore/base/address.h"

void option_check_begin(void);
bool option_is_checking(void);
unsigned option_n_refused(void); /* Errors reported so far. */

/* Finish the check, and print a confirmation if there were no errors.
 * Return: `status` if there were errors, otherwise 0. */
int option_check_end(int status);

/* Print a configuration warning on stderr. */
[[gnu::format(printf, 1, 2)]] void option_warn(const char *format, ...);

/* Report the result of loading the file or value of an option.
 * @rv: negative on failure.
 * @message: an error message or NULL; freed and set to NULL. */
void option_check_result(const char *name, int rv, char **message);

/* Check an address to connect to. Warns if its name does not resolve. */
void option_check_reach(const char *name, const struct address *address);

/* Validate and resolve each address of a "HOST:PORT,..." list. */
void option_check_reach_all(const char *name, const char *list);

/* Check a listen address.
 * @remedy: the options that a non-loopback address would require; NULL if any address is allowed.
 */
void option_check_listen(const char *name, const struct address *address, const char *remedy);

/* Check that a file can be appended to or created. */
void option_check_append(const char *name, const char *path);

#endif
