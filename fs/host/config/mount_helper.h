/* Detects whether mount.holdfast was run by mount(8) or directly by a user.
 *
 * mount(8) runs
 *     /sbin/mount.holdfast SOURCE DIR [-s] [-f] [-n] [-v] [-o OPTIONS] [-t TYPE] [-N NS]
 * where -f means --fake.  When a user runs the program directly, -f means --foreground. */
#ifndef HOLDFAST_FS_HOST_CONFIG_MOUNT_HELPER_H
#define HOLDFAST_FS_HOST_CONFIG_MOUNT_HELPER_H

/* Return whether the arguments have the form that mount(8) passes to a helper.  Does no I/O.
 * @strict: also require that the options begin with rw or ro, as in most versions of mount(8). */
bool mount_helper_args_match(int argc, char *const *argv, bool strict);

/* Return whether mount(8) started this process, based on the arguments and the parent process.  If
 * /proc hides the parent, the arguments alone decide. */
bool mount_helper_detect(int argc, char *const *argv);

/* Return SOURCE as the user typed it.  mount(8) turns `local` into a path if the working directory
 * has an entry of that name.
 * Return: "local", or `source` itself. */
char *mount_helper_source(char *source);

#endif
