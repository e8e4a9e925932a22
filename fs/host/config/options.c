#include "fs/host/config/options_internal.h"

#include "raftstore/base/protocol.h"
#include "raftstore/options/option_table.h"
#include "raftstore/telemetry/otel_variables.h"
#include "raftstore/telemetry/otlp.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The session TTL with `noprotect`.  Every mount sends its keepalives as often as this requires. */
#define SESSION_TTL_MS 10000u
/* A lease is renewed after a third of its TTL, so at least 40 s remain when an outage begins. */
#define PROTECT_TTL_MS 60000u
#define PROTECT_TTL    "60s"

static const char help_head[] =
    "Usage: mount.holdfast SOURCE DIR [-f] [-v] [-o OPTION[,OPTION...]]\n"
    "       mount.holdfast --config FILE DIR [-f] [-v] [-o OPTION[,OPTION...]]\n"
    "Mount the locks of a cluster as files.\n"
    "\n"
    "SOURCE is 'local' (a store embedded in this daemon) or HOST:PORT[,HOST:PORT...]\n"
    "of a cluster.\n"
    "\n";

static const char help_tail[] =
    "\n"
    "Exit status: 0 mounted (or, with -f, unmounted); 1 wrong usage; 32 the mount\n"
    "failed; 4 the embedded store of SOURCE 'local' failed (only with -f).\n"
    "\n"
    "See mount.holdfast(8) for details and advanced options.\n";

/* The command-line flags as --help lists them.  Parsing does not use this table; see
 * parse_letters() and parse_long(). */
static const struct option_row letters[] = {
    {"-f, --foreground", NULL, "stay in the foreground, log to standard error"},
    {"-v", NULL, "log more, as log_level=debug does"},
    {"-o", "OPTION,...", "set mount options, listed below"},
    {"--config", "FILE", "read SOURCE and options from FILE"},
    {"--check", NULL, "validate the configuration and exit"},
    {"-s", NULL, "ignore unknown -o options"},
    {"-n", NULL, "ignored; accepted because mount(8) passes it"},
    {"-t", "TYPE", "file system type: holdfast or fuse.holdfast"},
    {"-V, --version", NULL, "print the version"},
    {"-h, --help", NULL, "print this text"},
    {0},
};

void options_print_help(void)
{
    (void)fputs(help_head, stdout);
    option_table_print(letters, "  ", ' ');
    (void)fputs("\nOptions of -o, with defaults in parentheses:\n", stdout);
    options_print_rows();
    (void)fputs(help_tail, stdout);
}

/* Parse one NAME or NAME=VALUE item of -o.  Return: as options_set(). */
static int parse_option(struct options *o, struct bytes word, char **ret_message)
{
    char *name = xmalloc(word.size + 1);
    memcpy(name, word.data, word.size);
    name[word.size] = '\0';
    char *value = strchr(name, '=');
    if (value != NULL)
        *value++ = '\0';
    int r = options_set(o, name, value, ret_message);
    free(name);
    return r;
}

static int parse_options(struct options *o, const char *list, bool sloppy, char **ret_message)
{
    int result = 0;
    while (*list != '\0') {
        size_t n = strcspn(list, ",\r"); /* Lines of an fstab saved on Windows end in '\r'. */
        int r = n > 0 ? parse_option(o, bytes_of(list, n), ret_message) : 0;
        if (r == -ENOENT && !sloppy)
            r = options_refuse(ret_message, "unknown option '%.*s'", (int)strcspn(list, "=,\r"),
                               list);
        if (r == -EINVAL)
            result = r;
        list += n + (list[n] != '\0');
    }
    return result;
}

/* Return the argument of a short option: the rest of its word, else the next word, else NULL. */
static const char *argument(int argc, char **argv, int *index, const char *rest)
{
    if (*rest != '\0')
        return rest;
    return *index + 1 < argc ? argv[++*index] : NULL;
}

/* The collected command line.  The -o lists are parsed last, so that -s works in any position. */
struct arguments {
    const char *words[2]; /* SOURCE and DIR. */
    unsigned n_words;
    const char *lists[64]; /* Arguments of -o. */
    unsigned n_lists;
    const char *config; /* Argument of --config, or NULL. */
    bool sloppy;        /* -s: ignore unknown mount options. */
    bool by_mount;      /* The caller is mount(8). */
};

static int parse_long(
    struct options *o, struct arguments *a, int argc, char **argv, int *index, char **ret_message)
{
    const char *word = argv[*index];
    if (strcmp(word, "--foreground") == 0)
        o->foreground = true;
    else if (strcmp(word, "--help") == 0)
        o->help = true;
    else if (strcmp(word, "--version") == 0)
        o->version = true;
    else if (strcmp(word, "--check") == 0)
        o->check = true;
    else if (strcmp(word, "--config") == 0)
        a->config = argument(argc, argv, index, "");
    else if (strncmp(word, "--config=", 9) == 0)
        a->config = word + 9;
    else
        return options_refuse(ret_message, "unknown option '%.*s'", (int)strcspn(word, "="), word);
    if (a->config == NULL && strcmp(word, "--config") == 0)
        return options_refuse(ret_message, "--config requires a file");
    return 0;
}

static int parse_type(const char *type, char **ret_message)
{
    if (type != NULL && (strcmp(type, "holdfast") == 0 || strcmp(type, "fuse.holdfast") == 0))
        return 0;
    return options_refuse(ret_message, "-t must be holdfast or fuse.holdfast");
}

/* Parse a group of short options such as "-fv", as getopt() does. */
static int parse_letters(
    struct options *o, struct arguments *a, int argc, char **argv, int *index, char **ret_message)
{
    for (const char *p = argv[*index] + 1; *p != '\0'; p++) {
        switch (*p) {
        case 'f':
            o->foreground = !a->by_mount;
            o->fake = a->by_mount;
            break;
        case 'v':
            o->log_level = LOG_LEVEL_DEBUG;
            break;
        case 'n':
            break;
        case 's':
            a->sloppy = true;
            break;
        case 'h':
            o->help = true;
            break;
        case 'V':
            o->version = true;
            break;
        case 't':
            return parse_type(argument(argc, argv, index, p + 1), ret_message);
        case 'o': {
            const char *list = argument(argc, argv, index, p + 1);
            if (list == NULL || a->n_lists >= sizeof a->lists / sizeof a->lists[0])
                return options_refuse(ret_message, "-o requires a list of options");
            a->lists[a->n_lists++] = list;
            return 0;
        }
        default: /* Includes -N: only mount(8) can enter another mount namespace. */
            return options_refuse(ret_message, "unknown option '-%c'", *p);
        }
    }
    return 0;
}

static int refuse_argument(const char *word, char **ret_message)
{
    char *shown = option_shown(word);
    int r = options_refuse(ret_message, "too many arguments: '%s'", shown);
    free(shown);
    return r;
}

static int
parse_words(struct options *o, struct arguments *a, int argc, char **argv, char **ret_message)
{
    bool only_words = false;
    int result = 0;
    for (int i = 1; i < argc; i++) {
        const char *word = argv[i];
        int r = 0;
        if (!only_words && strcmp(word, "--") == 0)
            only_words = true;
        else if (!only_words && strncmp(word, "--", 2) == 0)
            r = parse_long(o, a, argc, argv, &i, ret_message);
        else if (!only_words && word[0] == '-' && word[1] != '\0')
            r = parse_letters(o, a, argc, argv, &i, ret_message);
        else if (a->n_words < 2)
            a->words[a->n_words++] = word;
        else
            r = refuse_argument(word, ret_message);
        result = r < 0 ? r : result;
    }
    return result;
}

static bool is_missing(const char *argument)
{
    return argument == NULL || argument[0] == '\0';
}

static bool is_set(const struct options *o, const char *name)
{
    for (unsigned i = 0; i < o->n_settings; i++) {
        if (strcmp(o->settings[i].name, name) == 0)
            return true;
    }
    return false;
}

/* Check for missing arguments and for options that conflict with or require each other. */
static int options_check(struct options *o, const struct config_file *config, char **ret_message)
{
    int r = 0;
    if (o->help || o->version)
        return 0;
    if (o->check && is_missing(o->source))
        return options_refuse(
            ret_message,
            "SOURCE is missing: specify the nodes' addresses (HOST:PORT,...) or 'local'");
    if (o->source == NULL && o->dir != NULL && config != NULL)
        return options_refuse(ret_message,
                              "the nodes' addresses are missing: add 'source HOST:PORT,...' to %s",
                              config->path);
    if (!o->check && (is_missing(o->source) || is_missing(o->dir)))
        return options_refuse(ret_message, "SOURCE and DIR are required (see --help)");
    /* "local:" is an alias that mount(8) never mistakes for a file in the working directory. */
    o->is_local = strcmp(o->source, "local") == 0 || strcmp(o->source, "local:") == 0;
    if (o->take_over && !o->foreground && !o->check)
        r = options_refuse(ret_message, "take_over requires running in the foreground: add -f");
    if (!o->is_local && o->data != NULL)
        r = options_refuse(ret_message, "the option data= requires SOURCE 'local'");
    if (!o->is_local && (o->history_age_ms != HISTORY_AGE_MS || o->history_mib != HISTORY_MIB))
        r = options_refuse(ret_message,
                           "history_age= and history_mib= require SOURCE 'local'; for a "
                           "cluster, set --history-age and --history-mib on its nodes");
    if (o->otlp == NULL && (o->otlp_headers != NULL || o->trace_ratio > 0) && !otel_wants_spans())
        r = options_refuse(ret_message, "otlp_headers= and trace_ratio= require otlp=");
    if (o->is_unprotected && (is_set(o, "lost") || is_set(o, "lost_scope") || is_set(o, "grace")))
        r = options_refuse(ret_message,
                           "noprotect stops no job, so it contradicts lost=, lost_scope= and "
                           "grace=; remove either noprotect or those options");
    if (o->is_local && o->tls != NULL)
        r = options_refuse(ret_message, "tls= cannot be used with SOURCE local");
    return r;
}

/* Return the last `config=` value in an -o list and free `before`.  If the list has no such option,
 * return `before`. */
static char *config_in_list(const char *list, char *before)
{
    static const char name[] = "config=";
    for (; *list != '\0'; list += strspn(list, ",\r")) {
        size_t n = strcspn(list, ",\r");
        if (strncmp(list, name, sizeof name - 1) == 0) {
            free(before);
            before = xasprintf("%.*s", (int)(n - (sizeof name - 1)), list + sizeof name - 1);
        }
        list += n;
    }
    return before;
}

char *options_config(int argc, char **argv)
{
    struct options o = {0};
    struct arguments a = {0};
    char *message = NULL;
    (void)parse_words(&o, &a, argc, argv, &message); /* options_parse() reports errors. */
    char *path = a.config != NULL ? xstrdup(a.config) : NULL;
    for (unsigned i = 0; i < a.n_lists; i++)
        path = config_in_list(a.lists[i], path);
    free(message);
    return path;
}

/* Assign the positional arguments.  With a configuration file, which supplies SOURCE, a single
 * argument is DIR. */
static void take_words(struct options *o, const struct arguments *a)
{
    bool has_source = a->n_words == 2 || (a->n_words == 1 && !o->make_dir);
    if (a->n_words > has_source)
        o->dir = xstrdup(a->words[has_source]);
    if (has_source) {
        free(o->source);
        o->source = xstrdup(a->words[0]);
    }
}

static int set_default(struct options *o, const char *name, const char *value, char **ret_message)
{
    return is_set(o, name) ? 0 : options_set(o, name, value, ret_message);
}

/* Apply `protect` after all other options, which override it in any order.  The implied values
 * become settings, so that --check prints them. */
static int apply_protect(struct options *o, char **ret_message)
{
    bool is_named = is_set(o, "protect"), has_signal = is_set(o, "lost");
    o->protects_by_default = !is_named && !has_signal;
    int r = set_default(o, "lost", "TERM", ret_message);
    r |= set_default(o, "lost_scope", has_signal && !is_named ? "all" : "renewed", ret_message);
    r |= set_default(o, "grace", OPTIONS_GRACE, ret_message);
    r |= set_default(o, "session_ttl", "45s", ret_message);
    if (!is_set(o, "ttl")) /* With `autorenew`, this extends the leases of version 1.0.0. */
        o->kept_ttl_ms = PROTECT_TTL_MS;
    if (o->keep)
        r |= set_default(o, "ttl", PROTECT_TTL, ret_message);
    o->session_pace_ms = SESSION_TTL_MS;
    return r;
}

static int parse(int argc,
                 char **argv,
                 bool is_root,
                 bool by_mount,
                 bool is_inherited,
                 const struct config_file *config,
                 struct options *ret,
                 char **ret_message)
{
    struct options o = {
        .is_inherited = is_inherited,
        .background = by_mount || config != NULL,
        .guard = GUARD_LASTING,
        .make_dir = config != NULL,
        .allow_other = is_root,
        .unseen_by_uid = true,
        .ttl_ms = OPTIONS_TTL_MS,
        .session_ttl_ms = SESSION_TTL_MS,
        .timeout_ms = 10000,
        .history_age_ms = HISTORY_AGE_MS,
        .history_mib = HISTORY_MIB,
        .dircache_ms = OPTIONS_DIRCACHE_ADAPTS,
        .trace_ratio = OTLP_RATIO_NONE,
        .log_level = LOG_LEVEL_INFO,
    };
    struct arguments a = {.by_mount = by_mount};
    *ret_message = NULL;
    /* Apply the file first, so that the command line overrides it. */
    int r = config != NULL ? options_take_file(&o, config, ret_message) : 0;
    r |= parse_words(&o, &a, argc, argv, ret_message);
    take_words(&o, &a);
    /* For a remount, mount(8) also passes the kernel's own options, so ignore unknown ones. */
    for (unsigned i = 0; i < a.n_lists; i++)
        a.sloppy |= options_has_name(a.lists[i], "remount");
    for (unsigned i = 0; i < a.n_lists; i++)
        r |= parse_options(&o, a.lists[i], a.sloppy, ret_message);
    if (!o.is_unprotected)
        r |= apply_protect(&o, ret_message);
    if (r == 0 || o.check)
        r |= options_check(&o, config, ret_message);
    if (r != 0 && !o.check) {
        options_deinit(&o);
        return -EINVAL;
    }
    *ret = o;
    return 0;
}

int options_parse(int argc,
                  char **argv,
                  bool is_root,
                  bool by_mount,
                  const struct config_file *config,
                  struct options *ret,
                  char **ret_message)
{
    return parse(argc, argv, is_root, by_mount, false, config, ret, ret_message);
}

int options_parse_inherited(int argc,
                            char **argv,
                            bool is_root,
                            bool by_mount,
                            const struct config_file *config,
                            struct options *ret,
                            char **ret_message)
{
    return parse(argc, argv, is_root, by_mount, true, config, ret, ret_message);
}

void options_deinit(struct options *o)
{
    free(o->source);
    free(o->dir);
    free(o->data);
    free(o->host);
    free(o->log);
    free(o->tls);
    free(o->otlp);
    free(o->otlp_headers);
    buf_deinit(&o->fuse);
    for (unsigned i = 0; i < o->n_settings; i++) {
        free(o->settings[i].name);
        free(o->settings[i].value);
    }
    free(o->settings);
}

char *options_data_default(bool is_root, const char *xdg_state_home, const char *home)
{
    struct buf text = BUF_INIT;
    if (is_root)
        return xstrdup("/var/lib/holdfast/local");
    if (xdg_state_home != NULL && xdg_state_home[0] == '/')
        buf_printf(&text, "%s/holdfast", xdg_state_home);
    else if (home != NULL && home[0] == '/')
        buf_printf(&text, "%s/.local/state/holdfast", home);
    else
        return NULL;
    buf_add(&text, "", 1);
    return (char *)text.data;
}
