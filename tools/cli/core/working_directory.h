/* Finds the working directory, also on a mount whose cluster has been unreachable.
 *
 * Before Linux 7.3, the kernel detaches a directory whose lookup times out.  getcwd(2) then fails
 * there, as in a removed directory, until a lookup of the directory succeeds. */
#ifndef HOLDFAST_TOOLS_CLI_CORE_WORKING_DIRECTORY_H
#define HOLDFAST_TOOLS_CLI_CORE_WORKING_DIRECTORY_H

/* Return the absolute path, which the caller frees, or NULL with errno set.  Waits for an outage to
 * end as --wait allows, and then fails with ETIMEDOUT. */
char *cli_working_directory(void);

/* Report a failure of cli_working_directory() for a relative `argument`.
 * Return: EXIT_UNAVAILABLE after a timeout; otherwise `code`. */
int cli_fail_working_directory(int code, const char *argument);

#endif
