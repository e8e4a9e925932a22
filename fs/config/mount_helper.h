/* Who calls us: mount(8), or somebody by hand?
 *
 * mount(8) runs /sbin/mount.holdfast SOURCE DIR [-s] [-f] [-n] [-v] [-o OPTIONS] [-t TYPE] [-N NS], where each
 * letter means what it means there: -f is --fake, while it is "foreground" to who calls us by hand. */
#ifndef HOLDFAST_FS_CONFIG_MOUNT_HELPER_H
#define HOLDFAST_FS_CONFIG_MOUNT_HELPER_H

#include <stdbool.h>

/* Is this a command line that mount(8) writes?  Pure.
 *
 * @strict: options must begin with rw or ro, as those of most of its versions do. */
bool mount_call_shaped(int argc, char *const *argv, bool strict);

/* The same, and is it mount(8) that waits for us?  Where /proc hides that, the command line decides. */
bool mount_call(int argc, char *const *argv);

/* SOURCE as it was typed: mount(8) turns `local` into a path if the working directory has an entry of that
 * name.
 *
 * Return: "local" or `source` itself. */
char *mount_call_source(char *source);

#endif
