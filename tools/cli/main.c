/* Entry point of the `holdfast` command-line tool: parses options and runs the subcommand. */
#include "tools/cli/help/commands.h"
#include "tools/cli/setup/host.h"

#include "raftstore/base/stdio_fds.h"
#include "raftstore/base/version.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#define TIMEOUT_MS           10000
#define CERT_LIFETIME_MS_MIN 60000
#define CERT_LIFETIME_MS_MAX (UINT64_C(825) * 86400000)

static int set_duration(const char *name, const char *text, uint64_t min_ms, uint64_t *ret_ms)
{
    if (text_duration(text, ret_ms) < 0 || *ret_ms < min_ms || *ret_ms > LOCK_TTL_MS_MAX)
        return cli_fail(EXIT_USAGE,
                        "--%s %s: not a duration from %llums to 30d (500ms, 90s, 5m, 1h30m, ...)",
                        name, text, (unsigned long long)min_ms);
    return EXIT_DONE;
}

static int set_count(const char *name, const char *text, uint64_t max, unsigned *ret)
{
    uint64_t number;
    if (text_number(text, &number) < 0 || number == 0 || number > max)
        return cli_fail(EXIT_USAGE, "--%s %s: not a number from 1 to %llu", name, text,
                        (unsigned long long)max);
    *ret = (unsigned)number;
    return EXIT_DONE;
}

/* Append the argument of an option that may be repeated. */
static int add_value(const char *name, const char **values, unsigned *n, unsigned max)
{
    if (*n == max)
        return cli_fail(EXIT_USAGE, "--%s: more than %u values", name, max);
    values[(*n)++] = optarg;
    return EXIT_DONE;
}

static int set_busy_status(struct cli_options *options)
{
    uint64_t number;
    if (text_number(optarg, &number) < 0 || number > 255)
        return cli_fail(EXIT_USAGE, "--conflict-exit-code %s: not a number from 0 to 255", optarg);
    options->run.busy_status = (int)number;
    return EXIT_DONE;
}

/* Parse --limit or -n.  Users of flock(1) expect -n to mean "do not wait". */
static int set_limit(struct cli_options *options, bool is_short)
{
    uint64_t *limit = &options->lock.limit;
    bool is_number = text_number(optarg, limit) == 0;
    if (is_number && *limit > 0 && *limit <= LOCK_SEMAPHORE_MAX)
        return EXIT_DONE;
    if (is_short && !is_number)
        return cli_fail(EXIT_USAGE,
                        "-n needs a number, the size of the semaphore, not '%s'.  To fail instead "
                        "of waiting, use --wait 0",
                        optarg);
    return cli_fail(EXIT_USAGE, "--limit %s: not a number from 1 to %u", optarg,
                    LOCK_SEMAPHORE_MAX);
}

/* Parse --wait into both the lock options and the setup options, because the subcommand is not yet
 * known.  Return: an exit code. */
static int set_wait(struct cli_options *options)
{
    int code = set_duration("wait", optarg, 0, &options->lock.wait_ms);
    options->setup.wait_ms = options->lock.wait_ms;
    options->setup.wait_given = options->lock.wait_given = true;
    return code;
}

static int set_grace(struct cli_options *options)
{
    options->run.grace_given = true;
    if (text_duration(optarg, &options->run.grace_ms) < 0 ||
        options->run.grace_ms > CLIENT_GRACE_MS_MAX)
        return cli_fail(EXIT_USAGE, "--grace %s: not a duration from 0 to 1d (500ms, 90s, 5m, ...)",
                        optarg);
    return EXIT_DONE;
}

static int set_cert_lifetime(uint64_t *ret_ms)
{
    if (text_duration(optarg, ret_ms) < 0 || *ret_ms < CERT_LIFETIME_MS_MIN ||
        *ret_ms > CERT_LIFETIME_MS_MAX)
        return cli_fail(EXIT_USAGE, "--cert-lifetime %s: not a duration from 1m to 825d", optarg);
    return EXIT_DONE;
}

/* Set an option of cluster create, join, invite or take-over. */
static int set_joining_option(struct cli_options *options, int id)
{
    switch (id) {
    case OPTION_NAME:
        options->setup.name = optarg;
        return add_value("name", options->setup.names, &options->setup.n_names, CLI_NAMES_MAX);
    case OPTION_PORT:
        return set_count("port", optarg, HOST_PORT_MAX, &options->setup.port);
    case OPTION_FOR:
        return set_duration("for", optarg, 1000, &options->setup.for_ms);
    case OPTION_CERT_LIFETIME:
        return set_cert_lifetime(&options->setup.cert_lifetime_ms);
    case OPTION_USES:
        return set_count("uses", optarg, 10000, &options->setup.uses);
    case OPTION_LISTED:
        options->setup.list = true;
        return EXIT_DONE;
    case OPTION_REVOKE:
    case OPTION_ENDED:
        options->setup.end = optarg;
        return EXIT_DONE;
    case OPTION_STANDBY:
        options->setup.standby = true;
        return EXIT_DONE;
    case OPTION_YES:
        options->setup.yes = options->lock.yes = true;
        return EXIT_DONE;
    default: /* --help and --version. */
        return EXIT_DONE;
    }
}

static int set_option(struct cli *cli, struct cli_options *options, int id)
{
    switch (id) {
    case OPTION_CLUSTER:
        free(cli->cluster);
        cli->cluster = xstrdup(optarg);
        cli->cluster_given = true;
        return EXIT_DONE;
    case OPTION_MOUNT:
        cli->mount = optarg;
        return EXIT_DONE;
    case OPTION_JSON:
        cli->json = true;
        return EXIT_DONE;
    case OPTION_ERRORS:
        cli->json = cli->errors = true;
        return EXIT_DONE;
    case OPTION_TIMEOUT:
        cli->timeout_given = true;
        return set_duration("timeout", optarg, 1, &cli->timeout_ms);
    case OPTION_TTL:
        return set_duration("ttl", optarg, LOCK_TTL_MS_MIN, &options->lock.ttl_ms);
    case OPTION_WAIT:
        return set_wait(options);
    case OPTION_SHARED:
        options->lock.shared = true;
        return EXIT_DONE;
    case OPTION_TOKEN:
        if (text_number(optarg, &options->lock.token) < 0 || options->lock.token == 0)
            return cli_fail(EXIT_USAGE, "--token %s: not a token (expected a positive number)",
                            optarg);
        return EXIT_DONE;
    case OPTION_SESSION:
        if (text_number(optarg, &options->lock.session) < 0 || options->lock.session == 0)
            return cli_fail(EXIT_USAGE, "--session %s: expected a positive number", optarg);
        return EXIT_DONE;
    case OPTION_HOST:
        options->lock.host = optarg;
        return EXIT_DONE;
    case OPTION_OWNER:
        options->lock.owner = optarg;
        return EXIT_DONE;
    case OPTION_NOTE:
        options->lock.note = optarg;
        return EXIT_DONE;
    case OPTION_ROLE:
        return add_value("role", options->admin.roles, &options->admin.n_roles, CLI_ROLES_MAX);
    case OPTION_KEEP:
        return add_value("keep", options->admin.keep, &options->admin.n_keep, CLI_KEEP_MAX);
    case OPTION_CERTIFICATE:
        options->admin.certificate = true;
        return EXIT_DONE;
    case OPTION_LIMIT:
    case OPTION_N:
        return set_limit(options, id == OPTION_N);
    case OPTION_TREE:
        options->run.tree = true;
        return EXIT_DONE;
    case OPTION_LOSS:
        options->run.loss_signal = text_signal(optarg);
        if (options->run.loss_signal < 0)
            return cli_fail(EXIT_USAGE, "--kill-after-loss %s: not a signal", optarg);
        return EXIT_DONE;
    case OPTION_GRACE:
        return set_grace(options);
    case OPTION_COMMAND_ONLY:
        options->run.command_only = true;
        return EXIT_DONE;
    case OPTION_PGOPTIONS:
        options->run.pgoptions = true;
        return EXIT_DONE;
    case OPTION_ANY:
        options->run.any = true;
        return EXIT_DONE;
    case OPTION_AT_LEAST:
        return set_duration("at-least", optarg, LOCK_TTL_MS_MIN, &options->run.at_least_ms);
    case OPTION_QUIET:
        options->run.quiet = true;
        return EXIT_DONE;
    case OPTION_BUSY_STATUS:
    case OPTION_E:
        return set_busy_status(options);
    case OPTION_TLS:
        cli->tls_dir = optarg;
        return EXIT_DONE;
    case OPTION_OTLP:
        cli->otlp_url = optarg;
        return EXIT_DONE;
    case OPTION_LISTEN_UNAUTHENTICATED:
        options->listen_unauthenticated = optarg;
        return EXIT_DONE;
    case OPTION_CHECK:
        options->status.check = true;
        return EXIT_DONE;
    case OPTION_ONE_VIEW:
        options->status.once = true;
        return EXIT_DONE;
    case OPTION_HOLD:
        options->status.hold = true;
        return EXIT_DONE;
    case OPTION_RELEASE:
        options->status.release = true;
        return EXIT_DONE;
    case OPTION_WATCH:
        options->admin.watch = true;
        return EXIT_DONE;
    case OPTION_FORCE:
        options->admin.force = true;
        return EXIT_DONE;
    case OPTION_DAYS:
        return set_count("days", optarg, 36500, &options->admin.days);
    default:
        return set_joining_option(options, id);
    }
}

static uint64_t bits_of(const struct option_row *rows)
{
    uint64_t bits = 0;
    for (; rows->id != 0; rows++)
        bits |= OPTION_BIT(rows->id);
    return bits;
}

static int check_options(const struct command_row *row, const struct option *all, uint64_t given)
{
    uint64_t invalid =
        given & ~((bits_of(command_options) & ~row->refused) | bits_of(row->options));
    for (; all->name != NULL; all++)
        if ((invalid & OPTION_BIT(all->val)) != 0)
            return cli_fail(EXIT_USAGE, "%s has no option --%s (see holdfast %s --help)", row->name,
                            all->name, row->name);
    return EXIT_DONE;
}

/* Find the subcommand, for the message about an invalid option, which may precede it. */
static const struct command_row *guess_command(int argc, char **argv)
{
    const struct command_row *row = NULL;
    for (int i = 1; i < argc && row == NULL; i++)
        row = command_find(argv[i], NULL);
    return row;
}

/* Report an invalid option.  @id: the error code from getopt_long(). */
static int fail_option(int id, int argc, char **argv)
{
    const char *word = argv[optind - 1];
    if (id == ':')
        return cli_fail(EXIT_USAGE, "option '%s' needs an argument (see holdfast --help)", word);
    if (optopt >= OPTION_ID_FIRST)
        return cli_fail(EXIT_USAGE, "option '%.*s' takes no argument (see holdfast --help)",
                        (int)strcspn(word, "="), word);
    if (optopt != 0)
        return cli_fail(EXIT_USAGE, "unrecognized option '-%c' (see holdfast --help)", optopt);
    return suggest_option(guess_command(argc, argv), word);
}

/* Parse the options.  Report only the first error, and none that follows --help.
 *
 * @ret_given: receives the OPTION_BIT() of each option given. */
static int parse(struct cli *cli,
                 struct cli_options *options,
                 const struct option *all,
                 int argc,
                 char **argv,
                 uint64_t *ret_given)
{
    int id, code = EXIT_DONE;
    opterr = 0; /* fail_option() prints the errors. */
    while ((id = getopt_long(argc, argv, ":hn:E:", all, NULL)) != -1) {
        bool help_given = (*ret_given & OPTION_BIT(OPTION_HELP)) != 0;
        if (id == 'n')
            id = OPTION_N;
        if (id == 'E')
            id = OPTION_E;
        if (id == 'h')
            id = OPTION_HELP;
        if (code == EXIT_DONE && id == OPTION_VERSION && !help_given) {
            *ret_given |= OPTION_BIT(id);
            return EXIT_DONE;
        }
        if (code != EXIT_DONE || help_given)
            cli->errors |= id == OPTION_ERRORS;
        else
            code =
                id < OPTION_ID_FIRST ? fail_option(id, argc, argv) : set_option(cli, options, id);
        if (id >= OPTION_ID_FIRST)
            *ret_given |= OPTION_BIT(id);
    }
    return code;
}

/* Return the arguments after "--", or NULL if there is no "--".  Depending on the subcommand, they
 * are another program's command line or ordinary positional arguments.
 *
 * @ret_n: receives the number of arguments before "--", which are the only ones parsed as options.
 */
static char **find_line(int argc, char **argv, int *ret_n)
{
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--") == 0) {
            *ret_n = i;
            return argv + i + 1;
        }
    }
    *ret_n = argc;
    return NULL;
}

/* Handle --help.  An unknown subcommand prints the general help instead of an error. */
static int print_help(int n, char **words)
{
    const struct command_row *row = n > 0 ? command_find(words[0], NULL) : NULL;
    const struct command_row *verb = row != NULL && n > 1 ? command_find(words[0], words[1]) : NULL;
    if (row == NULL)
        help_print_all();
    else
        help_print(verb != NULL ? verb : row, verb != NULL);
    return EXIT_DONE;
}

static int run_command(struct cli *cli,
                       const struct cli_options *options,
                       const struct command_row *row,
                       const struct option *all,
                       uint64_t given,
                       int n,
                       char **words)
{
    int code = check_options(row, all, given);
    if (code == EXIT_DONE)
        code = cli_tracing_begin(cli);
    if (code == EXIT_DONE)
        code = row->run(cli, options, n, words);
    cli_disconnect(cli);
    cli_tracing_end(cli);
    return code;
}

/* Look up and run the subcommand.  @words: its name, its verb if any, and its arguments. */
static int choose_command(struct cli *cli,
                          const struct cli_options *options,
                          const struct option *all,
                          uint64_t given,
                          int n,
                          char **words)
{
    const struct command_row *row = n > 0 ? command_find(words[0], NULL) : NULL;
    if (n == 0)
        return cli_fail(EXIT_USAGE, "missing command (see holdfast --help)");
    if (row == NULL)
        return suggest_command(words[0]);
    for (char **word = row->takes_command_line ? NULL : options->command;
         word != NULL && *word != NULL;)
        words[n++] = *word++; /* Overwrites the "--". */
    if (n > 1 && (row->verb != NULL || command_find(words[0], words[1]) != NULL))
        row = command_find(words[0], words[1]);
    if (row == NULL)
        return suggest_verb(words[0], words[1]);
    return run_command(cli, options, row, all, given, n - 1, words + 1);
}

static int run(struct cli *cli, struct cli_options *options, int argc, char **argv)
{
    struct option all[OPTION_END - OPTION_ID_FIRST + 1] = {0};
    uint64_t given = 0;
    option_table_getopt(command_options, all);
    for (const struct command_row *row = commands; row->name != NULL; row++)
        option_table_getopt(row->options, all);
    options->command = find_line(argc, argv, &argc);
    int code = parse(cli, options, all, argc, argv, &given);
    if (code != EXIT_DONE)
        return code;
    if ((given & OPTION_BIT(OPTION_HELP)) != 0)
        return print_help(argc - optind, argv + optind);
    if ((given & OPTION_BIT(OPTION_VERSION)) != 0) {
        (void)printf("holdfast %s\n", version_text());
        return EXIT_DONE;
    }
    return choose_command(cli, options, all, given, argc - optind, argv + optind);
}

/* getenv() without the trailing '\r' that a `docker --env-file` saved on Windows leaves. */
static char *variable(const char *name)
{
    char *value = getenv(name);
    if (value != NULL)
        value[strcspn(value, "\r")] = '\0';
    return value;
}

int main(int argc, char **argv)
{
    struct cli cli = {.timeout_ms = TIMEOUT_MS, .mount = variable("HOLDFAST_MOUNT")};
    struct cli_options options = {.run.busy_status = EXIT_TIMED_OUT};
    const char *tls = variable("HOLDFAST_TLS");
    const char *cluster = variable("HOLDFAST_CLUSTER");
    struct sigaction ignore = {.sa_handler = SIG_IGN};
    stdio_fds_reserve();
    (void)sigaction(SIGPIPE, &ignore, &cli.old_pipe);
    if (uv_loop_init(&cli.loop) < 0)
        return cli_fail(EXIT_UNAVAILABLE,
                        "cannot create the event loop; check the limit on open files");
    if (cluster != NULL && cluster[0] != '\0')
        cli.cluster = xstrdup(cluster);
    if (tls != NULL && tls[0] != '\0')
        cli.tls_dir = tls;
    int code = run(&cli, &options, argc, argv);
    if (code != EXIT_DONE && cli.errors)
        print_json_error(code);
    free(cli.cluster);
    tls_context_unref(cli.tls);
    (void)uv_loop_close(&cli.loop); /* All handles are closed by now. */
    /* EPIPE is normal: `ls | head`. */
    if (fflush(stdout) != 0 && errno != EPIPE && code == EXIT_DONE)
        code = cli_fail(EXIT_CANT_WRITE, "cannot write to standard output: %s", strerror(errno));
    return code;
}
