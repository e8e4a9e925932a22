/* The table of `holdfast` subcommands and options, and the code that is driven by it:
 *
 *     main.c          option parsing and dispatch
 *     help.c          `holdfast help`; packaging/man/commands.py turns its JSON output into part of
 *                     the man page
 *     exit_statuses.c the exit statuses of each command
 *     gateway_support.c  what cannot work through a gateway
 *     unknown_name.c  the errors for unknown commands, verbs and options
 *     completion.c    shell completion scripts
 *
 * A new command needs a row in commands.c.  A new option needs a row in option_tables.c, and an
 * entry in the man page's OPTIONS or ADVANCED OPTIONS, which a test compares with the rows. */
#ifndef HOLDFAST_TOOLS_CLI_HELP_COMMANDS_H
#define HOLDFAST_TOOLS_CLI_HELP_COMMANDS_H

#include "tools/cli/core/cli.h"

#include "raftstore/options/option_table.h"

/* Indexes of the common options, in both command_options and command_all_options(). */
enum common_option {
    OPTION_CLUSTER,
    OPTION_MOUNT,
    OPTION_URL,
    OPTION_TLS,
    OPTION_JSON,
    OPTION_ERRORS,
    OPTION_TIMEOUT,
    OPTION_OTLP,
    OPTION_HELP,
    OPTION_VERSION,
    N_COMMON_OPTIONS,
};

/* A set of common options has one bit for each index in command_options. */
#define OPTION_BIT(index)   (UINT64_C(1) << (index))
#define COMMAND_OPTIONS_MAX 96

struct command_row {
    const char *name; /* NULL ends the table. */
    const char *verb; /* Second word, as in `member add`; NULL = none. */
    int (*run)(struct cli *cli,
               const struct cli_options *options,
               int n,
               char **words); /* words[0] is the verb, if there is one. */
    const char *group;        /* Heading in the help: one of command_groups. */
    /* Usage text that follows the command's name.  Options listed in it are required. */
    const char *arguments;
    const char *summary; /* A phrase of at most 52 bytes. */
    const char *text; /* Description; "\n" separates paragraphs, and 'quotes' mark literal input. */
    /* The command's own options, in addition to the common ones. */
    const struct option_row *options;
    uint64_t refused;        /* OPTION_BIT()s of the common options that do not apply. */
    bool by_gateway;         /* Works through a gateway; other commands refuse --url. */
    bool is_local;           /* Examines this host, even if a gateway is selected. */
    bool is_offline;         /* Does not contact a cluster, so it has fewer exit statuses. */
    bool only_connects;      /* Needs GnuTLS only for a connection; `by_gateway` implies this. */
    bool own_exits;          /* The common exit statuses do not apply. */
    bool takes_command_line; /* Another program's command line follows "--". */
};

extern const struct command_row commands[];
/* The headings of `holdfast --help`, with the everyday tasks first.  NULL ends the list. */
extern const char *const command_groups[];
extern const struct option_row command_options[]; /* Options common to all commands. */

/* Return a table with the defining row of every option.  The fields and `set` handlers of the
 * common options refer to struct cli, and all others to struct cli_options.  A handler returns an
 * exit code. */
const struct option_row *command_all_options(void);

/* Return the index of the existing option `name` in command_all_options(). */
int command_option_index(const char *name);

/* Return the OPTION_BIT() of a row from any command's table, or 0 unless the option is common. */
uint64_t command_option_bit(const struct option_row *row);

/* Documentation of one exit status for one command or a class of commands. */
struct exit_row {
    const char *status;  /* NULL ends the table; rows with equal status must be adjacent. */
    const char *command; /* A command such as "policy check", or an EXIT_OF_* class. */
/* All commands except those that define all their own exit statuses (own_exits). */
#define EXIT_OF_ALL    "*"
#define EXIT_OF_ONLINE "**" /* All commands that contact a cluster, except those with own_exits. */
    const char *text;
};
extern const struct exit_row command_exits[];

/* Return true if an exit status row applies to a command.  A command's own row overrides a common
 * row with the same status. */
bool command_exit_fits(const struct exit_row *row, const struct command_row *command);

/* Find a command.  With a NULL verb, return the first row with that name.  Return: NULL if not
 * found. */
const struct command_row *command_find(const char *name, const char *verb);

/* Return the command's full name, such as "member add".  The caller frees it. */
char *command_name(const struct command_row *row);

/* ---- gateway_support.c ----------------------------------------------------------------------- */

/* Return the OPTION_BIT()s of the common options that the help omits for this command. */
uint64_t command_refused(const struct command_row *row);

/* Choose between a gateway and a mount or the nodes (core/via.h).
 *
 * @given: true at the index of each option given.
 * Return: an exit code. */
int command_choose_via(struct cli *cli, const struct command_row *row, const bool *given);

/* ---- help.c ---------------------------------------------------------------------------------- */

/* Print the general help, or that of one command.  Without `with_verb`, help_print() lists the
 * verbs of a command that has several. */
void help_print_all(void);
void help_print(const struct command_row *row, bool with_verb);

/* ---- unknown_name.c -------------------------------------------------------------------------- */

/* Report an unknown command, or an unknown verb of the command `name`.  Return: EXIT_USAGE. */
int fail_unknown_command(const char *typed);
int fail_unknown_verb(const char *name, const char *typed);

/* Report a long option that getopt_long() rejected.  Return: EXIT_USAGE.
 *
 * @row: the command whose help lists the valid options; NULL = the general help.
 * @typed: the option, including its dashes. */
int fail_unknown_option(const struct command_row *row, const char *typed);

/* ---- The help and completion subcommands ----------------------------------------------------- */

int cli_help(struct cli *cli, const struct cli_options *options, int n, char **words);
int cli_completion(struct cli *cli, const struct cli_options *options, int n, char **words);

#endif
