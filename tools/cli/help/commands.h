/* The commands of `holdfast` as one table, and what is made from it:
 *
 *     main.c          what is accepted; its getopt_long() table
 *     help.c          `holdfast help`, and the same in JSON, of which packaging/man/commands.py makes
 *                     a part of the man page
 *     suggest.c       "did you mean"
 *     completion.c    scripts for shells
 *
 * So a new command or option is a row here, and is described nowhere else but for the section
 * OPTIONS of the man page, which a test compares. */
#ifndef HOLDFAST_TOOLS_CLI_HELP_COMMANDS_H
#define HOLDFAST_TOOLS_CLI_HELP_COMMANDS_H

#include "tools/cli/core/cli.h"

#include "raftstore/base/option_table.h"

enum option_id {
    OPTION_CLUSTER = OPTION_ID_FIRST,
    OPTION_MOUNT,
    OPTION_JSON,
    OPTION_ERRORS,
    OPTION_TIMEOUT,
    OPTION_TTL,
    OPTION_WAIT,
    OPTION_SHARED,
    OPTION_TOKEN,
    OPTION_OWNER,
    OPTION_NOTE,
    OPTION_ROLE,
    OPTION_CERTIFICATE,
    OPTION_LIMIT,
    OPTION_N,
    OPTION_TREE,
    OPTION_LOSS,
    OPTION_GRACE,
    OPTION_COMMAND_ONLY,
    OPTION_PGOPTIONS,
    OPTION_ANY,
    OPTION_AT_LEAST,
    OPTION_QUIET,
    OPTION_BUSY_STATUS,
    OPTION_E,
    OPTION_TLS,
    OPTION_OTLP,
    OPTION_DAYS,
    OPTION_CHECK,
    OPTION_HOLD,
    OPTION_RELEASE,
    OPTION_NAME,
    OPTION_PORT,
    OPTION_FOR,
    OPTION_USES,
    OPTION_LISTED,
    OPTION_ENDED,
    OPTION_ONE_VIEW,
    OPTION_STANDBY,
    OPTION_YES,
    OPTION_HELP,
    OPTION_VERSION,
    OPTION_END,
};

#define OPTION_BIT(id) (UINT64_C(1) << ((id)-OPTION_ID_FIRST))

struct command_row {
    const char *name; /* NULL ends the table. */
    const char *verb; /* The second word, as in `member add`; NULL = it has none. */
    int (*run)(struct cli *cli, int n, char **words); /* The verb is the first of the words. */
    const char *group;     /* Heading; rows of a group follow each other. */
    const char *arguments; /* What follows in the usage; options that are named here are needed. */
    const char *summary;   /* A phrase of at most 52 bytes. */
    const char *text;      /* Paragraphs, with "\n" between; 'what is typed' in quotes. */
    const char *instead;   /* Other words that people type, with spaces around each; or "". */
    const struct option_row *options; /* Beyond those of all. */
    uint64_t refused;                 /* OPTION_BIT()s of all that it has no use for. */
    bool asks_nobody;                 /* No cluster: its exit statuses are fewer. */
    bool own_exits;                   /* What goes for all is not for it. */
    bool takes_line;                  /* Behind "--" there is a command line of another program. */
};

extern const struct command_row commands[];
extern const struct option_row command_options[]; /* Of all commands. */

/* One exit status of one command, or of several. */
struct exit_row {
    const char *status;     /* NULL ends the table; the same ones follow each other. */
    const char *command;    /* "show", "policy check"; or one of these: */
#define EXIT_OF_ALL    "*"  /* But `run`, which has its own. */
#define EXIT_OF_ASKERS "**" /* And not of those that ask nobody. */
    const char *text;
};
extern const struct exit_row command_exits[];

/* Does it belong to this command?  What is said of the command itself comes in the place of what
 * goes for all. */
bool command_exit_fits(const struct exit_row *row, const struct command_row *command);

/* The row of these words; with a NULL verb the first of that name.  NULL: there is none. */
const struct command_row *command_find(const char *name, const char *verb);

/* "member add"; owned by the caller. */
char *command_name(const struct command_row *row);

/* ---- help.c ------------------------------------------------------------------------------- */

/* All commands, or one; of `member` alone its verbs. */
void help_print_all(void);
void help_print(const struct command_row *row, bool with_verb);

/* ---- suggest.c ---------------------------------------------------------------------------- */

#define SUGGESTIONS_MAX 3u

/* What somebody may have meant: the nearest of those that were offered. */
struct suggestions {
    const char *typed;
    char *list[SUGGESTIONS_MAX]; /* Owned. */
    unsigned n;
    unsigned distance; /* Of those in the list. */
};

/* Offer one.
 *
 * @known: what it is compared with.  @shown: what to say then. */
void suggest_offer(struct suggestions *s, const char *known, const char *shown);
/* The same with words that have spaces around them: one that is exactly what was typed. */
void suggest_offer_words(struct suggestions *s, const char *words, const char *shown);

/* ": did you mean 'acquire' or 'run'?", or "" without any.  Owned by the caller; frees the list. */
char *suggest_text(struct suggestions *s);

/* Say that there is no such command, verb or option.  Return: EXIT_USAGE. */
int suggest_command(const char *typed);
int suggest_verb(const char *name, const char *typed);
/* @row: the options of this command; NULL = of any.  @typed: with its dashes. */
int suggest_option(const struct command_row *row, const char *typed);

/* ---- The commands that are about the others ------------------------------------------------- */

int cli_help(struct cli *cli, int n, char **words);
int cli_completion(struct cli *cli, int n, char **words);

#endif
