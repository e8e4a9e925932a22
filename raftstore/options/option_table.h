/* Describes a program's options in one table, which drives parsing and --help, and reports option
 * errors.
 *
 *     #define FIELD(member) OPTION_FIELD(struct options, member)
 *     static const struct option_row rows[] = {
 *         {"join", NULL, "wait to be added to a cluster", OPTION_FLAG, FIELD(join)},
 *         {"port", "N", "listen on this port", OPTION_NUMBER, FIELD(port), 1, 65535},
 *         {"member", "ID=ADDRESS", "define a member", .set = add_member, .use = OPTION_LIST},
 *         {0},
 *     };
 *
 * The man page is the full reference; tests/unit/programs/test_man_options.py compares it with --help. */
#ifndef HOLDFAST_OPTIONS_OPTION_TABLE_H
#define HOLDFAST_OPTIONS_OPTION_TABLE_H

#include <getopt.h>
#include <stddef.h>
#include <stdint.h>

#define OPTION_ID_FIRST   256 /* Above the characters that getopt_long() returns. */
#define OPTION_EXIT_USAGE 2   /* Exit status after option_refuse(). */

enum option_use {
    OPTION_ONCE, /* Single-valued: if repeated on the command line, the last value wins. */
    OPTION_LIST, /* Repeatable. */
    OPTION_COMMAND_LINE_ONLY, /* Not allowed in a configuration file. */
};

/* The syntax of an option's value.  Each comment begins with the C type of the option's field. */
enum option_type {
    OPTION_NO_FIELD,
    OPTION_FLAG,     /* bool: set to true. */
    OPTION_TEXT,     /* const char *: points to the value. */
    OPTION_NONEMPTY, /* const char *: points to the value, which must not be empty. */
    OPTION_COPY,     /* char *: owns a copy of the value, which must not be empty. */
    OPTION_NUMBER,   /* unsigned or uint64_t: a decimal number from `min` to `max`. */
    OPTION_DURATION, /* uint64_t: from `min` to `max` milliseconds. */
    OPTION_ADDRESS,  /* struct address: HOST:PORT. */
    OPTION_RATIO,    /* double: from 0 to 1. */
};

/* The location of an option's value in the program's struct of options. */
struct option_field {
    size_t offset, size;
};
#define OPTION_FIELD(type, member) {offsetof(type, member), sizeof(((type *)0)->member)}

struct option_row {
    const char *name;     /* Without the leading dashes; NULL ends a table. */
    const char *argument; /* Argument name for --help; NULL = no argument. */
    const char *help;     /* A phrase of at most 52 bytes; the default in parentheses. */
    enum option_type type;
    struct option_field field;
    uint64_t min, max;
    const char *error; /* Explains an invalid value; NULL = the program's message for the type. */
    /* Optional handler for an option with its own syntax or further effects.  It runs after the
     * field, if any, is stored.  The code that applies the row defines `arg` and the result. */
    int (*set)(void *arg, const char *value);
    enum option_use use;
    bool is_advanced; /* Omitted from --help; the man page has it under ADVANCED OPTIONS. */
};

/* Parse `value` into the row's field of `options`.
 * Return: false if the value is invalid; the field may have changed nevertheless. */
bool option_store(const struct option_row *row, void *options, const char *value);

/* Fill a getopt_long() table.  The id of an option is OPTION_ID_FIRST plus the index of its row.
 * @out: zeroed, with room for `rows_max` options plus a terminator. */
void option_table_getopt(const struct option_row *rows, struct option *out, int rows_max);

/* Print the help line of each option that is not advanced on stdout, within 80 columns. A
 * one-letter option is also shown with one dash; the program must pass it to getopt_long().
 * @before: the prefix, such as "  --".
 * @between: the separator between name and argument. */
void option_table_print(const struct option_row *rows, const char *before, char between);

/* Set the location that option_refuse() reports. Line 0 means the configuration as a whole, and a
 * NULL path means the command line. `path` is not copied. */
void option_set_place(const char *path, unsigned line);

/* Print an option error on stderr, prefixed with the program name.
 * Return: OPTION_EXIT_USAGE; -1 (continue) during --check. */
[[gnu::format(printf, 1, 2)]] int option_refuse(const char *format, ...);

/* Report an invalid URL through option_refuse(), with its secrets redacted.
 * @name: the option name without dashes. */
int option_refuse_url(const char *name, const char *url, const char *wrong);

/* Return an allocated copy of an unrecognized argument that is safe to print. Its value is removed,
 * because it may be a secret. */
char *option_shown(const char *word);

/* Return an allocated error message for an argument that getopt_long() rejected. getopt's own
 * messages would print values, so set opterr to 0 and start the option string with ":". */
char *option_unknown(int returned, char **argv);

#endif
