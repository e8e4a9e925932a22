/* "Did you mean" suggestions for mistyped commands, verbs and options. */
#include "tools/cli/help/commands.h"

#include "raftstore/options/suggest.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

static void forget(struct suggestions *s)
{
    while (s->n > 0)
        free(s->list[--s->n]);
}

static void offer(struct suggestions *s, unsigned how_far, const char *shown)
{
    if (s->n > 0 && how_far > s->distance)
        return;
    if (how_far < s->distance)
        forget(s);
    s->distance = how_far;
    for (unsigned i = 0; i < s->n; i++)
        if (strcmp(s->list[i], shown) == 0)
            return;
    if (s->n < SUGGESTIONS_MAX)
        s->list[s->n++] = xstrdup(shown);
}

void suggest_offer(struct suggestions *s, const char *known, const char *shown)
{
    size_t n = strlen(s->typed);
    unsigned how_far;
    if (n > 0 && strncmp(s->typed, known, n) == 0)
        offer(s, 1, shown); /* A prefix counts as one edit. */
    else if (suggest_is_close(s->typed, known, &how_far))
        offer(s, how_far, shown);
}

void suggest_offer_words(struct suggestions *s, const char *words, const char *shown)
{
    size_t n = strlen(s->typed);
    for (const char *at = words; n > 0 && (at = strstr(at, s->typed)) != NULL; at++) {
        if (at > words && at[-1] == ' ' && at[n] == ' ') {
            offer(s, 0, shown);
            return;
        }
    }
}

char *suggest_text(struct suggestions *s)
{
    struct buf text = BUF_INIT;
    assert(s->n <= SUGGESTIONS_MAX);
    for (unsigned i = 0; i < s->n; i++)
        buf_printf(&text, "%s'%s'",
                   i == 0          ? ": did you mean "
                   : i + 1 == s->n ? " or "
                                   : ", ",
                   s->list[i]);
    buf_printf(&text, "%s", s->n > 0 ? "?" : "");
    buf_add(&text, "", 1);
    forget(s);
    return (char *)text.data;
}

int suggest_command(const char *typed)
{
    struct suggestions s = {.typed = typed};
    for (const struct command_row *row = commands; row->name != NULL; row++) {
        char *name = command_name(row);
        suggest_offer_words(&s, row->instead, name);
        suggest_offer(&s, row->name, row->name);
        if (row->verb != NULL)
            suggest_offer(&s, row->verb, name);
        free(name);
    }
    char *text = suggest_text(&s);
    int code = cli_fail(EXIT_USAGE, "unknown command '%s'%s (see holdfast --help)", typed, text);
    free(text);
    return code;
}

int suggest_verb(const char *name, const char *typed)
{
    struct suggestions s = {.typed = typed};
    struct buf verbs = BUF_INIT;
    int code;
    for (const struct command_row *row = commands; row->name != NULL; row++) {
        if (strcmp(row->name, name) != 0 || row->verb == NULL)
            continue;
        suggest_offer_words(&s, row->instead, row->verb);
        suggest_offer(&s, row->verb, row->verb);
        buf_printf(&verbs, "%s%s", verbs.size > 0 ? ", " : "", row->verb);
    }
    /* A synonym of another command's verb is a better guess than a similar spelling. */
    bool has_close_verb = s.n > 0 && s.distance <= 1;
    for (const struct command_row *row = commands; row->name != NULL && !has_close_verb; row++) {
        char *other = command_name(row);
        if (row->verb != NULL)
            suggest_offer_words(&s, row->instead, other);
        else if (strcmp(row->name, typed) == 0)
            offer(&s, 0, other);
        free(other);
    }
    char *text = suggest_text(&s);
    if (verbs.size == 0)
        code = cli_fail(EXIT_USAGE, "%s takes no subcommand '%s' (see holdfast %s --help)", name,
                        typed, name);
    else
        code = cli_fail(EXIT_USAGE, "%s has no subcommand '%s'%s (expected one of: %.*s)", name,
                        typed, text, (int)verbs.size, (const char *)verbs.data);
    free(text);
    buf_deinit(&verbs);
    return code;
}

/* Offer the long options in `rows` as candidates.  Return: the number that start with the typed
 * text; getopt_long() accepts an abbreviation only if it is unique. */
static unsigned
offer_options(struct suggestions *s, const struct option_row *rows, uint64_t refused)
{
    unsigned n_begin = 0;
    for (; rows->name != NULL; rows++) {
        char shown[40];
        (void)snprintf(shown, sizeof shown, "--%s", rows->name);
        if ((refused & command_option_bit(rows)) != 0 || rows->name[1] == '\0')
            continue;
        n_begin += strncmp(rows->name, s->typed, strlen(s->typed)) == 0;
        suggest_offer(s, rows->name, shown);
    }
    return n_begin;
}

int suggest_option(const struct command_row *row, const char *typed)
{
    char *name = row != NULL ? command_name(row) : NULL;
    char *bare = xstrdup(typed + strspn(typed, "-"));
    struct suggestions s = {.typed = bare};
    bare[strcspn(bare, "=")] = '\0';
    unsigned n_begin = offer_options(&s, command_options, row != NULL ? row->refused : 0);
    for (const struct command_row *r = commands; r->name != NULL; r++)
        if (row == NULL || r == row)
            n_begin += offer_options(&s, r->options, 0);
    char *text = suggest_text(&s);
    int code = cli_fail(EXIT_USAGE, "%s option '%.*s'%s (see holdfast %s%s--help)",
                        n_begin > 1 ? "ambiguous" : "unrecognized", (int)strcspn(typed, "="), typed,
                        text, name != NULL ? name : "", name != NULL ? " " : "");
    free(text);
    free(bare);
    free(name);
    return code;
}
