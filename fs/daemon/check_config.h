/* mount.holdfast --check. */
#ifndef HOLDFAST_FS_DAEMON_CHECK_CONFIG_H
#define HOLDFAST_FS_DAEMON_CHECK_CONFIG_H

#include "fs/config/options.h"

/* Judge the files and addresses that the options name, and say what is wrong with them.  Blocks for files and
 * names.
 *
 * @o:         as far as they could be read.
 * @sentences: what options_parse() found, a line for each; NULL = nothing.
 * @config:    what was read from a file; all zero = nothing. */
void check_mount(const struct options *o, const char *sentences, const struct config_file *config);

#endif
