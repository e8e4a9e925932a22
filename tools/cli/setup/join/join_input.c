/* Reads the join tokens of `holdfast cluster join`. */
#include "tools/cli/setup/join/join.h"

#include "raftstore/base/text_file.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#define TOKEN_FILE_BYTES_MAX 65536

/* Read join tokens from a file, or from standard input if `path` is "-". */
static int read_tokens(const char *path, struct join_tokens *ret)
{
    struct buf text = BUF_INIT;
    bool is_stdin = strcmp(path, "-") == 0;
    FILE *file = is_stdin ? stdin : fopen(path, "re");
    if (file == NULL)
        return cli_fail(EXIT_USAGE, "cannot read the join token from %s: %s", path,
                        strerror(errno));
    int last = isatty(fileno(file)) ? '\n' : EOF;
    if (last != EOF)
        (void)fputs("Join token: ", stderr);
    for (int c; text.size <= TOKEN_FILE_BYTES_MAX && (c = getc(file)) != EOF && c != last;)
        buf_add(&text, &(char){(char)c}, 1);
    const char *why = ferror(file)                       ? strerror(errno)
                      : text.size > TOKEN_FILE_BYTES_MAX ? "the input is larger than 64 KiB"
                      : text.size == 0                   ? "the input is empty"
                                                         : text_file_clean(&text);
    buf_add(&text, "", 1);
    if (why == NULL)
        why = join_token_find((char *)text.data, ret);
    for (unsigned i = 0; why == NULL && i < ret->n_damaged; i++)
        cli_report("warning: ignoring the join token in line %u of %s: %s", ret->damaged[i].line,
                   is_stdin ? "standard input" : path, ret->damaged[i].why);
    explicit_bzero(text.data, text.size);
    buf_deinit(&text);
    if (!is_stdin)
        (void)fclose(file);
    return why == NULL ? EXIT_DONE
                       : cli_fail(EXIT_USAGE, "cannot read the join token from %s: %s",
                                  is_stdin ? "standard input" : path, why);
}

int join_get_tokens(const char *word, struct join_tokens *ret)
{
    const char *why = join_token_parse(word, &ret->list[0]);
    ret->n = 1;
    if (why == NULL)
        return EXIT_DONE;
    if (strcmp(word, "-") == 0 || word[0] == '/' || word[0] == '.' || access(word, F_OK) == 0)
        return read_tokens(word, ret);
    if (strchr(word, ':') == NULL && strchr(word, '.') != NULL) /* Every token has a port. */
        return read_tokens(word, ret);
    return cli_fail(EXIT_USAGE, "invalid join token: %s", why);
}
