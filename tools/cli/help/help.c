/* `holdfast help`: prints the command table as text or, with --json, as JSON. */
#include "tools/cli/help/commands.h"

#include "raftstore/base/json_set.h"

#include <stdio.h>
#include <stdlib.h>

#define COLUMNS     80
#define HELP_COLUMN 28
#define EXIT_COLUMN 9

static const char head[] =
    "Usage: holdfast COMMAND [OPTION]...\n"
    "Inspect, acquire and release distributed locks, and administer the cluster.\n";

static const char tail[] =
    "\n"
    "A PATH is a lock name (jobs/nightly), or its file on a mount\n"
    "(/locks/jobs/nightly).  A DURATION is 500ms, 90s, 5m, 1h30m, 2d, or a number of\n"
    "seconds.  Defaults are in parentheses.\n\n"
    "A gateway takes a login from $HOLDFAST_BASIC_AUTH, or an access token from\n"
    "$HOLDFAST_ACCESS_TOKEN, and its CA from $HOLDFAST_CA_FILE.\n\n"
    "'holdfast help COMMAND' lists a command's options and exit statuses; see\n"
    "holdfast(1) for details and advanced options.\n";

/* Print text wrapped at COLUMNS and indented to `column`.  The cursor must already be at `column`.
 */
static void print_wrapped(const char *text, int column)
{
    int at = column, n_spaces = 0;
    while (*text != '\0') {
        int n = (int)strcspn(text, " \n");
        if (at > column && at + n_spaces + n > COLUMNS) {
            (void)printf("\n%*s", column, "");
            at = column;
            n_spaces = 0;
        }
        (void)printf("%*s%.*s", n_spaces, "", n, text);
        at += n_spaces + n;
        text += n;
        n_spaces = (int)strspn(text, " ");
        text += n_spaces;
        if (*text == '\n') {
            (void)printf("\n\n%*s", column, "");
            at = column;
            n_spaces = 0;
            text++;
        }
    }
    (void)putchar('\n');
}

static void print_summary(const struct command_row *row)
{
    char *name = command_name(row);
    int column = printf("  %s%s%s", name, row->arguments[0] != '\0' ? " " : "", row->arguments);
    if (column > HELP_COLUMN - 2) {
        (void)putchar('\n');
        column = 0;
    }
    (void)printf("%*s%s\n", HELP_COLUMN - column, "", row->summary);
    free(name);
}

void help_print_all(void)
{
    (void)fputs(head, stdout);
    for (const char *const *group = command_groups; *group != NULL; group++) {
        (void)printf("\n%s:\n", *group);
        for (const struct command_row *row = commands; row->name != NULL; row++)
            if (strcmp(row->group, *group) == 0)
                print_summary(row);
    }
    (void)fputs("\nCommon options:\n", stdout);
    option_table_print(command_options, "  --", ' ');
    (void)fputs(tail, stdout);
}

static void print_verbs(const char *name)
{
    for (const struct command_row *row = commands; row->name != NULL; row++)
        if (strcmp(row->name, name) == 0 && row->verb != NULL)
            print_summary(row);
    (void)printf("\n'holdfast help %s VERB' describes one verb.\n", name);
}

static void print_options(const struct command_row *row)
{
    struct buf common = BUF_INIT;
    if (row->options->name != NULL) {
        (void)fputs("\nOptions:\n", stdout);
        option_table_print(row->options, "  --", ' ');
    }
    for (const struct option_row *o = command_options; o->name != NULL; o++)
        if ((command_refused(row) & command_option_bit(o)) == 0 &&
            o != &command_options[OPTION_HELP] && o != &command_options[OPTION_VERSION])
            buf_printf(&common, "%s--%s", common.size > 0 ? ", " : "", o->name);
    if (common.size > 0) {
        (void)fputs("\nCommon options (see 'holdfast help'):\n  ", stdout);
        buf_add(&common, "", 1);
        print_wrapped((const char *)common.data, 2);
    }
    buf_deinit(&common);
}

static void print_exits(const struct command_row *row)
{
    (void)fputs("\nExit status:\n", stdout);
    for (const struct exit_row *e = command_exits; e->status != NULL; e++) {
        if (!command_exit_fits(e, row))
            continue;
        (void)printf("  %-*s", EXIT_COLUMN - 2, e->status);
        print_wrapped(e->text, EXIT_COLUMN);
    }
    if (row->own_exits)
        (void)puts("  else   The exit status of CMD.");
}

static bool has_others(const struct command_row *row)
{
    return row[1].name != NULL && strcmp(row[1].name, row->name) == 0;
}

void help_print(const struct command_row *row, bool with_verb)
{
    if (!with_verb && row->verb != NULL && has_others(row)) {
        (void)printf("Usage: holdfast %s VERB ...\n\n", row->name);
        print_verbs(row->name);
        return;
    }
    char *name = command_name(row);
    const char *options = row->options->name != NULL ? " [OPTION]..." : "";
    (void)printf("Usage: holdfast %s%s%s%s%s\n\n", name, row->takes_command_line ? options : "",
                 row->arguments[0] != '\0' ? " " : "", row->arguments,
                 row->takes_command_line ? "" : options);
    free(name);
    print_wrapped(row->text, 0);
    if (row->verb == NULL && has_others(row)) {
        (void)fputs("\nSubcommands:\n", stdout);
        print_verbs(row->name);
    }
    print_options(row);
    print_exits(row);
}

/* ---- JSON ------------------------------------------------------------------------------------ */

static json_t *options_json(const struct option_row *rows, uint64_t refused)
{
    json_t *list = json_array();
    for (const struct option_row *row = rows; row->name != NULL; row++) {
        char name[40];
        if ((refused & command_option_bit(row)) != 0)
            continue;
        (void)snprintf(name, sizeof name, "--%s", row->name);
        json_t *o = json_pack("{s:s, s:s?, s:s}", "option", name, "argument", row->argument, "help",
                              row->help);
        if (row->name[1] == '\0') /* A one-letter option also has a short form. */
            json_set_string(o, "short", name + 1);
        (void)json_array_append_new(list, o);
    }
    return list;
}

static json_t *exits_json(const struct command_row *row)
{
    json_t *list = json_array();
    for (const struct exit_row *e = command_exits; e->status != NULL; e++)
        if (command_exit_fits(e, row))
            (void)json_array_append_new(
                list, json_pack("{s:s, s:s}", "status", e->status, "text", e->text));
    return list;
}

/* Return all exit statuses as JSON.  "command" is null for the common ones. */
static json_t *all_exits_json(void)
{
    json_t *list = json_array();
    for (const struct exit_row *e = command_exits; e->status != NULL; e++)
        (void)json_array_append_new(
            list, json_pack("{s:s, s:s?, s:s}", "status", e->status, "command",
                            e->command[0] != '*' ? e->command : NULL, "text", e->text));
    return list;
}

static json_t *command_json(const struct command_row *row)
{
    char *name = command_name(row);
    json_t *o = json_pack("{s:s, s:s, s:s, s:s, s:s, s:o, s:o, s:o}", "command", name, "group",
                          row->group, "arguments", row->arguments, "summary", row->summary, "text",
                          row->text, "options", options_json(row->options, 0), "common_options",
                          options_json(command_options, command_refused(row)), "exit_statuses",
                          exits_json(row));
    free(name);
    return o;
}

/* Return the command table as JSON: all of it, the verbs of `only`, or with `with_verb` just
 * `only`. */
static json_t *table_json(const struct command_row *only, bool with_verb)
{
    json_t *list = json_array();
    for (const struct command_row *row = commands; row->name != NULL; row++)
        if (only == NULL || row == only || (!with_verb && strcmp(row->name, only->name) == 0))
            (void)json_array_append_new(list, command_json(row));
    return json_pack("{s:o, s:o, s:o}", "commands", list, "options",
                     options_json(command_options, 0), "exit_statuses", all_exits_json());
}

int cli_help(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    const struct command_row *row = n > 0 ? command_find(words[0], NULL) : NULL;
    (void)options;
    if (n > 2)
        return cli_fail(EXIT_USAGE, "help takes a command, such as 'acquire' or 'member add'");
    if (n > 0 && row == NULL)
        return fail_unknown_command(words[0]);
    if (n > 1)
        row = command_find(words[0], words[1]);
    if (n > 1 && row == NULL)
        return fail_unknown_verb(words[0], words[1]);
    if (cli->json)
        return print_json(table_json(row, n > 1));
    if (row == NULL)
        help_print_all();
    else
        help_print(row, n > 1);
    return EXIT_DONE;
}
