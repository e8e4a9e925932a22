/* Decides which commas in a mount's configuration file separate options.
 *
 * Most do, as in -o. However, `source` is a list, and paths, URLs and names may contain commas
 * without quotes. Such a value ends only at a comma that a mount option follows. */
#ifndef HOLDFAST_OPTIONS_MOUNT_COMMAS_H
#define HOLDFAST_OPTIONS_MOUNT_COMMAS_H

#include "raftstore/base/buf.h"

/* Return whether a comma ends the unquoted value of the option `name`. Pure.
 * @rest: the rest of the line after the comma, without leading blanks. */
bool mount_comma_ends_value(struct bytes name, const char *rest);

#endif
