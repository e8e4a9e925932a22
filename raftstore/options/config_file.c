#include "raftstore/options/config_file.h"

#include "raftstore/base/text_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define BLANK          " \t"
#define NAME_BYTES_MAX 32u /* No option has a longer name. */
#define NAME_END       ",=#" BLANK

static bool is_blank(char c)
{
    return c == ' ' || c == '\t';
}

/* Unquote the value at `at` in place.
 * @ret_next: as for take_option().
 * Return: NULL, or an error message. */
static const char *take_quoted(char *at, const char **ret_value, char **ret_next)
{
    char quote = *at++, *to = at;
    *ret_value = at;
    for (; *at != quote && *at != '\0'; at++) {
        if (quote == '"' && at[0] == '\\' && (at[1] == '"' || at[1] == '\\'))
            at++;
        *to++ = *at;
    }
    if (*at == '\0')
        return "the closing quote is missing";
    at++;
    char *rest = at + strspn(at, BLANK);
    bool is_over = *rest == '\0' || (*rest == '#' && rest > at);
    *to = '\0';
    if (ret_next != NULL && *rest == ',') {
        *ret_next = rest + 1;
        return NULL;
    }
    return is_over ? NULL : "unexpected text after the closing quote";
}

/* Skip blanks. No-break spaces, which text copied from a web page often has, become blanks. */
static char *skip_blanks(char *at)
{
    for (;; at++) {
        if (at[0] == '\xc2' && at[1] == '\xa0')
            at[0] = at[1] = ' ';
        if (!is_blank(*at))
            return at;
    }
}

/* Return whether the comma before `rest` separates two addresses of the option `name`. */
static bool continues_addresses(struct bytes name, const char *rest)
{
    return (bytes_equal(name, bytes_str("source")) || bytes_equal(name, bytes_str("cluster"))) &&
           rest[strcspn(rest, ":" NAME_END)] == ':';
}

/* Return whether `text` starts with NAME or NAME=VALUE. Other text after a comma must be an error,
 * because a mount ignores empty options and x- options: `data /a,` and `data /a,x-b/c` would
 * silently select the directory /a. */
static bool starts_with_option(char *text)
{
    size_t n = strcspn(text, ":/" NAME_END);
    if (n == 0 || text[n] == ':' || text[n] == '/')
        return false;
    char *after = skip_blanks(text + n);
    return *after != '=' || strcspn(skip_blanks(after + 1), ",#") > 0;
}

/* Terminate an unquoted value before a comment or the next option, and before trailing blanks.
 * at[-1] is readable, because a name or '=' precedes it.
 * @ret_next: as for take_option().
 * Return: NULL, or an error message. */
static const char *take_plain(char *at, struct bytes name, char **ret_next)
{
    const char *wrong = NULL;
    char *end = at;
    for (; *end != '\0' && !(*end == '#' && is_blank(end[-1])); end++) {
        if (ret_next == NULL || *end != ',')
            continue;
        char *rest = skip_blanks(end + 1);
        if (end > at && continues_addresses(name, rest))
            continue;
        if (end == at || starts_with_option(rest))
            *ret_next = rest;
        else
            wrong = "no valid option follows the comma: remove the comma, or quote the value that "
                    "contains it";
        break;
    }
    while (end > at && is_blank(end[-1]))
        end--;
    *end = '\0';
    return wrong;
}

/* Parse the first option of a line.
 * @ret_next: NULL if commas do not separate options. Set to the rest of the line if one does.
 * Return: false if the line is empty or a comment. */
static bool take_option(char *at, struct config_line *ret, char **ret_next)
{
    at = skip_blanks(at);
    while (ret_next != NULL && *at == ',')
        at = skip_blanks(at + 1);
    if (*at == '\0' || *at == '#')
        return false;
    ret->name = at;
    char *name_end = at;
    while ((at = skip_blanks(name_end)) == name_end && *at != '\0' && *at != '=' &&
           (ret_next == NULL || *at != ','))
        name_end++;
    if (*at == '=')
        at = skip_blanks(at + 1);
    if (*at == '"' || *at == '\'') {
        ret->wrong = take_quoted(at, &ret->value, ret_next);
    } else {
        ret->wrong = take_plain(at, bytes_of(ret->name, (size_t)(name_end - ret->name)), ret_next);
        ret->value = *at != '\0' ? at : NULL;
    }
    if (name_end == ret->name)
        ret->wrong = "the option name is missing before the '='";
    /* Terminate the name last, because take_plain() reads the byte before the value to detect a
     * comment. */
    *name_end = '\0';
    return true;
}

static void respell_for_mount(struct config_line *line)
{
    char *name = (char *)(uintptr_t)line->name; /* Points into the file's text. */
    if (strcmp(name, "cluster") == 0)
        line->name = "source";
    if (strncmp(name, "x-", 2) == 0) /* The prefix of options that mounts ignore. */
        return;
    for (char *at = name + strspn(name, "-"); (at = strchr(at, '-')) != NULL;)
        *at = '_';
}

const char *config_file_parse(struct buf *text, bool is_mount, struct config_file *ret)
{
    const char *wrong = text_file_clean(text);
    unsigned n_max = 1, number = 0;
    *ret = (struct config_file){.text = *text};
    *text = BUF_INIT;
    if (wrong != NULL) {
        config_file_deinit(ret);
        return wrong;
    }
    buf_add(&ret->text, "", 1);
    for (size_t i = 0; i < ret->text.size; i++)
        n_max += ret->text.data[i] == '\n' || ret->text.data[i] == ',';
    ret->lines = xcalloc(n_max, sizeof *ret->lines);
    char *rest = (char *)ret->text.data, *line;
    while ((line = strsep(&rest, "\n")) != NULL) {
        bool follows_value = false;
        number++;
        while (line != NULL) {
            struct config_line option = {.number = number, .follows_value = follows_value};
            char *next = NULL;
            if (!take_option(line, &option, is_mount ? &next : NULL))
                break;
            if (is_mount)
                respell_for_mount(&option);
            ret->lines[ret->n_lines++] = option;
            follows_value = option.value != NULL;
            line = next;
        }
    }
    return NULL;
}

static int read_file(const char *path, bool is_mount, struct config_file *ret, char **ret_message)
{
    struct buf text = BUF_INIT;
    bool may_be_missing = path[0] == '-';
    path += may_be_missing;
    *ret = (struct config_file){0};
    int rv = text_file_read(path, CONFIG_FILE_BYTES_MAX, &text);
    const char *wrong = rv == -EFBIG ? "too long for a configuration file" : strerror(-rv);
    if (rv == -ENOENT && may_be_missing)
        rv = 0;
    if (rv == 0) {
        wrong = config_file_parse(&text, is_mount, ret);
        rv = wrong != NULL ? -EINVAL : 0;
    }
    if (rv < 0)
        *ret_message = xasprintf("%s: %s", path, wrong);
    buf_deinit(&text);
    ret->path = xstrdup(path);
    return rv;
}

int config_file_read(const char *path, struct config_file *ret, char **ret_message)
{
    return read_file(path, /* is_mount= */ false, ret, ret_message);
}

int config_file_read_mount(const char *path, struct config_file *ret, char **ret_message)
{
    return read_file(path, /* is_mount= */ true, ret, ret_message);
}

const char *config_file_value(const struct config_file *file, const char *name)
{
    for (unsigned i = file->n_lines; i > 0; i--)
        if (strcmp(file->lines[i - 1].name, name) == 0)
            return file->lines[i - 1].value;
    return NULL;
}

unsigned config_file_repeats(const struct config_file *file, unsigned index)
{
    const char *name = file->lines[index].name;
    for (unsigned i = 0; i < index; i++)
        if (strcmp(file->lines[i].name, name) == 0)
            return file->lines[i].number;
    return 0;
}

char *config_unknown_name(const char *name, const char *program)
{
    size_t n = strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_");
    if (name[n] != '\0' || n > NAME_BYTES_MAX)
        return xasprintf("expected the name of an option (see %s --help)", program);
    return xasprintf("unknown option '%s' (see %s --help%s)", name, program,
                     name[0] == '-' ? ", and omit the leading dashes" : "");
}

void config_file_deinit(struct config_file *file)
{
    free(file->path);
    free(file->lines);
    buf_deinit(&file->text);
    *file = (struct config_file){0};
}
