/* `holdfast completion`: generates completion scripts for bash, zsh and fish.
 *
 * Each script computes a `key` from the words before the cursor: "" before the command, then
 * "member", then "member add".  Option arguments are skipped, and another program's command line
 * starts after "--". */
#include "tools/cli/help/commands.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- Reading the command table --------------------------------------------------------------- */

enum files { FILES_NONE, FILES_ANY, FILES_DIRECTORIES };

/* Return the kind of file that completes an argument placeholder.  A lock's PATH is a file on a
 * mount. */
static enum files files_of(const char *argument)
{
    return argument == NULL                     ? FILES_NONE
           : strstr(argument, "PATH") != NULL   ? FILES_ANY
           : strstr(argument, "PREFIX") != NULL ? FILES_ANY
           : strstr(argument, "FILE") != NULL   ? FILES_ANY
           : strncmp(argument, "DIR", 3) == 0   ? FILES_DIRECTORIES
                                                : FILES_NONE;
}

static bool begins_name(const struct command_row *row)
{
    return row == commands || strcmp(row[-1].name, row->name) != 0;
}

/* Callback for each word that may follow `key`.  `text` is the word's summary, or "". */
typedef void (*word_fn)(const char *key, const char *word, const char *text);

static void each_name(const char *key, word_fn fn)
{
    for (const struct command_row *row = commands; row->name != NULL; row++) {
        bool several = row[1].name != NULL && strcmp(row[1].name, row->name) == 0;
        if (begins_name(row))
            fn(key, row->name, several ? "takes a subcommand" : row->summary);
    }
}

static void each_verb(const char *name, word_fn fn)
{
    for (const struct command_row *row = commands; row->name != NULL; row++)
        if (strcmp(row->name, name) == 0 && row->verb != NULL)
            fn(name, row->verb, row->summary);
}

/* Visit a command's literal arguments, such as "bash|zsh|fish", or all commands for "[COMMAND]". */
static void each_argument(const struct command_row *row, const char *key, word_fn fn)
{
    if (strcmp(row->arguments, "[COMMAND]") == 0)
        each_name(key, fn);
    if (row->verb == NULL)
        each_verb(row->name, fn);
    if (islower((unsigned char)row->arguments[0]) == 0)
        return;
    char *list = xstrdup(row->arguments), *rest = list, *word;
    list[strcspn(list, " ")] = '\0'; /* A placeholder can follow, as in "node|mount [NAME...]". */
    while ((word = strsep(&rest, "|")) != NULL)
        fn(key, word, "");
    free(list);
}

static void
print_rows_with(const struct option_row *rows, bool directory, const char *between, bool *seen)
{
    for (; rows->name != NULL; rows++) {
        if (rows->argument == NULL || seen[command_option_index(rows->name)] ||
            directory != (files_of(rows->argument) == FILES_DIRECTORIES))
            continue;
        (void)printf("%s--%s", memchr(seen, true, COMMAND_OPTIONS_MAX) != NULL ? between : "",
                     rows->name);
        if (rows->name[1] == '\0')
            (void)printf("%s-%s", between, rows->name);
        seen[command_option_index(rows->name)] = true;
    }
}

/* Print a shell `case` pattern of the options that take a directory, or that take any other
 * argument. */
static void print_options_with(bool directory, const char *between)
{
    bool seen[COMMAND_OPTIONS_MAX] = {false};
    print_rows_with(command_options, directory, between, seen);
    for (const struct command_row *row = commands; row->name != NULL; row++)
        print_rows_with(row->options, directory, between, seen);
}

/* Print each command that has a verb, such as 'member add', after `separator`. */
static void print_names_with_verbs(const char *separator)
{
    for (const struct command_row *row = commands; row->name != NULL; row++)
        if (row->verb != NULL)
            (void)printf("%s'%s %s'", separator, row->name, row->verb);
}

/* Print `text` in single quotes, replacing each embedded quote with `quote`. */
static void print_quoted(const char *text, const char *quote)
{
    (void)putchar('\'');
    for (; *text != '\0'; text++)
        if (*text == '\'')
            (void)fputs(quote, stdout);
        else
            (void)putchar(*text);
    (void)putchar('\'');
}

/* ---- bash ------------------------------------------------------------------------------------ */

static void bash_word(const char *key, const char *word, const char *text)
{
    (void)key;
    (void)text;
    (void)printf(" %s", word);
}

static void bash_options(const struct option_row *rows, uint64_t refused)
{
    for (; rows->name != NULL; rows++)
        if ((refused & command_option_bit(rows)) == 0)
            (void)printf(" %s%s", rows->name[1] == '\0' ? "-" : "--", rows->name);
}

static void bash_case(const struct command_row *row)
{
    static const char *const files[] = {"", " files=-f", " files=-d"};
    char *name = command_name(row);
    if (row->verb != NULL && begins_name(row)) {
        (void)printf("    %s) words='", row->name);
        each_verb(row->name, bash_word);
        (void)puts("' ;;");
    }
    (void)printf("    '%s') words='", name);
    each_argument(row, name, bash_word);
    (void)fputs("' options='", stdout);
    bash_options(row->options, 0);
    bash_options(command_options, command_refused(row));
    (void)printf("'%s ;;\n", files[files_of(row->arguments)]);
    free(name);
}

static void print_bash(void)
{
    (void)fputs("# Completion of holdfast(1) for bash, printed by 'holdfast completion bash'.\n"
                "_holdfast() {\n"
                "    local current=$2 previous=$3 key= words= options= files= i\n"
                "    COMPREPLY=()\n"
                "    for ((i = 1; i < COMP_CWORD; i++)); do\n"
                "        case ${COMP_WORDS[i]} in\n"
                "        --)\n"
                "            if declare -F _command_offset >/dev/null; then\n"
                "                _command_offset $((i + 1))\n"
                "            elif ((COMP_CWORD == i + 1)); then\n"
                "                mapfile -t COMPREPLY < <(compgen -c -- \"$current\")\n"
                "            else\n"
                "                compopt -o filenames 2>/dev/null\n"
                "                mapfile -t COMPREPLY < <(compgen -f -- \"$current\")\n"
                "            fi\n"
                "            return ;;\n"
                "        ",
                stdout);
    print_options_with(true, " | ");
    (void)fputs(" | ", stdout);
    print_options_with(false, " | ");
    (void)fputs(")\n"
                "            [[ ${COMP_WORDS[i + 1]} != = ]] || i=$((i + 1))\n"
                "            i=$((i + 1)) ;;\n"
                "        [:=]*) i=$((i + 1)) ;; # Bash cuts a:7100 into three.\n"
                "        -*) ;;\n"
                "        *)\n"
                "            case \"$key ${COMP_WORDS[i]}\" in\n"
                "            ' '*",
                stdout);
    print_names_with_verbs(" | ");
    (void)fputs(") key=\"${key:+$key }${COMP_WORDS[i]}\" ;;\n"
                "            esac ;;\n"
                "        esac\n"
                "    done\n"
                "    [[ $current != = ]] || current=\n"
                "    [[ $previous != = ]] || previous=${COMP_WORDS[COMP_CWORD - 2]}\n"
                "    case $key in\n"
                "    '') words='",
                stdout);
    each_name("", bash_word);
    (void)fputs("' options='", stdout);
    bash_options(command_options, 0);
    (void)fputs("' ;;\n", stdout);
    for (const struct command_row *row = commands; row->name != NULL; row++)
        bash_case(row);
    (void)fputs("    esac\n"
                "    case $previous in\n"
                "    ",
                stdout);
    print_options_with(true, " | ");
    (void)fputs(") words= options= files=-d ;;\n"
                "    ",
                stdout);
    print_options_with(false, " | ");
    (void)fputs(") return ;;\n"
                "    esac\n"
                "    if [[ $current == -* ]]; then\n"
                "        mapfile -t COMPREPLY < <(compgen -W \"$options\" -- \"$current\")\n"
                "    elif [[ -n $files ]]; then\n"
                "        compopt -o filenames 2>/dev/null\n"
                "        mapfile -t COMPREPLY < <(compgen $files -W \"$words\" -- \"$current\")\n"
                "    else\n"
                "        mapfile -t COMPREPLY < <(compgen -W \"$words\" -- \"$current\")\n"
                "    fi\n"
                "}\n"
                "complete -F _holdfast holdfast\n",
                stdout);
}

/* ---- zsh ------------------------------------------------------------------------------------- */

static void zsh_item(const char *before, const char *word, const char *text)
{
    char *item = xasprintf("%s%s%s%s", before, word, text[0] != '\0' ? ":" : "", text);
    (void)putchar(' ');
    print_quoted(item, "'\\''");
    free(item);
}

static void zsh_word(const char *key, const char *word, const char *text)
{
    (void)key;
    zsh_item("", word, text);
}

static void zsh_options(const struct option_row *rows, uint64_t refused)
{
    for (; rows->name != NULL; rows++)
        if ((refused & command_option_bit(rows)) == 0)
            zsh_item(rows->name[1] == '\0' ? "-" : "--", rows->name, rows->help);
}

static void zsh_case(const struct command_row *row)
{
    static const char *const files[] = {"", " files=(_files)", " files=(_files -/)"};
    char *name = command_name(row);
    if (row->verb != NULL && begins_name(row)) {
        (void)printf("    %s) list=(", row->name);
        each_verb(row->name, zsh_word);
        (void)puts(") ;;");
    }
    (void)printf("    '%s') list=(", name);
    each_argument(row, name, zsh_word);
    (void)fputs(") options=(", stdout);
    zsh_options(row->options, 0);
    zsh_options(command_options, command_refused(row));
    (void)printf(")%s ;;\n", files[files_of(row->arguments)]);
    free(name);
}

static void print_zsh(void)
{
    (void)fputs("#compdef holdfast\n"
                "# Completion of holdfast(1) for zsh, printed by 'holdfast completion zsh'.\n"
                "_holdfast() {\n"
                "    local key= i\n"
                "    local -a list options files\n"
                "    for ((i = 2; i < CURRENT; i++)); do\n"
                "        case ${words[i]} in\n"
                "        --)\n"
                "            words=(\"${(@)words[i + 1,-1]}\")\n"
                "            ((CURRENT -= i))\n"
                "            _normal\n"
                "            return ;;\n"
                "        ",
                stdout);
    print_options_with(true, " | ");
    (void)fputs(" | ", stdout);
    print_options_with(false, " | ");
    (void)fputs(") ((i++)) ;;\n"
                "        -*) ;;\n"
                "        *)\n"
                "            case \"$key ${words[i]}\" in\n"
                "            ' '*",
                stdout);
    print_names_with_verbs(" | ");
    (void)fputs(") key=\"${key:+$key }${words[i]}\" ;;\n"
                "            esac ;;\n"
                "        esac\n"
                "    done\n"
                "    case $key in\n"
                "    '') list=(",
                stdout);
    each_name("", zsh_word);
    (void)fputs(") options=(", stdout);
    zsh_options(command_options, 0);
    (void)fputs(") ;;\n", stdout);
    for (const struct command_row *row = commands; row->name != NULL; row++)
        zsh_case(row);
    (void)fputs("    esac\n"
                "    case ${words[CURRENT - 1]} in\n"
                "    ",
                stdout);
    print_options_with(true, " | ");
    (void)fputs(") _files -/; return ;;\n"
                "    ",
                stdout);
    print_options_with(false, " | ");
    (void)fputs(") return ;;\n"
                "    esac\n"
                "    if [[ ${words[CURRENT]} == -* ]]; then\n"
                "        _describe -o option options\n"
                "    elif ((${#files})); then\n"
                "        ((${#list} == 0)) || _describe command list\n"
                "        \"${files[@]}\"\n"
                "    else\n"
                "        _describe command list\n"
                "    fi\n"
                "}\n"
                "if [[ ${funcstack[1]} == _holdfast ]]; then\n"
                "    _holdfast \"$@\"\n"
                "else\n"
                "    compdef _holdfast holdfast\n"
                "fi\n",
                stdout);
}

/* ---- fish ------------------------------------------------------------------------------------ */

static void fish_word(const char *key, const char *word, const char *text)
{
    (void)printf("complete -c holdfast -n \"__holdfast_at '%s'\" -a %s -d ", key, word);
    print_quoted(text, "\\'");
    (void)putchar('\n');
}

static void fish_option(const struct option_row *row, const char *condition)
{
    bool directory = files_of(row->argument) == FILES_DIRECTORIES;
    (void)printf("complete -c holdfast -n \"%s\" -%c %s%s -d ", condition,
                 row->name[1] == '\0' ? 's' : 'l', row->name,
                 row->argument == NULL ? ""
                 : directory           ? " -x -a '(__fish_complete_directories)'"
                                       : " -x");
    print_quoted(row->help, "\\'");
    (void)putchar('\n');
}

/* Print the completion of a common option, excluding the commands that reject it. */
static void fish_common(const struct option_row *row)
{
    struct buf condition = BUF_INIT;
    buf_printf(&condition, "not __holdfast_at --");
    for (const struct command_row *c = commands; c->name != NULL; c++) {
        char *name = command_name(c);
        if ((command_refused(c) & command_option_bit(row)) != 0)
            buf_printf(&condition, " '%s'", name);
        free(name);
    }
    buf_add(&condition, "", 1);
    fish_option(row, (const char *)condition.data);
    buf_deinit(&condition);
}

static void fish_command(const struct command_row *row)
{
    char *name = command_name(row), *condition = xasprintf("__holdfast_at '%s'", name);
    enum files files = files_of(row->arguments);
    if (row->verb != NULL && begins_name(row))
        each_verb(row->name, fish_word);
    each_argument(row, name, fish_word);
    for (const struct option_row *o = row->options; o->name != NULL; o++)
        fish_option(o, condition);
    if (files == FILES_ANY)
        (void)printf("complete -c holdfast -n \"%s\" -F\n", condition);
    if (files == FILES_DIRECTORIES)
        (void)printf("complete -c holdfast -n \"%s\" -a '(__fish_complete_directories)'\n",
                     condition);
    free(condition);
    free(name);
}

static void print_fish(void)
{
    (void)fputs("# Completion of holdfast(1) for fish, printed by 'holdfast completion fish'.\n"
                "function __holdfast_at\n"
                "    set -l key ''\n"
                "    set -l skip 0\n"
                "    for word in (commandline -opc)[2..-1]\n"
                "        if test $skip = 1\n"
                "            set skip 0\n"
                "            continue\n"
                "        end\n"
                "        if test \"$word\" = --\n"
                "            set key --\n"
                "            break\n"
                "        end\n"
                "        switch $word\n"
                "            case ",
                stdout);
    print_options_with(true, " ");
    (void)putchar(' ');
    print_options_with(false, " ");
    (void)fputs("\n"
                "                set skip 1\n"
                "            case '-*'\n"
                "            case '*'\n"
                "                if test -z \"$key\"\n"
                "                    set key $word\n"
                "                else if contains -- \"$key $word\"",
                stdout);
    print_names_with_verbs(" ");
    (void)fputs("\n"
                "                    set key \"$key $word\"\n"
                "                end\n"
                "        end\n"
                "    end\n"
                "    contains -- \"$key\" $argv\n"
                "end\n"
                "complete -c holdfast -f\n"
                "complete -c holdfast -n \"__holdfast_at --\" -F\n",
                stdout);
    each_name("", fish_word);
    for (const struct option_row *row = command_options; row->name != NULL; row++)
        fish_common(row);
    for (const struct command_row *row = commands; row->name != NULL; row++)
        fish_command(row);
}

int cli_completion(struct cli *cli, const struct cli_options *options, int n, char **words)
{
    (void)options;
    (void)cli;
    if (n == 1 && strcmp(words[0], "bash") == 0)
        print_bash();
    else if (n == 1 && strcmp(words[0], "zsh") == 0)
        print_zsh();
    else if (n == 1 && strcmp(words[0], "fish") == 0)
        print_fish();
    else
        return cli_fail(EXIT_USAGE, "completion takes the name of a shell: bash, zsh or fish");
    return EXIT_DONE;
}
