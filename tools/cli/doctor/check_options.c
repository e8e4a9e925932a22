/* Option checks of `holdfast doctor` for this host's node and mount services.  The daemons validate
 * the options, and `holdfastd --check` prints the resulting settings, so this file does not parse
 * the options itself. */
#include "tools/cli/core/subprocess.h"
#include "tools/cli/doctor/doctor.h"

#include "raftstore/base/proc.h"
#include "raftstore/base/text_file.h"
#include "raftstore/options/config_file.h"
#include "raftstore/options/option_reader.h"

#include <errno.h>
#include <fcntl.h>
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
#define SBIN           ":/usr/local/sbin:/usr/sbin:/sbin"
#define WORDS_MAX      256
#define FILE_BYTES_MAX 65536
#define DAEMON_MS      5000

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
    bool is_utf16 = memchr(text->data, '\0', text->size) != NULL;
    const char *command = is_utf16
                              ? "text=$(tr -d '\\000\\r\\376\\377' <" FILE_NAME
                                ") && printf '%s\\n' \"$text\" >" FILE_NAME
                              : "sed -i \"$(printf '1s/^\\357\\273\\277//; s/\\r$//')\" " FILE_NAME;
    if (is_utf16)
        wrong = "the file is not UTF-8";
    else if (text->size >= sizeof mark - 1 && memcmp(text->data, mark, sizeof mark - 1) == 0)
        wrong = "the file begins with a byte-order mark";
    else if (memmem(text->data, text->size, line_end, sizeof line_end - 1) != NULL)
        wrong = "the file has Windows line endings";
    if (wrong != NULL)
        doctor_report(d, "options-file", xasprintf("systemd cannot parse %s: %s", FILE_NAME, wrong),
                      doctor_remedy("convert the file as dos2unix does", xstrdup(command)));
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

/* ---- Settings that holdfastd reports --------------------------------------------------------- */

static void set_text(char **target, const char *value)
{
    free(*target);
    *target = xstrdup(value);
}

/* Add a member from "ID=RAFT,CLIENT". */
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

static void take_setting(struct doctor_node *node, const char *name, const char *value)
{
    if (strcmp(name, "id") == 0)
        (void)text_number(value, &node->id); /* holdfastd has validated the number. */
    else if (strcmp(name, "data") == 0)
        set_text(&node->data, value);
    else if (strcmp(name, "tls") == 0)
        set_text(&node->tls, value);
    else if (strcmp(name, "policy") == 0)
        set_text(&node->policy, value);
    else if (strcmp(name, "member") == 0)
        add_member(node, value);
}

/* Parse the output of `holdfastd --check`, which is modified.  Errors in the options precede the
 * settings.  Later errors concern files and addresses, which the other checks diagnose in detail.
 *
 * Return: the first error in the options, within `output`; NULL if there is none. */
static const char *take_output(struct doctor_node *node, char *output)
{
    const char *error = NULL;
    char *line;
    while ((line = strsep(&output, "\n")) != NULL && strcmp(line, OPTION_SETTINGS_HEADING) != 0)
        if (error == NULL && line[0] != '\0' && strstr(line, ": warning: ") == NULL)
            error = line;
    while ((line = strsep(&output, "\n")) != NULL && line[0] != '\0') {
        char *value = line + strspn(line, " ");
        const char *name = strsep(&value, " ");
        if (value != NULL)
            take_setting(node, name, value);
    }
    return error;
}

/* ---- Running a daemon ------------------------------------------------------------------------ */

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
    (void)dprintf(STDERR_FILENO, "cannot run %s: %s\n", c->argv[0], strerror(errno));
    return 127;
}

/* Read from a pipe until end of file or DAEMON_MS.
 * @settings_only: also stop at the empty line that ends the settings. */
static void read_output(int fd, bool settings_only, char *out, size_t size)
{
    uint64_t end = clock_mono_ns(clock_system()) + DAEMON_MS * NS_PER_MS;
    size_t n = 0;
    out[0] = '\0';
    while (!settings_only || strstr(out, "\n\n") == NULL) {
        uint64_t now = clock_mono_ns(clock_system());
        struct pollfd p = {.fd = fd, .events = POLLIN};
        if (now >= end || poll(&p, 1, (int)((end - now) / NS_PER_MS) + 1) <= 0)
            break;
        ssize_t got = read(fd, out + n, size - 1 - n);
        if (got <= 0)
            break;
        n += (size_t)got;
        out[n] = '\0';
    }
}

void doctor_run(char **argv, bool settings_only, char *out, size_t size)
{
    int fds[2];
    if (pipe2(fds, O_CLOEXEC) < 0) {
        (void)snprintf(out, size, "cannot run %s: %s", argv[0], strerror(errno));
        return;
    }
    pid_t pid = subprocess_start(exec_daemon, &(struct daemon_check){argv, fds[1]});
    (void)close(fds[1]);
    read_output(fds[0], settings_only, out, size);
    (void)close(fds[0]);
    if (pid < 0)
        return;
    (void)kill(pid, SIGKILL); /* The daemon's remaining checks are not needed. */
    (void)subprocess_wait(pid);
}

/* ---- Running the checks ---------------------------------------------------------------------- */

const struct doctor_member *doctor_node_self(const struct doctor_node *node)
{
    for (unsigned i = 0; i < node->n_members; i++)
        if (node->members[i].id == node->id)
            return &node->members[i];
    return NULL;
}

static void check_options(struct doctor *d, struct doctor_node *node, char **argv)
{
    char *output = xmalloc(FILE_BYTES_MAX);
    doctor_run(argv, true, output, FILE_BYTES_MAX);
    const char *error =
        output[0] != '\0' ? take_output(node, output) : "holdfastd --check printed nothing";
    if (error != NULL)
        doctor_report(
            d, "options", xasprintf("This host's node cannot start with its options: %s", error),
            node->is_service ? doctor_remedy("correct " CONFIG_NAME " or " FILE_NAME ", and run",
                                             advice_restart(SERVICE_NODE))
                             : xstrdup("correct the options"));
    free(output);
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

/* In a node's container, the node is process 1.  Return: its options, which are static, or NULL. */
static char **options_of_container(void)
{
    static char line[FILE_BYTES_MAX], *words[WORDS_MAX + 1];
    ssize_t size = proc_read(1, "cmdline", line, sizeof line);
    if (size <= 0 || strcmp(basename(line), "holdfastd") != 0)
        return NULL;
    unsigned n = 0;
    for (char *at = line; at < line + size && n < WORDS_MAX; at += strlen(at) + 1)
        words[n++] = at;
    return words + 1;
}

void doctor_options(struct doctor *d, struct doctor_node *ret)
{
    char program[] = "holdfastd", check[] = "--check";
    char *words[WORDS_MAX + 1] = {program, check}, *word;
    char config[] = "--config=-" CONFIG_NAME;
    if (d->node_args == NULL)
        d->node_args = options_of_container();
    char *text = d->node_args == NULL ? read_options(d) : NULL, *rest = text;
    int n = 2;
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
    check_options(d, ret, words);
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

/* Return true if a message of `mount.holdfast --check` is an error that the file's author must
 * correct.  doctor_certificate() diagnoses an existing certificate directory, and the service can
 * read files that an ordinary user cannot. */
static bool is_mount_error(const char *message, const char *tls)
{
    if (strstr(message, ": tls: ") != NULL)
        return tls != NULL && access(tls, F_OK) < 0 && errno == ENOENT;
    return strstr(message, ": warning: ") == NULL &&
           strstr(message, ": the configuration is good") == NULL &&
           (geteuid() == 0 || strstr(message, strerror(EACCES)) == NULL);
}

char *doctor_mount_errors(struct doctor *d, char *file, char *dir, const char *tls)
{
    static const char prefix[] = "mount.holdfast: ";
    char program[] = "mount.holdfast", check[] = "--check", config[] = "--config";
    char *output = xmalloc(FILE_BYTES_MAX), *rest = output, *line;
    struct buf errors = BUF_INIT;
    doctor_run((char *[]){program, check, config, file, dir, NULL}, false, output, FILE_BYTES_MAX);
    bool was_read = strstr(output, OPTION_SETTINGS_HEADING) != NULL;
    while ((line = strsep(&rest, "\n")) != NULL)
        if (strncmp(line, prefix, strlen(prefix)) == 0 && is_mount_error(line, tls))
            buf_printf(&errors, "%s%s", errors.size > 0 ? "; " : "", line + strlen(prefix));
    if (errors.size > 0)
        buf_add(&errors, "", 1);
    else if (!was_read)
        doctor_skipped(d, xasprintf("%s was not checked: %s", file, output));
    free(output);
    return (char *)errors.data;
}
