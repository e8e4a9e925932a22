/* Option checks of `holdfast doctor` for this host's node.  holdfastd validates the options itself;
 * this file adds only the checks that it would make too late or not at all. */
#include "tools/cli/core/subprocess.h"
#include "tools/cli/doctor/doctor.h"

#include "raftstore/base/config_file.h"
#include "raftstore/base/option_table.h"
#include "raftstore/base/text_file.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* Both paths must match the unit in packaging/systemd. */
#define FILE_NAME      "/etc/default/holdfastd"
#define CONFIG_NAME    "/etc/holdfast/node.conf"
#define VARIABLE       "HOLDFASTD_OPTIONS="
#define SERVICE_DATA   "/var/lib/holdfast/node" /* Default data directory with --config. */
#define SBIN           ":/usr/local/sbin:/usr/sbin:/sbin"
#define WORDS_MAX      256
#define FILE_BYTES_MAX 65536
#define DAEMON_MS      2000

/* ---- Parsing the systemd environment file ---------------------------------------------------- */

/* Return the unquoted value of HOLDFASTD_OPTIONS, or NULL if it is not set.  The caller frees it.
 */
static char *value_of(const char *text)
{
    struct buf value = BUF_INIT;
    char quote = '\0';
    const char *at = NULL;
    for (const char *line = text; line != NULL; line = strchr(line, '\n')) {
        line += strspn(line, "\n \t");
        if (strncmp(line, VARIABLE, strlen(VARIABLE)) == 0)
            at = line + strlen(VARIABLE); /* The last assignment wins. */
    }
    for (; at != NULL && *at != '\0' && (*at != '\n' || quote != '\0'); at++) {
        if (at[0] == '\\' && at[1] == '\n')
            at++;
        else if (at[0] == '\\' && at[1] != '\0' && quote != '\'')
            buf_add(&value, ++at, 1);
        else if (*at == quote)
            quote = '\0';
        else if (quote == '\0' && (*at == '"' || *at == '\''))
            quote = *at;
        else
            buf_add(&value, at, 1);
    }
    buf_add(&value, "", 1);
    if (at != NULL)
        return (char *)value.data;
    buf_deinit(&value);
    return NULL;
}

/* Report encodings that systemd misreads: it treats a byte-order mark as part of the first name,
 * and does not continue a line that ends in a backslash and '\r'. */
static void check_text(struct doctor *d, const struct buf *text)
{
    static const char mark[] = "\xef\xbb\xbf", line_end[] = "\\\r";
    const char *wrong = NULL;
    if (memchr(text->data, '\0', text->size) != NULL)
        wrong = "it is not UTF-8";
    else if (text->size >= sizeof mark - 1 && memcmp(text->data, mark, sizeof mark - 1) == 0)
        wrong = "it begins with a byte-order mark";
    else if (memmem(text->data, text->size, line_end, sizeof line_end - 1) != NULL)
        wrong = "it has Windows line endings";
    if (wrong != NULL)
        doctor_report(d, "options-file", xasprintf("systemd cannot parse %s: %s", FILE_NAME, wrong),
                      xstrdup("convert it with: dos2unix " FILE_NAME
                              "; then run: systemctl restart holdfastd"));
}

static char *read_options(struct doctor *d)
{
    struct buf text = BUF_INIT;
    char *value = NULL;
    if (text_file_read(FILE_NAME, FILE_BYTES_MAX, &text) == 0 && text.size > 0) {
        check_text(d, &text);
        if (text_file_clean(&text) == NULL) {
            buf_add(&text, "", 1);
            value = value_of((const char *)text.data);
        }
    }
    buf_deinit(&text);
    return value;
}

/* ---- Parsing the options --------------------------------------------------------------------- */

enum {
    NODE_ID = OPTION_ID_FIRST,
    NODE_DATA,
    NODE_TLS,
    NODE_POLICY,
    NODE_MEMBER,
    NODE_CONFIG,
};

static void set_text(char **target, const char *value)
{
    free(*target);
    *target = xstrdup(value);
}

/* Add a member from "ID=RAFT,CLIENT".  Invalid values are skipped, because holdfastd reports them.
 */
static void add_member(struct doctor_node *node, const char *text)
{
    struct doctor_member m = {0};
    char *copy = xstrdup(text), *raft = strchr(copy, '=');
    char *client = raft != NULL ? strchr(raft, ',') : NULL;
    if (client != NULL && node->n_members < QUERY_NODES_MAX) {
        *raft++ = *client++ = '\0';
        if (text_number(copy, &m.id) == 0) {
            m.raft = xstrdup(raft);
            m.client = xstrdup(client);
            node->members[node->n_members++] = m;
        }
    }
    free(copy);
}

static void take(struct doctor_node *node, int id, const char *value)
{
    if (id == NODE_ID && text_number(value, &node->id) < 0)
        node->id = 0;
    if (id == NODE_DATA)
        set_text(&node->data, value);
    if (id == NODE_TLS)
        set_text(&node->tls, value);
    if (id == NODE_POLICY)
        set_text(&node->policy, value);
    if (id == NODE_MEMBER)
        add_member(node, value);
}

static const struct option known[] = {
    {"id", required_argument, NULL, NODE_ID},
    {"data", required_argument, NULL, NODE_DATA},
    {"tls", required_argument, NULL, NODE_TLS},
    {"policy", required_argument, NULL, NODE_POLICY},
    {"member", required_argument, NULL, NODE_MEMBER},
    {"config", required_argument, NULL, NODE_CONFIG},
    {0},
};

/* Read from the configuration file the options that the already parsed command line did not set. */
static void take_file(struct doctor_node *node, const char *path)
{
    const bool given[] = {node->id != 0, node->data != NULL, node->tls != NULL,
                          node->policy != NULL, node->n_members > 0};
    struct config_file config;
    char *message = NULL;
    (void)config_file_read(path, &config, &message); /* holdfastd reports syntax errors. */
    for (unsigned i = 0; i < config.n_lines; i++)
        for (const struct option *o = known; o->val != NODE_CONFIG; o++)
            if (config.lines[i].value != NULL && strcmp(config.lines[i].name, o->name) == 0 &&
                !given[o->val - NODE_ID])
                take(node, o->val, config.lines[i].value);
    free(message);
    config_file_deinit(&config);
}

static void parse(struct doctor_node *node, int argc, char **argv)
{
    const char *path = NULL;
    int id;
    optind = 0; /* Reset getopt, which main() has already used. */
    opterr = 0; /* Ignore the node's other options. */
    while ((id = getopt_long(argc, argv, "", known, NULL)) != -1) {
        take(node, id, optarg);
        path = id == NODE_CONFIG ? optarg : path;
    }
    if (path != NULL)
        take_file(node, path);
    if (node->data == NULL && path != NULL)
        node->data = xstrdup(SERVICE_DATA);
}

/* ---- Validation by holdfastd ----------------------------------------------------------------- */

struct daemon_check {
    char **argv;
    int out; /* Receives the daemon's stdout and stderr. */
};

static int exec_daemon(const void *arg)
{
    const struct daemon_check *c = arg;
    const char *path = getenv("PATH");
    char *longer = xasprintf("%s%s", path != NULL ? path : "/usr/bin:/bin", SBIN);
    (void)setenv("PATH", longer, 1);
    (void)dup2(c->out, STDOUT_FILENO);
    (void)dup2(c->out, STDERR_FILENO);
    (void)execvp(c->argv[0], c->argv);
    return 127;
}

/* Read from a pipe until end of file or DAEMON_MS has passed. */
static void read_output(int fd, char *out, size_t size)
{
    uint64_t end = clock_mono_ns(clock_system()) + DAEMON_MS * NS_PER_MS;
    size_t n = 0;
    for (;;) {
        uint64_t now = clock_mono_ns(clock_system());
        struct pollfd p = {.fd = fd, .events = POLLIN};
        if (now >= end || poll(&p, 1, (int)((end - now) / NS_PER_MS) + 1) <= 0)
            break;
        ssize_t got = read(fd, out + n, size - 1 - n);
        if (got <= 0)
            break;
        n += (size_t)got;
    }
    out[n] = '\0';
}

/* Run holdfastd with the options followed by --version, which validates them without starting a
 * node. --version is passed twice, because the last option may consume one as its argument.
 *
 * Return: an owned error message; NULL if the options are valid or holdfastd is not installed. */
static char *validate_with_daemon(char **words, int n)
{
    char *argv[WORDS_MAX + 3] = {0}, text[1024];
    char version[] = "--version";
    int fds[2];
    for (int i = 0; i < n; i++)
        argv[i] = words[i];
    argv[n] = argv[n + 1] = version;
    if (pipe(fds) < 0)
        return NULL;
    pid_t pid = subprocess_start(exec_daemon, &(struct daemon_check){argv, fds[1]});
    (void)close(fds[1]);
    read_output(fds[0], text, sizeof text);
    (void)close(fds[0]);
    if (pid < 0)
        return NULL;
    (void)kill(pid, SIGKILL); /* The child has already exited, unless it hangs. */
    bool refused = subprocess_wait(pid) == OPTION_EXIT_USAGE;
    text[strcspn(text, "\n")] = '\0';
    return refused ? xstrdup(text) : NULL;
}

/* ---- Running the checks ---------------------------------------------------------------------- */

const struct doctor_member *doctor_node_self(const struct doctor_node *node)
{
    for (unsigned i = 0; i < node->n_members; i++)
        if (node->members[i].id == node->id)
            return &node->members[i];
    return NULL;
}

static void check_options(struct doctor *d, const struct doctor_node *node, char **words, int n)
{
    const char *remedy = node->is_service ? "correct " CONFIG_NAME " or " FILE_NAME
                                            " and run: systemctl restart holdfastd"
                                          : "correct the options";
    char *wrong = validate_with_daemon(words, n);
    if (wrong == NULL && node->id == 0)
        wrong = xstrdup("--id is missing: this node's id");
    if (wrong == NULL && node->data == NULL)
        wrong = xstrdup("--data is missing: this node's data directory");
    if (wrong == NULL && doctor_node_self(node) == NULL)
        wrong = xasprintf("--member for this node (%" PRIu64 ") is missing", node->id);
    if (wrong != NULL)
        doctor_report(d, "options",
                      xasprintf("This host's node cannot start with its options: %s", wrong),
                      xstrdup(remedy));
    free(wrong);
}

/* Return true if node.conf has any settings or errors.  The packaged file has only comments. */
static bool is_configured(void)
{
    struct config_file config;
    char *message = NULL;
    bool is_wrong = config_file_read("-" CONFIG_NAME, &config, &message) < 0;
    bool is_said = is_wrong || config.n_lines > 0;
    free(message);
    config_file_deinit(&config);
    return is_said;
}

void doctor_options(struct doctor *d, struct doctor_node *ret)
{
    char program[] = "holdfastd", *words[WORDS_MAX + 1] = {program}, *word;
    char config[] = "--config=-" CONFIG_NAME;
    char *text = d->node_args == NULL ? read_options(d) : NULL, *rest = text;
    int n = 1;
    bool is_service = d->node_args == NULL && (text != NULL || is_configured());
    *ret =
        (struct doctor_node){.there = is_service || d->node_args != NULL, .is_service = is_service};
    if (!ret->there)
        return;
    if (is_service)
        words[n++] = config;
    for (char **p = d->node_args; p != NULL && *p != NULL && n < WORDS_MAX; p++)
        words[n++] = *p;
    while ((word = strsep(&rest, " \t\n")) != NULL && n < WORDS_MAX)
        if (word[0] != '\0')
            words[n++] = word;
    char *copy[WORDS_MAX + 1];
    memcpy(copy, words, sizeof copy); /* getopt_long() permutes its arguments. */
    parse(ret, n, copy);
    check_options(d, ret, words, n);
    doctor_checked(d, xasprintf("the options of node %" PRIu64 "%s", ret->id,
                                ret->is_service ? " in " CONFIG_NAME " and " FILE_NAME : ""));
    free(text);
}

void doctor_node_deinit(struct doctor_node *node)
{
    for (unsigned i = 0; i < node->n_members; i++) {
        free(node->members[i].raft);
        free(node->members[i].client);
    }
    free(node->data);
    free(node->tls);
    free(node->policy);
}
