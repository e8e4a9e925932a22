/* Parses configuration files, which have one command-line option per line, without dashes.
 *
 *     # A comment.
 *     id 1
 *     tls = /etc/holdfast/tls
 *     member 1=a:7000,a:7100
 *     join
 *
 * White space, '=' or both separate a name from its value. A value extends to the end of the line
 * or to a '#' after white space, which starts a comment. A value in single or double quotes may
 * contain white space and '#'. Double quotes support the escapes \" and \\.
 *
 * In a mount's file, a comma outside quotes also separates options, and each is a config_line. The
 * only exception is a comma between the nodes' addresses, as in `source a:7100,b:7100`.
 *
 * The calling program validates the names and values. */
#ifndef HOLDFAST_OPTIONS_CONFIG_FILE_H
#define HOLDFAST_OPTIONS_CONFIG_FILE_H

#include "raftstore/base/buf.h"

#define CONFIG_FILE_BYTES_MAX 65536u

struct config_line {
    unsigned number;   /* 1-based line number. */
    const char *name;  /* Empty only if the line is invalid. */
    const char *value; /* NULL = no value. */
    const char *wrong; /* Static syntax error message; NULL = valid. */
    /* A value and a comma precede the option, so the user may have meant it as part of that value. */
    bool follows_value;
};

struct config_file {
    char *path;                /* Owned; NULL if not read from a file. */
    struct buf text;           /* Storage for the strings in `lines`. */
    struct config_line *lines; /* In file order, without empty lines and comments. */
    unsigned n_lines;
};

/* Parse configuration text. Pure.
 * @text: always consumed and left empty.
 * @is_mount: parse it as config_file_read_mount() does.
 * @ret: free it with config_file_deinit().
 * Return: NULL, or a static error message if the input is not text. */
const char *config_file_parse(struct buf *text, bool is_mount, struct config_file *ret);

/* Read and parse a configuration file. Blocks.
 * @path: as in systemd units, a leading '-' makes a missing file count as empty.
 * @ret: on failure, has the path but no lines.
 * Return: 0; a negative errno, with a message in *ret_message that the caller frees. */
int config_file_read(const char *path, struct config_file *ret, char **ret_message);

/* Like config_file_read(), for a mount's file. Names in the spelling of the other daemons become
 * mount options: `cluster` becomes `source`, and `log-level` becomes `log_level`. */
int config_file_read_mount(const char *path, struct config_file *ret, char **ret_message);

/* Return the value of the last line named `name`, or NULL if there is none. `file` owns it. */
const char *config_file_value(const struct config_file *file, const char *name);

/* Return the number of the first earlier line with the same name as lines[index], or 0. */
unsigned config_file_repeats(const struct config_file *file, unsigned index);

/* Return an allocated error message for an unknown option. It shows the name only if that is a short
 * word of letters, hyphens and underscores, because the user may have passed a file of secrets.
 * @program: the program whose --help lists the valid names. */
char *config_unknown_name(const char *name, const char *program);

void config_file_deinit(struct config_file *file); /* Safe on a zeroed struct. */

#endif
