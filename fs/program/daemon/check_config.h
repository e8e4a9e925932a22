/* Implements `mount.holdfast --check`, which validates a configuration without mounting. */
#ifndef HOLDFAST_FS_PROGRAM_DAEMON_CHECK_CONFIG_H
#define HOLDFAST_FS_PROGRAM_DAEMON_CHECK_CONFIG_H

#include "fs/host/config/options.h"

/* Validate the files and addresses that the options name, and print all errors.  Blocks on file
 * access and DNS.
 *
 * @o: the options, as far as they could be parsed.
 * @messages: the errors from options_parse(), one per line; or NULL.
 * @config: the configuration file; zeroed if there is none. */
void check_mount(const struct options *o, const char *messages, const struct config_file *config);

#endif
