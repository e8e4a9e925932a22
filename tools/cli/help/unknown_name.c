/* Reports an unknown command, verb or option, and where the valid names are listed. */
#include "tools/cli/help/commands.h"

#include <string.h>

int fail_unknown_command(const char *typed)
{
    return cli_fail(EXIT_USAGE, "unknown command '%s' (see holdfast --help)", typed);
}

int fail_unknown_verb(const char *name, const char *typed)
{
    return cli_fail(EXIT_USAGE, "%s has no subcommand '%s' (see holdfast %s --help)", name, typed,
                    name);
}

int fail_unknown_option(const struct command_row *row, const char *typed)
{
    /* Omit the option's value, which may be a secret. */
    return cli_fail(EXIT_USAGE, "option '%.*s' is unknown or ambiguous (see holdfast %s%s--help)",
                    (int)strcspn(typed, "="), typed, row != NULL ? row->name : "",
                    row != NULL ? " " : "");
}
