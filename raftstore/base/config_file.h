/* Configuration files: one option a line, by the name that it has on the command line.
 *
 *     # A comment.
 *     id 1
 *     tls = /etc/holdfast/tls
 *     member 1=a:7000,a:7100
 *     join
 *
 * Between a name and its value stands white space, '=', or both.  A value goes up to the end of its line, or to
 * a '#' behind white space, which begins a comment; so '=' and '#' within words belong to it.  In quotes,
 * '...' or "...", it may have any white space and '#'; in the latter \" and \\ stand for " and \.
 *
 * Which names there are, and what they want, is their program's matter. */
#ifndef HOLDFAST_BASE_CONFIG_FILE_H
#define HOLDFAST_BASE_CONFIG_FILE_H

#include "raftstore/base/buf.h"

#define CONFIG_FILE_BYTES_MAX 65536u

struct config_line {
    unsigned number;   /* In the file, from 1 on. */
    const char *name;  /* Empty only if the line is wrong. */
    const char *value; /* NULL: the name stands alone. */
    const char *wrong; /* Why it can't be understood, valid for ever; NULL = it can. */
};

struct config_file {
    char *path;                /* Owned; as it was given; NULL = it was not read from a file. */
    struct buf text;           /* What the lines point into. */
    struct config_line *lines; /* In their order, without those that say nothing. */
    unsigned n_lines;
};

/* Take a text apart.  Pure.
 *
 * @text: becomes the file's, and empty, also on failure.
 * @ret:  owned; config_file_deinit() frees it.
 * Return: NULL; or why it is no such text, valid for ever. */
const char *config_file_parse(struct buf *text, struct config_file *ret);

/* Read a file, however it was saved.  Blocks.
 *
 * @path: behind a '-', as in units of systemd, it may be missing and counts as empty then.
 * @ret:  has its path on failure, too, and no lines.
 * Return: 0; negative errno, and *ret_message (owned by the caller) says what is wrong with which file. */
int config_file_read(const char *path, struct config_file *ret, char **ret_message);

/* The line before this one (an index) that has the same name; 0: there is none. */
unsigned config_file_repeats(const struct config_file *file, unsigned index);

/* What to say of a name that a program does not know.  It is told only if it looks like a known one: in a wrong
 * file, such as a key, it may be a secret.
 *
 * @known: the names that it does know, with a space between.
 * Return: to be freed. */
char *config_unknown_name(const char *name, const char *known);

void config_file_deinit(struct config_file *file); /* Safe on all zero. */

#endif
